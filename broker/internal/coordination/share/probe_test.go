package share

import (
	"fmt"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine/batch"
)

func (n *node) probe(start int64, keep Retention) state.Status {
	return n.Probe(n.t.Context(), state.Probe{Key: state.Key{Group: "g", Topic: topicID}, Start: start}, Source{"jobs", &admit.Any, n.logs[0]}, keep)
}

func TestProbe(t *testing.T) {
	stored := func(n *node) (start, lost int64) {
		time.Sleep(2 * SaveTimeout)
		n.stored()
		n.store.with(func() { o := n.store.state.Offsets()[0]; start, lost = o.Start, o.Lost })
		return start, lost
	}
	run(t, map[string]func(*node){
		"deleted records count as lost without a consumer, and only once": func(n *node) {
			n.produce(0, 10, 10)
			a := n.join("a", 1)
			a.fetch(10, "0-9#1")
			a.ack(5, 9, accept)
			a.disconnect()
			for _, step := range [][2]int64{{50, 45}, {50, 45}, {95, 90}} {
				start, _ := stored(n)
				n.fails("trim", n.logs[0].Trim(batch.Offset(step[0])), nil)
				n.probe(start, Retention{})
				start, lost := stored(n)
				n.equal("start, lost, counter and open partitions", []int64{start, lost, n.Stats().Trimmed, int64(len(n.Stats().Partitions))},
					[]int64{step[0], step[1], step[1], 0})
			}
		},
		"so do those after a reset, unless a mirror owns the topic": func(n *node) {
			n.produce(0, 1, 10)
			n.store.with(func() { resetTo(&n.store.state, 2) })
			q, from := state.Probe{Key: state.Key{Group: "g", Topic: topicID}, Start: 2, LogEpoch: state.NoEpoch}, Source{"jobs", &admit.Any, n.logs[0]}
			n.Probe(n.t.Context(), q, from, Retention{Mirrored: true})
			n.equal("share partitions", len(n.partitions), 0)
			n.Probe(n.t.Context(), q, from, Retention{})
			stored(n)
			n.fails("trim", n.logs[0].Trim(5), nil)
			n.probe(2, Retention{})
			_, lost := stored(n)
			n.equal("lost", lost, 3)
		},
		"a partition from which nobody has fetched has a backlog if the group would start before its end": func(n *node) {
			n.produce(0, 1, 10)
			n.equal("earliest", n.probe(-1, Retention{}), state.Status{Known: true, End: 10})
			n.configure(func(s *config.Share) { s.Reset = config.OffsetReset{} })
			n.equal("latest", n.probe(-1, Retention{}), state.Status{Known: true, End: 10, Next: 10})
			n.equal("share partitions", len(n.partitions), 0)
		},
		"a marker that no consumer has fetched is neither lag nor loss": func(n *node) {
			for _, ordered := range []bool{false, true} {
				n.configure(func(s *config.Share) { s.Ordered = ordered })
				job := n.logs[0].HighWatermark()
				n.produce(0, 1, 1)
				a := n.join("a", 1)
				a.fetch(1, fmt.Sprintf("%d-%[1]d#1", job))
				a.ack(job, job, accept)
				a.disconnect()
				for range 2 * maxReads {
					n.write(0, batch.EndTxnMarker(batch.Commit, 1, 0, 0, time.Now()))
				}
				end := n.logs[0].HighWatermark()
				start, _ := stored(n)
				n.probe(start, Retention{Mirrored: true})
				n.equal("share partitions of a mirrored topic", len(n.partitions), 0)
				n.probe(start, Retention{})
				start, _ = stored(n)
				n.equal("start", start, end)
				n.fails("trim", n.logs[0].Trim(end), nil)
				n.probe(start, Retention{})
				_, lost := stored(n)
				n.equal("lost, counter and open partitions", []int64{lost, n.Stats().Trimmed, int64(len(n.Stats().Partitions))}, []int64{0, 0, 0})
			}
		},
		"nor is one behind a locked record, and the record after it stays": func(n *node) {
			n.produce(0, 1, 1)
			a := n.join("a", 1)
			a.fetch(1, "0-0#1")
			n.write(0, batch.EndTxnMarker(batch.Commit, 1, 0, 0, time.Now()))
			n.produce(0, 1, 1)
			n.probe(0, Retention{})
			n.stored()
			n.fails("trim", n.logs[0].Trim(2), nil)
			a.ack(0, 0, accept)
			start, lost := stored(n)
			n.equal("start and lost", []int64{start, lost}, []int64{2, 0})
			a.fetch(10, "2-2#1")
		},
		"the age and the retention are those of the first record that is no marker": func(n *node) {
			n.write(0, batch.EndTxnMarker(batch.Commit, 1, 0, 0, time.Now()))
			time.Sleep(time.Hour)
			n.equal("only a marker", n.probe(0, Retention{Time: time.Hour}), state.Status{Known: true, End: 1})
			n.produce(0, 1, 9)
			time.Sleep(time.Hour)
			n.equal("by size", n.probe(5, Retention{Time: 4 * time.Hour, Bytes: n.logs[0].Log().SizeBytes()}).Retention, 0.5)
			n.equal("finished", n.probe(10, Retention{Time: time.Hour}), state.Status{Known: true, End: 10, Next: 10})
			// This probe comes last, because it resumes the share partition, whose position would replace the probes'.
			got := n.probe(0, Retention{Time: 4 * time.Hour})
			n.equal("by time", fmt.Sprint(got.Age, got.Retention, got.Next, got.End), "1h0m0s 0.25 0 10")
		},
	})
}
