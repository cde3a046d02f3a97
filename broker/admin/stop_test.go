package admin

import (
	"cmp"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/problem"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func onePartition(topic string, replicas, isr []int32) []kmsg.MetadataResponseTopic {
	return []kmsg.MetadataResponseTopic{{Topic: &topic, Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: replicas, ISR: isr}}}}
}

// Each case asks whether broker 1 can be stopped.
func TestStopRisks(t *testing.T) {
	t.Parallel()
	type ids = []int32
	const short = "t-0 would have fewer in-sync replicas than min.insync.replicas, because the replicas on broker "
	for name, c := range map[string]struct {
		brokers, minISR       string
		replicas, isr, adding ids
		demoted               int32
		caughtUp              bool // the demoted broker
		leaving, unavoidable  bool
		want                  []string
	}{
		"all in sync":                {replicas: ids{1, 2, 3}, isr: ids{1, 2, 3}},
		"another replica lags":       {replicas: ids{1, 2, 3}, isr: ids{1, 2}, want: []string{short + "3"}},
		"its own replica lags":       {replicas: ids{1, 2, 3}, isr: ids{2, 3}},
		"min ISR allows it":          {replicas: ids{1, 2, 3}, isr: ids{1, 2}, minISR: "1"},
		"a new replica lags":         {replicas: ids{1, 2, 3, 4}, isr: ids{1, 2, 3}, adding: ids{4}},
		"a new replica stands in":    {replicas: ids{1, 2, 3, 4}, isr: ids{1, 2, 4}, adding: ids{4}},
		"it is the stand-in":         {replicas: ids{1, 2, 3}, isr: ids{1, 2}, adding: ids{1}, want: []string{short + "3"}},
		"a single replica":           {replicas: ids{1}, isr: ids{1}, unavoidable: true},
		"no replica to spare":        {replicas: ids{1, 2}, isr: ids{1, 2}, unavoidable: true},
		"the last in sync":           {replicas: ids{1, 2}, isr: ids{1}, want: []string{short + "2"}},
		"a voter is down":            {brokers: "A B C! d", want: []string{"would lose its majority, because voter 3 is down"}},
		"an observer is down":        {brokers: "A B C d!"},
		"it does not vote":           {brokers: "a B C! D"},
		"the only voter":             {brokers: "A b"},
		"a demoted broker stands in": {replicas: ids{1, 2, 3}, isr: ids{1, 2}, demoted: 3, caughtUp: true},
		"a demoted broker lags":      {replicas: ids{1, 2, 3}, isr: ids{1, 2}, demoted: 3, want: []string{"Broker 3 is demoted, and can stand in only"}},
		"it is demoted":              {replicas: ids{1, 2, 3}, isr: ids{2, 3}, demoted: 1, caughtUp: true},
		"it is about to stand in":    {replicas: ids{1, 2, 3}, isr: ids{2}, demoted: 1, caughtUp: true, want: []string{short + "3"}},
		"a standby cannot lead":      {replicas: ids{1, 2}, isr: ids{1}, minISR: "1", demoted: 2, caughtUp: true, want: []string{short + "2"}},
		"leaving too early": {replicas: ids{1, 2, 3}, isr: ids{1, 2, 3}, leaving: true,
			want: []string{"t-0 has a replica on it", "It is a quorum voter"}},
		"an unknown min ISR needs the others": {minISR: "?", replicas: ids{1, 2, 3}, isr: ids{1, 2}, want: []string{"t-0"}},
		"an unknown min ISR with a full ISR":  {minISR: "?", replicas: ids{1, 2, 3}, isr: ids{1, 2, 3}},
		"leaving after a drain":               {brokers: "a B C D", replicas: ids{2, 3, 4}, isr: ids{2, 3, 4}, leaving: true},
	} {
		s := stopView{
			brokers: nodesOf(cmp.Or(c.brokers, "A B C d")), topics: onePartition("t", c.replicas, c.isr),
			running:  map[partitionKey]reassignment{{"t", 0}: {adding: c.adding}},
			settings: map[string]map[string]string{"t": {minISR: cmp.Or(c.minISR, "2")}},
			problems: brokerProblems{c.demoted: {{Code: problem.Demoted, CaughtUp: c.caughtUp}}},
		}
		for _, n := range s.brokers {
			if n.Votes {
				s.voters = append(s.voters, n.ID)
			}
		}
		risks, unavoidable := s.risks(1, c.leaving)
		checkWarnings(t, name, risks, c.want)
		if strings.Contains(unavoidable, "Topic t has no replica to spare") != c.unavoidable {
			t.Errorf("%s: %q", name, unavoidable)
		}
		if strings.Contains(unavoidable, "commits wait for the demoted broker 3") != (c.demoted == 3 && c.caughtUp) {
			t.Errorf("%s: %q", name, unavoidable)
		}
	}
}
