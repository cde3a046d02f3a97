package ledger

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/streambus/streambus/loadscript/internal/records/stamps"
	"github.com/streambus/streambus/tools/testenv"
)

// One ledger of all records and three joined ledgers reach the same verdict, whatever the broker did.
func TestJoinedLedgersMatchOne(t *testing.T) {
	first := testenv.Seed(0)
	for seed := first; seed-first < 200; seed++ {
		whole, joined := playSplit(t, rand.New(rand.NewPCG(seed, 0)))
		for _, v := range []*Verdict{&whole, &joined} {
			v.Examples = nil
		}
		if diff := cmp.Diff(whole, joined); diff != "" {
			t.Fatalf("seed %d: the single ledger and the joined ones differ:\n%s", seed, diff)
		}
	}
}

// keyOf is one of a few keys.
func keyOf(s stamps.Stamp) []byte { return []byte{byte(s.Sequence % 7), byte(s.Producer % 2)} }

func acked(l *Stream, s stamps.Stamp, offset int64) {
	l.Acked(s.Sequence, offset)
	l.topic.Keyed(l.partition, keyOf(s), offset, false, true)
}

// playSplit reports the same records to one complete ledger and to three partial ones.
func playSplit(t *testing.T, rng *rand.Rand) (whole, joined Verdict) {
	const partitions, processes = 4, 3
	compacted := rng.IntN(2) == 0 // a missing record may then have been compacted
	all := NewTopic("orders", partitions, runID, Options{Compacted: compacted})
	var parts []*Topic
	for range processes {
		parts = append(parts, NewTopic("orders", partitions, runID, Options{Shared: true, Compacted: compacted}))
	}
	logs := make([][]stamps.Stamp, partitions)
	for range rng.IntN(400) {
		producer, partition := uint32(rng.IntN(5)), int32(rng.IntN(partitions))
		streams := []*Stream{all.Stream(producer, partition), parts[producer%processes].Stream(producer, partition)}
		s := stamps.Stamp{RunID: runID, Producer: producer, Partition: partition}
		for _, l := range streams {
			s.Sequence = l.Sent()
		}
		offset := int64(len(logs[partition]))
		switch rng.IntN(20) {
		case 0: // acknowledged and lost
			for _, l := range streams {
				acked(l, s, offset)
			}
			logs[partition] = append(logs[partition], stamps.Stamp{RunID: 1}) // another record is at its offset
		case 1: // twice in the log
			for _, l := range streams {
				acked(l, s, offset)
			}
			logs[partition] = append(logs[partition], s, s)
		case 2: // rejected but stored
			for _, l := range streams {
				l.Failed(s.Sequence)
			}
			logs[partition] = append(logs[partition], s)
		case 3: // no response, stored
			logs[partition] = append(logs[partition], s)
		case 4: // no response, not stored
		case 5: // aborted
			for _, l := range streams {
				l.Aborted(s.Sequence, offset)
			}
			logs[partition] = append(logs[partition], s)
		default:
			for _, l := range streams {
				acked(l, s, offset)
			}
			logs[partition] = append(logs[partition], s)
		}
	}
	read := func(r *Reader, partition int) {
		for offset, s := range logs[partition] {
			if s.RunID == runID {
				r.topic.Keyed(int32(partition), keyOf(s), int64(offset), false, false)
				r.Seen(int32(partition), int64(offset), s)
			} else {
				r.Foreign(int32(partition), int64(offset))
			}
		}
		r.Complete(int32(partition))
	}
	wholeLog, wholeGroup := all.LogReader("log", true), all.Reader("group")
	for i, p := range parts {
		log, group := p.LogReader("log", true), p.Reader("group")
		for partition := range partitions {
			if partition%processes == i {
				read(log, partition)
				read(wholeLog, partition)
			}
			if (partition+1)%processes == i {
				read(group, partition)
				read(wholeGroup, partition)
			}
		}
	}
	var states []State
	for _, p := range parts {
		text, err := json.Marshal(p.State())
		if err != nil {
			t.Fatal(err)
		}
		var s State
		if err := json.Unmarshal(text, &s); err != nil {
			t.Fatal(err)
		}
		states = append(states, s)
	}
	j, err := Join(states, Options{Compacted: compacted})
	if err != nil {
		t.Fatal(err)
	}
	return all.Verify(nil), j.Verify(nil)
}

// Any state is either rejected or can be verified.
func FuzzJoin(f *testing.F) {
	good := NewTopic("orders", 2, runID, Options{})
	l := good.Stream(1, 0)
	l.Acked(l.Sent(), 0)
	good.LogReader("log", false).Seen(0, 0, stamps.Stamp{RunID: runID, Producer: 1})
	text, _ := json.Marshal(good.State())
	f.Add(text)
	f.Add([]byte(`{"topic":"t","partitions":1,"lanes":[{"producer":1,"sent":5,"acked":[[3,1,0,0]]}]}`))
	f.Add([]byte(`{"topic":"t","partitions":1,"undecided":[[{"partition":0,"lo":5,"hi":1}]],"readers":[{"name":"r","committed":true,"parts":[{"partition":0,"complete":true}]}]}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var s State
		if json.Unmarshal(text, &s) != nil || s.Partitions > 1000 {
			return
		}
		j, err := Join([]State{s}, Options{})
		if err != nil {
			if !errors.Is(err, ErrState) {
				t.Errorf("%v", err)
			}
			return
		}
		j.Verify(nil)
	})
}
