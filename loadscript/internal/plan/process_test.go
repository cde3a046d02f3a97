package plan

import (
	"strings"
	"testing"
	"time"
)

// processingPlan returns a plan that processes orders into invoices, and invoices into mails.
func processingPlan() *Plan {
	p := validPlan()
	s := &p.Scenarios[0]
	s.Consume = nil
	from := s.Produce[0].Topic
	for _, to := range []string{"invoices", "mails"} {
		s.Consume = append(s.Consume, Consume{Topic: from, Group: "to-" + to, Members: 2, Isolation: "read_committed", Start: "earliest",
			Commit:  Commit{Kind: "every", Every: time.Second},
			Process: &Process{To: Topic{Name: to}, Transaction: &Txn{Records: 10, Abort: 0.5}}})
		from = Topic{Name: to}
	}
	s.Verify = append(s.Verify, ExactlyOnce)
	s.Thresholds = []Threshold{{Expr: "process.latency.p99 < 50ms", Metric: "process.latency", Stat: "p99", Op: "<", Value: 5e7}}
	return p
}

func TestProcessing(t *testing.T) {
	p := processingPlan()
	if problems := p.Check(); problems != nil {
		t.Fatalf("valid plan rejected: %+v", problems)
	}
	if names := p.Topics(); len(names) != 3 || !p.Scenarios[0].Processed("mails") || p.Scenarios[0].Processed("orders") {
		t.Errorf("topics %v, want orders, invoices and mails, of which the latter two are written by groups", names)
	}
	for _, c := range []struct {
		want, arg string
		mutate    func(s *Scenario)
	}{
		{"cannot be verified", "topic", func(s *Scenario) { s.Consume = s.Consume[1:] }},
		{"cannot be verified", "topic", func(s *Scenario) { s.Consume[0], s.Consume[1] = s.Consume[1], s.Consume[0] }},
		{"form a cycle", "to", func(s *Scenario) { s.Consume[0].Process.To.Name = "orders" }},
		{"form a cycle", "to", func(s *Scenario) { s.Consume[1].Process.To.Name = "orders" }},
		{"cannot be identified", "to",
			func(s *Scenario) { s.Consume[1].Topic, s.Consume[1].Process.To.Name = s.Consume[0].Topic, "invoices" }},
		{"partition of the same number", "to", func(s *Scenario) { s.Consume[0].Process.To.Partitions = 3 }},
		{"must come from idempotent", "idempotent", func(s *Scenario) { s.Produce[0].Idempotent = false }},
		{"must commit", "", func(s *Scenario) { s.Consume[0].Process.Transaction.Abort = 1 }},
		{"needs a group", "", func(s *Scenario) { s.Consume[0].Isolation = "read_uncommitted" }},
		{"unknown value generator", "value", func(s *Scenario) { s.Consume[0].Process.Value = &Value{Kind: "magic", Size: 10} }},
		{"needs a process(…)", "", func(s *Scenario) { s.Consume, s.Verify = validPlan().Scenarios[0].Consume, nil }},
		{"exactly_once() needs", "verify", func(s *Scenario) { s.Consume, s.Thresholds = nil, nil }},
	} {
		p := processingPlan()
		c.mutate(&p.Scenarios[0])
		found := false
		for _, problem := range p.Check() {
			found = found || strings.Contains(problem.Message, c.want) && problem.Arg == c.arg
		}
		if !found {
			t.Errorf("no problem with %q at %q: %+v", c.want, c.arg, p.Check())
		}
	}
}
