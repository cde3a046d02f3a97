package ledger

import "testing"

// Each processed record must appear exactly once in the output topic, regardless of aborts.
func TestProcessedTopics(t *testing.T) {
	const records = 20
	for name, c := range map[string]struct {
		copies func(i int) int // how many times record i is in the log
		want   counting        // of a reader of committed records
	}{
		"each once":              {func(int) int { return 1 }, counting{}},
		"the first is missing":   {func(i int) int { return min(i, 1) }, counting{Lost: 1}},
		"one is missing":         {func(i int) int { return min(max(i-7, 7-i), 1) }, counting{Lost: 1}},
		"the last three are not": {func(i int) int { return min(max(records-3-i, 0), 1) }, counting{Lost: 3}},
		"two are there twice":    {func(i int) int { return 1 + (i % 10 / 9) }, counting{Duplicate: 2}},
	} {
		t.Run(name, func(t *testing.T) {
			from := newBroker(1)
			from.produce(0, records) // of two producers
			to := &broker{t: NewTopic("invoices", 1, runID, Options{Exclusive: true, Processed: true}), logs: make([][]entry, 1)}
			to.t.Follow(from.t)
			for i, e := range from.logs[0] {
				if !to.t.Processing(e.stamp.Producer, 0, e.stamp.Sequence) {
					t.Fatalf("record %d is unknown", i)
				}
				to.t.Processed(e.stamp.Producer, 0, e.stamp.Sequence)
				to.t.Processed(e.stamp.Producer, 0, e.stamp.Sequence) // a lookup of the committed offsets may report it again
				for range c.copies(i) {
					to.append(0, e)
				}
			}
			if to.t.Processing(9, 0, 1) {
				t.Error("a record of an unknown producer was accepted")
			}
			committed := to.t.CommittedReader("group")
			to.read(committed, 0, 0, len(to.logs[0]))
			committed.Complete(0)
			v := to.t.Verify(nil)
			expect(t, v, c.want)
			if v.Acked != records || v.Unknown != 0 {
				t.Errorf("%d processed, %d unknown; want %d and 0", v.Acked, v.Unknown, records)
			}
			all := to.readAll("group that sees aborted ones")
			if missing := int64(records) - all.Count(); missing != c.want[Lost] {
				t.Errorf("a reader that sees everything misses %d records, want %d", missing, c.want[Lost])
			}
		})
	}
}
