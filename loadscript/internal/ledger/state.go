package ledger

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
)

// Several processes can share a ledger. Each has the streams of its own producers, while its readers see records from
// all. Their states are joined afterwards and verified as one.
//
//	process 1:  streams 1 2    readers: billing (partitions 0 1), the log (partition 0)     \
//	process 2:  streams 3 4    readers: billing (partition 2),    the log (partitions 1 2)   > Join --> Verify
//
// Readers with the same name are merged. If two have seen the same record, the join cannot tell whether it was at one
// offset or two. So one process reads back each partition, and for a group the join checks only that each record was
// delivered, not how often.

// State is one process's ledger of a topic. Its JSON is part of a segment's partial results.
type State struct {
	Topic        string        `json:"topic"`
	Partitions   int32         `json:"partitions"`
	RunID        uint64        `json:"run_id,string"`
	Streams      []StreamState `json:"lanes"`
	Readers      []ReaderState `json:"readers"`
	Undecided    [][]PartState `json:"undecided,omitempty"`
	Inconsistent int64         `json:"inconsistent,omitempty"`
	Unchecked    int64         `json:"unlooked,omitempty"`
	Examples     []Example     `json:"examples,omitempty"`
	Keys         []KeyState    `json:"keys,omitempty"` // of a compacted topic
}

// Runs are sorted runs of sequences: lo, hi, and the offsets at both ends.
type Runs [][4]int64

// StreamState is the serialized form of a Stream.
type StreamState struct {
	Producer  uint32 `json:"producer"`
	Partition int32  `json:"partition"`
	Sent      int64  `json:"sent"`
	Acked     Runs   `json:"acked,omitempty"`
	Failed    Runs   `json:"failed,omitempty"`
	Aborted   Runs   `json:"aborted,omitempty"`
}

// PartState is what an undecided transaction wrote to one partition.
type PartState struct {
	Producer  uint32 `json:"producer"`
	Partition int32  `json:"partition"`
	Lo        int64  `json:"lo"`
	Hi        int64  `json:"hi"`
}

// ReaderState is what one reader saw.
type ReaderState struct {
	Name      string            `json:"name"`
	Committed bool              `json:"committed,omitempty"`
	Log       bool              `json:"log,omitempty"`
	Parts     []ReaderPartState `json:"parts"` // of the partitions that it read
}

// ReaderPartState is what a reader saw of one partition.
type ReaderPartState struct {
	Partition int32           `json:"partition"`
	Offsets   Runs            `json:"offsets,omitempty"`
	Streams   map[uint32]Runs `json:"lanes,omitempty"` // by producer
	Complete  bool            `json:"complete,omitempty"`
	Counts    Counts          `json:"counts,omitzero"`
	Offending int64           `json:"commits,omitempty"` // violations of L10
	Examples  []Example       `json:"examples,omitempty"`
}

// Counts holds what a reader counted while reading.
type Counts struct {
	Duplicates   int64 `json:"duplicates,omitempty"`
	Reordered    int64 `json:"reordered,omitempty"`
	Corrupt      int64 `json:"corrupt,omitempty"`
	Phantom      int64 `json:"phantom,omitempty"`
	Inconsistent int64 `json:"inconsistent,omitempty"`
	Foreign      int64 `json:"foreign,omitempty"`
	Redelivered  int64 `json:"redelivered,omitempty"`
	Unidentified int64 `json:"unplaced,omitempty"`
}

