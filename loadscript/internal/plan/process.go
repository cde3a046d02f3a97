package plan

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/text"
)

// Process is a consume-transform-produce loop. The group writes each record to the same partition number of another
// topic and commits its offsets in the same transaction.
//
//	orders/0 --read committed--> [ invoices/0 + the group's offsets ] --one transaction--> orders/0 …
//
// A transaction ends at the Consume.Commit interval or after Transaction.Records records.
type Process struct {
	To          Topic  `json:"to"`
	Value       *Value `json:"value,omitempty"`       // nil: the input record's value
	Transaction *Txn   `json:"transaction,omitempty"` // nil: no deliberate aborts and no record limit
}

// Processes returns the process(…) flows in script order. Only later flows read a flow's output.
func (s *Scenario) Processes() (list []*Consume) {
	for i := range s.Consume {
		if s.Consume[i].Process != nil {
			list = append(list, &s.Consume[i])
		}
	}
	return list
}

// Processed reports whether the topic is the output of a process(…) flow.
func (s *Scenario) Processed(topic string) bool {
	return slices.ContainsFunc(s.Processes(), func(f *Consume) bool { return f.Process.To.Name == topic })
}

// processes validates the process(…) flows. Verification compares output with input, so the scenario itself must
// produce the input, and each output topic must have a single writer.
func (c *flowChecker) processes(s *Scenario) {
	const example = `scenario("bills", produce("orders"), process("orders", to = "invoices", group = "billing"), …)`
	sources, read := map[string]bool{}, map[string]bool{}
	for _, p := range s.Produce {
		sources[p.Topic.Name] = true
	}
	for _, f := range s.Processes() {
		c.topic(f.Process.To)
		from, to := f.Topic, f.Process.To
		read[from.Name] = true
		switch {
		case f.Group == "" || f.Isolation != "read_committed" || f.Commit.Kind != "every" || f.Commit.Every <= 0:
			c.add(f.Pos, "", "process(…) needs a group, read_committed isolation and a commit interval", example)
		case !sources[from.Name]:
			c.add(f.Pos, "topic", fmt.Sprintf("no earlier flow in scenario %q writes to topic %q, so the output cannot be verified against the input",
				s.Name, from.Name), example)
		case read[to.Name]:
			c.add(f.Pos, "to", fmt.Sprintf("topic %q is the input of this process(…) or an earlier one, which would form a cycle",
				to.Name), example)
		case sources[to.Name]:
			c.add(f.Pos, "to", fmt.Sprintf("another flow in scenario %q writes to topic %q, so the output cannot be identified",
				s.Name, to.Name), example)
		case from.Partitions > to.Partitions && to.Partitions > 0:
			c.add(f.Pos, "to", fmt.Sprintf("topic %q has %s, and %q has %d: each record goes to the partition of the same number",
				to.Name, text.Plural(to.Partitions, "partition"), from.Name, from.Partitions),
				fmt.Sprintf("topic(%q, partitions = %d)", to.Name, from.Partitions))
		}
		sources[to.Name], c.produced[to.Name] = true, true
		if f.Process.Value != nil {
			c.value(&Produce{Topic: to, Pos: f.Pos, Value: *f.Process.Value, BatchBytes: f.Process.smallestBatch()})
		}
		if t := f.Process.Transaction; t != nil && (t.Records < 1 || !(t.Abort >= 0 && t.Abort < 1)) {
			c.add(t.Pos, "", fmt.Sprintf("invalid transaction settings: %d records, %s aborted; some transactions must commit",
				t.Records, FormatPercent(t.Abort)),
				"txn(records = 50, abort = 0.05)")
		}
	}
	if len(sources) == 0 || len(read) == 0 {
		return
	}
	for _, p := range s.Produce {
		if !p.Idempotent && read[p.Topic.Name] {
			c.add(p.Pos, "idempotent",
				"the input of process(…) must come from idempotent producers: otherwise a retry can duplicate a record, which is then processed twice",
				`produce("orders", idempotent = True)`)
		}
	}
}

func (p *Process) describe(c Commit) string {
	s := "writes to " + p.To.Name + " in transactions of " + FormatDuration(c.Every)
	if t := p.Transaction; t != nil {
		s += fmt.Sprintf(" or %s, %s of them aborted", text.Plural(t.Records, "record"), FormatPercent(t.Abort))
	}
	return s
}

// smallestBatch returns the size of a batch that holds the largest value that the flow generates, or 0 if it copies them.
func (p *Process) smallestBatch() int {
	if p.Value == nil {
		return 0
	}
	return (&Produce{Value: *p.Value}).SmallestBatch()
}
