package ledger

import "testing"

// Records that retention may have deleted are not lost. A real loss is never mistaken for retention, even without
// fingerprints.
func TestLossBesideRetention(t *testing.T) {
	const records, start = 4 * pageLen, pageLen + 1
	for name, c := range map[string]struct {
		lost      int // offsets from start on that are missing
		committed bool
		want      int64 // lost, at least
		unseen    int64
	}{
		"nothing is lost":                       {},
		"nothing is lost, of committed records": {committed: true},
		"the first one that is left":            {lost: 1, want: 1},
		// it may be of an aborted transaction
		"the first one, of committed records":      {lost: 1, committed: true, unseen: 1},
		"the first ones, of committed records too": {lost: 7, committed: true, unseen: 7},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBroker(1)
			b.t = NewTopic("orders", 1, runID, Options{Exclusive: true, Window: pageLen})
			b.produce(0, records)
			r := b.t.LogReader("reading back", c.committed)
			b.read(r, 0, start+c.lost, records)
			r.Complete(0)
			joined, err := Join([]State{b.t.State()}, Options{Exclusive: true})
			if err != nil {
				t.Fatal(err)
			}
			for name, topic := range map[string]*Topic{"one ledger": b.t, "joined ledgers": joined} {
				v := topic.Verify([]int64{start})
				if v.Lost < c.want || c.want == 0 && v.Lost > 0 || v.Unseen < c.unseen || c.unseen == 0 && v.Unseen > 0 || v.Expired > start {
					t.Errorf("%s: %d lost, %d unseen, %d removed by retention; want %d, %d and %d", name, v.Lost,
						v.Unseen, v.Expired, c.want, c.unseen, start)
				}
			}
		})
	}
}

// Records that vanished when their topic was re-created were not deleted by retention.
func TestRecreatedTopicLosesDespiteRetention(t *testing.T) {
	b := newBroker(1)
	stream, r := b.t.Stream(0, 0), b.t.LogReader("reading back", false)
	for offset := range int64(10) {
		stream.Acked(stream.Sent(), offset)
	}
	for offset := range int64(10) {
		e := b.send(0, 0)
		stream.Acked(e.stamp.Sequence, IncarnationStride+offset)
		r.Seen(0, IncarnationStride+offset, e.stamp)
	}
	r.Complete(0)
	if v := b.t.Verify([]int64{IncarnationStride}); v.Lost != 10 || v.Expired != 0 {
		t.Errorf("%d lost, %d removed by retention; want 10 and none", v.Lost, v.Expired)
	}
}