// State returns the ledger's current state. Call it when nothing is in flight.
func (t *Topic) State() State {
	s := State{Topic: t.name, Partitions: t.Partitions(), RunID: t.runID, Keys: t.keyState()}
	for _, streams := range t.streams {
		for _, producer := range slices.Sorted(maps.Keys(streams)) {
			l := streams[producer]
			l.mu.Lock()
			if sent := l.sent.Load(); sent > 0 {
				s.Streams = append(s.Streams,
					StreamState{l.producer, l.partition, sent, l.acked.state(), l.failed.state(), l.aborted.state()})
			}
			l.mu.Unlock()
		}
	}
	for _, r := range t.readers {
		s.Readers = append(s.Readers, r.state())
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, parts := range t.undecided {
		var list []PartState
		for _, p := range parts {
			list = append(list, PartState{p.Stream.producer, p.Stream.partition, p.Lo, p.Hi})
		}
		s.Undecided = append(s.Undecided, list)
	}
	s.Inconsistent, s.Examples = t.inconsistent, slices.Clone(t.examples.list)
	for _, w := range t.windows {
		w.mu.Lock()
		s.Unchecked += w.unchecked
		w.mu.Unlock()
	}
	return s
}

func (r *Reader) state() ReaderState {
	out := ReaderState{Name: r.name, Committed: r.committed, Log: r.log}
	for partition, p := range r.parts {
		p.mu.Lock()
		part := ReaderPartState{Partition: int32(partition), Offsets: p.offsets.state(), Complete: p.complete,
			Examples: slices.Clone(p.examples.list), Streams: map[uint32]Runs{}}
		c := p.counts
		part.Counts = Counts{c.duplicates, c.reordered, c.corrupt, c.phantom, c.inconsistent, c.foreign, c.redelivered, p.unidentified}
		for producer, set := range p.streams {
			if len(set.runs) > 0 {
				part.Streams[producer] = set.state()
			}
		}
		p.mu.Unlock()
		p.commits.mu.Lock()
		part.Offending = p.commits.bad
		part.Examples = append(part.Examples, p.commits.found.list...)
		p.commits.mu.Unlock()
		if len(part.Offsets) > 0 || part.Complete || part.Counts != (Counts{}) || part.Offending > 0 {
			out.Parts = append(out.Parts, part)
		}
	}
	return out
}

func (s *spans) state() Runs {
	var out Runs
	for _, r := range s.runs {
		out = append(out, [4]int64{r.lo, r.hi, r.offLo, r.offHi})
	}
	return out
}

// ErrState wraps errors about a state that is malformed or does not match the others.
var ErrState = errors.New("cannot join the ledgers")

// spans converts the runs. It checks that they are sorted and disjoint, because every search relies on that.
func (r Runs) spans() (s spans, err error) {
	for i, v := range r {
		if v[0] < 0 || v[1] <= v[0] || i > 0 && v[0] < r[i-1][1] {
			return s, fmt.Errorf("%w: run %d of sequences %v is out of order", ErrState, i, v)
		}
		s.runs = append(s.runs, span{v[0], v[1], v[2], v[3]})
	}
	return s, nil
}

// Join merges the states of several processes into one ledger.
func Join(states []State, opts Options) (*Topic, error) {
	if len(states) == 0 {
		return nil, fmt.Errorf("%w: there are none", ErrState)
	}
	first := states[0]
	if first.Partitions < 1 || first.Partitions > maxJoined {
		return nil, fmt.Errorf("%w: topic %s with %d partitions", ErrState, first.Topic, first.Partitions)
	}
	t := NewTopic(first.Topic, first.Partitions, first.RunID, opts)
	for _, s := range states {
		if s.Topic != first.Topic || s.Partitions != first.Partitions || s.RunID != first.RunID {
			return nil, fmt.Errorf("%w: topic %s with %d partitions, run %x, is not topic %s with %d, run %x", ErrState,
				s.Topic, s.Partitions, s.RunID, first.Topic, first.Partitions, first.RunID)
		}
		if err := t.join(s); err != nil {
			return nil, err
		}
	}
	for _, w := range t.windows {
		w.lowest = math.MaxInt64 / pageLen // states do not include fingerprints
	}
	t.findPhantoms()
	return t, nil
}

// maxJoined limits the partition count that a state may claim.
const maxJoined = 1 << 20

func (t *Topic) join(s State) error {
	for _, l := range s.Streams {
		if l.Partition < 0 || l.Partition >= t.Partitions() || t.streams[l.Partition][l.Producer] != nil {
			return fmt.Errorf("%w: producer %d in partition %d of topic %s is a duplicate or out of range", ErrState,
				l.Producer, l.Partition, t.name)
		}
		stream := t.Stream(l.Producer, l.Partition)
		var errs [3]error
		stream.sent.Store(l.Sent)
		stream.acked, errs[0] = l.Acked.spans()
		stream.failed, errs[1] = l.Failed.spans()
		stream.aborted, errs[2] = l.Aborted.spans()
		if err := errors.Join(errs[:]...); err != nil {
			return err
		}
		t.acked.Add(stream.acked.count())
	}
	for _, r := range s.Readers {
		if err := t.readerOf(r).join(r); err != nil {
			return err
		}
	}
	for _, list := range s.Undecided {
		var parts []Part
		for _, p := range list {
			if p.Partition < 0 || p.Partition >= t.Partitions() {
				return fmt.Errorf("%w: a transaction wrote to partition %d of topic %s", ErrState, p.Partition, t.name)
			}
			parts = append(parts, Part{Stream: t.Stream(p.Producer, p.Partition), Lo: p.Lo, Hi: p.Hi})
		}
		t.undecided = append(t.undecided, parts)
	}
	if err := t.joinKeys(s.Keys); err != nil {
		return err
	}
	t.inconsistent += s.Inconsistent
	t.windows[0].unchecked += s.Unchecked
	for _, e := range s.Examples {
		t.examples.add(e)
	}
	return nil
}

// readerOf returns the reader that s is merged into, creating it if necessary.
func (t *Topic) readerOf(s ReaderState) *Reader {
	for _, r := range t.readers {
		if r.name == s.Name && r.log == s.Log {
			return r
		}
	}
	r := t.Reader(s.Name)
	r.committed, r.log = s.Committed, s.Log
	return r
}

// Find returns the reader with the given name, or an empty one.
func (t *Topic) Find(name string) *Reader {
	for _, r := range t.readers {
		if r.name == name {
			return r
		}
	}
	return &Reader{topic: t, name: name}
}

func (r *Reader) join(s ReaderState) error {
	for _, part := range s.Parts {
		if part.Partition < 0 || int(part.Partition) >= len(r.parts) {
			return fmt.Errorf("%w: %s read partition %d of topic %s", ErrState, s.Name, part.Partition, r.topic.name)
		}
		p := r.parts[part.Partition]
		offsets, err := part.Offsets.spans()
		if err != nil {
			return err
		}
		p.offsets.unite(&offsets)
		for producer, runs := range part.Streams {
			seen, err := runs.spans()
			if err != nil {
				return err
			}
			set := p.stream(producer)
			before := set.count()
			set.unite(&seen)
			r.seen.Add(set.count() - before)
		}
		c := part.Counts
		p.counts.add(counts{duplicates: c.Duplicates, reordered: c.Reordered, corrupt: c.Corrupt, phantom: c.Phantom,
			inconsistent: c.Inconsistent, foreign: c.Foreign, redelivered: c.Redelivered})
		p.unidentified += c.Unidentified
		p.complete = p.complete || part.Complete
		p.commits.bad += part.Offending
		for _, e := range part.Examples {
			p.examples.add(e)
		}
	}
	return nil
}

// findPhantoms finds records that no process sent (L5). A single process cannot check this for the others' producers.
func (t *Topic) findPhantoms() {
	for _, r := range t.readers {
		for partition, p := range r.parts {
			for producer, set := range p.streams {
				sent := int64(0)
				if stream := t.streams[partition][producer]; stream != nil {
					sent = stream.sent.Load()
				}
				known := spans{}
				if sent > 0 {
					known.runs = []span{{lo: 0, hi: sent}}
				}
				set.minus(&known, func(lo, hi int64) {
					p.counts.phantom += hi - lo
					p.examples.add(Example{Kind: Phantom, Topic: t.name, Partition: int32(partition), Producer: producer,
						Sequence: lo, Offset: -1, Other: -1,
						Reader: r.name, Text: "no generator sent this record"})
				})
			}
		}
	}
}

// unite adds all of t to s. A merged run takes its offsets from the runs that provide its ends.
func (s *spans) unite(t *spans) {
	if len(t.runs) == 0 {
		return
	}
	all := append(slices.Clone(s.runs), t.runs...)
	slices.SortFunc(all, func(a, b span) int {
		switch {
		case a.lo != b.lo:
			return int(min(max(a.lo-b.lo, -1), 1))
		default:
			return int(min(max(a.hi-b.hi, -1), 1))
		}
	})
	s.runs = all[:1]
	for _, r := range all[1:] {
		last := &s.runs[len(s.runs)-1]
		switch {
		case r.lo > last.hi:
			s.runs = append(s.runs, r)
		case r.hi > last.hi:
			last.hi, last.offHi = r.hi, r.offHi
		}
	}
}
