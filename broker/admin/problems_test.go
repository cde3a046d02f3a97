package admin

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/problem"
)

func TestProblemsThatForbidAStop(t *testing.T) {
	keys := problem.Problem{Listener: "OAUTH", Rejects: problem.Clients, Message: "no keys"}
	other := problem.Problem{Listener: "SSL", Rejects: problem.Clients, Message: "other listener"}
	peers := problem.Problem{Listener: "BROKERS", Rejects: problem.Brokers, Message: "expired"}
	for _, tc := range []struct {
		problems brokerProblems
		want     string
	}{
		{brokerProblems{2: {keys}}, "On broker 2, no keys."},
		{brokerProblems{1: {other}, 2: {keys}}, "On broker 2, no keys."},
		{brokerProblems{1: {peers}, 2: {peers}}, "On broker 2, expired."},
		{brokerProblems{1: {keys, peers}}, ""},
		{brokerProblems{1: {keys}, 2: {keys}}, ""},
		{brokerProblems{2: {{Message: "stale keys"}}}, ""},
	} {
		if risks, _ := (stopView{problems: tc.problems}).risks(1, false); strings.Join(risks, " ") != tc.want {
			t.Errorf("%v: %q, want %q", tc.problems, risks, tc.want)
		}
	}
}

func TestStopWarnsOfProblemsThatARestartWorsens(t *testing.T) {
	s := stopView{problems: brokerProblems{1: {{Message: "stale keys", WorseAfterRestart: true}, {Message: "bucket"}}}}
	if risks, notice := s.risks(1, false); len(risks) > 0 || notice != "A restart may leave broker 1 unusable. On broker 1, stale keys." {
		t.Errorf("%q, %q", risks, notice)
	}
	if _, notice := s.risks(2, false); notice != "" {
		t.Errorf("for another broker: %q", notice)
	}
}

func TestProblemsExplainAFailedCheck(t *testing.T) {
	all := brokerProblems{1: {{Rejects: problem.Brokers, Message: "expired"}}, 2: {{Message: "stale keys"}}}
	if err := all.explain(io.EOF); !errors.Is(err, io.EOF) || err.Error() != "EOF\nOn broker 1, expired." {
		t.Error(err)
	}
}
