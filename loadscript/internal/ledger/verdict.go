package ledger

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
)

// Kind is a kind of violation.
type Kind string

// The kinds of violation; doc.go defines them.
const (
	Lost         Kind = "lost"
	Duplicate    Kind = "duplicate"
	Reordered    Kind = "reordered"
	Corrupt      Kind = "corrupt"
	Phantom      Kind = "phantom"
	Inconsistent Kind = "inconsistent"
	AbortedRead  Kind = "aborted-read"
	Torn         Kind = "torn"
	Offsets      Kind = "committed-offsets"
	Unfinished   Kind = "unfinished"
	Redelivered  Kind = "redelivered-after-ack"
	KeyOrder     Kind = "key-order"
)

// Example is one violation and its location.
type Example struct {
	Kind      Kind   `json:"kind"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Producer  uint32 `json:"producer"`
	Sequence  int64  `json:"sequence"` // -1 if unknown
	Offset    int64  `json:"offset"`   // -1 if unknown
	Other     int64  `json:"other"`    // the second offset involved, as of a duplicate; -1 if none or unknown
	Reader    string `json:"reader,omitempty"`
	Text      string `json:"text"`
}

func (e Example) as(kind Kind, text string) Example {
	e.Kind, e.Text = kind, text
	return e
}

// String formats the example as one line.
func (e Example) String() string {
	s := fmt.Sprintf("%s: %s/%d", e.Kind, e.Topic, e.Partition)
	if e.Offset >= 0 {
		s += fmt.Sprintf(" offset %d", e.Offset)
	}
	if e.Other >= 0 {
		s += fmt.Sprintf(" and %d", e.Other)
	}
	if e.Sequence >= 0 {
		s += fmt.Sprintf(" (producer %d, sequence %d)", e.Producer, e.Sequence)
	}
	if e.Reader != "" {
		s += ", seen by " + e.Reader
	}
	return s + ": " + e.Text
}

// examples is a list that keeps the first few of each kind.
type examples struct {
	limit int
	list  []Example
}

func (x *examples) add(e Example) {
	if e.Offset >= IncarnationStride {
		e.Text += " (in the re-created topic)"
	}
	for _, offset := range []*int64{&e.Offset, &e.Other} {
		if *offset > 0 {
			*offset %= IncarnationStride
		}
	}
	if !x.full(e.Kind) {
		x.list = append(x.list, e)
	}
}

// full reports whether the list has enough examples of a kind.
func (x *examples) full(kind Kind) bool {
	n := 0
	for _, have := range x.list {
		if have.Kind == kind {
			n++
		}
	}
	return n >= x.limit
}

func (x *examples) has(kind Kind, text string) bool {
	return slices.ContainsFunc(x.list, func(e Example) bool { return e.Kind == kind && e.Text == text })
}

// View is what one reader found.
type View struct {
	Name        string `json:"name"`
	Seen        int64  `json:"seen"`              // distinct records of this run
	Lost        int64  `json:"lost"`              // acknowledged, but skipped or missing
	Unseen      int64  `json:"unseen"`            // acknowledged, but not reached or uncertain: neither lost nor verified
	Expired     int64  `json:"expired,omitempty"` // acknowledged, but deleted by retention before it was read
	Redelivered int64  `json:"redelivered"`       // the same offset again: normal after a rebalance
	Foreign     int64  `json:"foreign"`           // records from other applications or runs
	Complete    bool   `json:"complete"`          // read every partition to its end
}

// Verdict is the result of verifying a topic. For violations that several readers found, it holds the largest count.
type Verdict struct {
	Topic          string    `json:"topic"`
	Sent           int64     `json:"sent"`
	Acked          int64     `json:"acked"`
	Failed         int64     `json:"failed"`
	Aborted        int64     `json:"aborted,omitempty"`
	Unknown        int64     `json:"unknown"`      // may appear once or not at all
	UnknownSeen    int64     `json:"unknown_seen"` // the part of Unknown that was read
	Lost           int64     `json:"lost"`
	Duplicates     int64     `json:"duplicates"`
	Reordered      int64     `json:"reordered"`
	Corrupt        int64     `json:"corrupt"`
	Phantom        int64     `json:"phantom"`
	Inconsistent   int64     `json:"inconsistent"`
	AbortedRead    int64     `json:"aborted_read"`
	Torn           int64     `json:"torn"` // transactions, not records
	Offsets        int64     `json:"committed_offsets"`
	Expired        int64     `json:"expired"`                   // deleted by retention before a reader reached them
	ExpiredUnread  int64     `json:"expired_unread,omitempty"`  // the part of Expired that no reader saw: it may have been lost
	ExpiredSkipped int64     `json:"expired_skipped,omitempty"` // the part of Expired that a consumer moved past: it may have been withheld
	Compacted      int64     `json:"compacted,omitempty"`       // removed by compaction
	Gone           int64     `json:"gone,omitempty"`            // the part of Lost that is no longer in the log
	Undelivered    int64     `json:"undelivered,omitempty"`     // the part of Lost that a consumer never received
	Unseen         int64     `json:"unseen"`                    // acknowledged, but no reader can confirm or refute it
	Unchecked      int64     `json:"unchecked"`                 // too old for the check of L6
	Views          []View    `json:"views"`
	Examples       []Example `json:"examples"`
}

// Violated reports whether the verdict has any violation.
func (v *Verdict) Violated() bool {
	return v.Lost+v.Duplicates+v.Reordered+v.Corrupt+v.Phantom+v.Inconsistent+v.AbortedRead+v.Torn+v.Offsets > 0
}

// Verify computes the verdict. logStart holds the current log start offsets if retention may have deleted records
// during the run. If it is nil, every acknowledged record must be present. Call Verify when nothing is in flight.
func (t *Topic) Verify(logStart []int64) Verdict {
	v := t.Violations(logStart)
	if v.Expired > 0 {
		v.ExpiredUnread = t.expiredUnread(logStart)
	}
	if t.opts.Processed {
		v.Sent = v.Acked // unprocessed records count in the input topic
	} else {
		t.outcomes(&v)
	}
	return v
}

// expiredUnread counts the acknowledged records below the log start offsets that no reader saw.
func (t *Topic) expiredUnread(logStart []int64) (most int64) {
	for _, r := range t.readers {
		if r.share {
			continue
		}
		n := int64(0)
		_, _, gone := r.verify(logStart, &examples{})
		for stream, runs := range gone.expired {
			unionOf(runs).minus(t.union(int(stream.partition), stream.producer), func(lo, hi int64) { n += hi - lo })
		}
		most = max(most, n)
	}
	return most
}

// KeepLosses raises the verdict's losses to those of an earlier one. Once retention has passed a lost record, Verify can
// no longer tell it from an expired one.
func (v *Verdict) KeepLosses(earlier *Verdict) {
	forgotten := earlier.Lost - v.Lost
	if forgotten <= 0 {
		return
	}
	v.Lost, v.Undelivered, v.Expired = earlier.Lost, max(v.Undelivered, earlier.Undelivered), max(v.Expired-forgotten, 0)
	v.ExpiredUnread, v.ExpiredSkipped = max(v.ExpiredUnread-forgotten, 0), max(v.ExpiredSkipped-forgotten, 0)
	for _, e := range earlier.Examples {
		if e.Kind == Lost && !slices.Contains(v.Examples, e) {
			v.Examples = append(v.Examples, e)
		}
	}
}

// Violations is like Verify, but does not count the records by outcome, and may be called while records flow. A record
// is then lost if a reader has skipped it.
func (t *Topic) Violations(logStart []int64) Verdict {
	v := Verdict{Topic: t.name, Acked: t.acked.Load()}
	found := examples{limit: t.opts.Examples}
	least := int64(-1)
	for _, r := range t.readers {
		if r.share {
			r.verifyContent(&v, &found)
			continue
		}
		view, c, gone := r.verify(logStart, &found)
		if r.log {
			v.Gone = max(v.Gone, view.Lost)
		} else {
			v.Undelivered, v.ExpiredSkipped = max(v.Undelivered, view.Lost), max(v.ExpiredSkipped, gone.skipped)
		}
		v.Compacted = max(v.Compacted, gone.compacted)
		v.Views = append(v.Views, view)
		v.Lost = max(v.Lost, view.Lost)
		v.Duplicates = max(v.Duplicates, c.duplicates)
		v.Reordered = max(v.Reordered, c.reordered)
		v.Corrupt = max(v.Corrupt, c.corrupt)
		v.Phantom = max(v.Phantom, c.phantom)
		v.AbortedRead = max(v.AbortedRead, c.abortedRead)
		v.Offsets += r.commitViolations(&found) // groups commit independently, so their violations add up
		v.Torn = max(v.Torn, r.torn(logStart, &found))
		v.Inconsistent = max(v.Inconsistent, c.inconsistent)
		v.Expired = max(v.Expired, view.Expired)
		if least < 0 || view.Unseen < least {
			least = view.Unseen
		}
	}
	v.Unseen = v.Acked
	if least >= 0 {
		v.Unseen = least
	}
	t.mu.Lock()
	v.Inconsistent = max(v.Inconsistent, t.inconsistent)
	for _, e := range t.examples.list {
		found.add(e)
	}
	t.mu.Unlock()
	for _, w := range t.windows {
		w.mu.Lock()
		v.Unchecked += w.unchecked
		w.mu.Unlock()
	}
	v.Examples = append([]Example{}, found.list...) // an empty list in results.json, never null
	slices.SortStableFunc(v.Examples, func(a, b Example) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Offset, b.Offset))
	})
	return v
}

// outcomes counts the records by outcome, and the unknown ones that were read.
func (t *Topic) outcomes(v *Verdict) {
	for partition, streams := range t.streams {
		for producer, stream := range streams {
			stream.mu.Lock()
			sent, failed, aborted := stream.sent.Load(), stream.failed.count(), stream.aborted.count()
			v.Sent += sent
			v.Failed += failed
			v.Aborted += aborted
			v.Unknown += sent - failed - aborted - stream.acked.count()
			seen := t.union(partition, producer)
			seen.minus(&stream.acked, func(lo, hi int64) {
				part := spans{runs: []span{{lo: lo, hi: hi}}}
				part.minus(&stream.failed, func(lo, hi int64) {
					rest := spans{runs: []span{{lo: lo, hi: hi}}}
					rest.minus(&stream.aborted, func(lo, hi int64) { v.UnknownSeen += hi - lo })
				})
			})
			stream.mu.Unlock()
		}
	}
}

// union returns the sequences of a stream that any reader saw. Its offsets are meaningless.
func (t *Topic) union(partition int, producer uint32) *spans {
	var runs []span
	for _, r := range t.readers {
		p := r.parts[partition]
		p.mu.Lock()
		runs = append(runs, p.stream(producer).runs...)
		p.mu.Unlock()
	}
	return unionOf(runs)
}

// removed is the acknowledged records that a reader missed because the broker was allowed to remove them.
type removed struct {
	expired   map[*Stream][]span // the sequences that View.Expired counts
	skipped   int64              // the part of expired that the reader moved past
	compacted int64
}

// verify finds what the reader missed and what it should not have seen.
func (r *Reader) verify(logStart []int64, found *examples) (view View, c counts, gone removed) {
	view, gone.expired = View{Name: r.name, Seen: r.seen.Load(), Complete: true}, map[*Stream][]span{}
	for partition, streams := range r.topic.streams {
		p := r.parts[partition]
		start := int64(0)
		if r.topic.opts.Processed {
			start = -1 // offsets are unknown, and without retention none is below the log start
		}
		if partition < len(logStart) {
			start = logStart[partition]
		}
		var lost int64
		gaps := examples{limit: r.topic.opts.Examples}
		aborted := &spans{}
		if r.committed && start > 0 {
			aborted = abortedIn(streams)
		}
		p.mu.Lock()
		for _, producer := range slices.Sorted(maps.Keys(streams)) {
			stream := streams[producer]
			stream.mu.Lock()
			g := gap{reader: r, part: p, stream: stream, set: p.stream(producer), aborted: aborted, logStart: start, found: &gaps}
			if stream.young.Load() {
				g.logStart = 0
			}
			stream.acked.minus(g.set, g.missing)
			g.set.both(&stream.failed, g.rejected)
			if r.committed {
				g.set.both(&stream.aborted, g.abortedRead)
			}
			stream.mu.Unlock()
			lost += g.lost
			view.Unseen += g.unseen
			if len(g.expired.runs) > 0 {
				gone.expired[stream], view.Expired = g.expired.runs, view.Expired+g.expired.count()
			}
			gone.skipped += g.expiredSkipped
			c.phantom += g.phantom
			c.abortedRead += g.abortedReads
		}
		if r.topic.keyed != nil && lost > 0 {
			gaps.list = nil
			missing := lost
			lost = 0
			if p.complete {
				lost = min(r.missingKeys(int32(partition), p, &gaps), missing)
			}
			gone.compacted += missing - lost
		}
		// An unidentifiable corrupt record is one of the missing ones, and is already reported as corrupt.
		lost = max(lost-p.unidentified, 0)
		view.Lost += lost
		for _, e := range gaps.list {
			if e.Kind != Lost || lost > 0 {
				found.add(e)
			}
		}
		view.Complete = view.Complete && p.complete
		view.Redelivered += p.counts.redelivered
		view.Foreign += p.counts.foreign
		c.add(p.counts)
		for _, e := range p.examples.list {
			found.add(e)
		}
		p.mu.Unlock()
	}
	return view, c, gone
}
