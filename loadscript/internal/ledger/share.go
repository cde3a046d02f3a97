package ledger

import (
	"fmt"
	"slices"
	"sync"
)

// ShareGroup verifies a share group (L11 to L13). It tracks records by offset, because a dead letter names nothing else.
// Times are readings of one monotonic clock. Its methods are safe for concurrent use.
type ShareGroup struct {
	// Reader checks the content of the deliveries. A share group receives records in any order, so the reader's gaps
	// are not losses.
	Reader *Reader

	limit       int32
	deadLetters bool

	mu       sync.Mutex
	parts    []sharePart // mu guards this and the fields below
	counts   ShareVerdict
	examples examples
}

// sharePart is a group's state in one partition. The sets hold offsets.
type sharePart struct {
	produced spans // acknowledged to a producer
	finished spans // by an acknowledgement that succeeded
	dead     spans // the part of finished that needs a dead letter
	returned spans // the part of finished that was delivered again
	letters  spans // found in the dead-letter topic
	open     map[int64]*attempts
	start    int64 // the broker reports everything below as finished

	recent  []confirmation // the newest part of finished, oldest first
	horizon int64          // when the newest confirmation that is no longer in recent arrived
	lost    []offsetRange  // for each fetch without a response, the offsets that it may have acquired

	newest     map[string]newestOfKey // nil unless the order of keys is verified
	disordered spans
}

type offsetRange struct{ lo, hi int64 }

// attempts describes the deliveries of an unfinished record.
type attempts struct {
	acquisition               // with the highest count
	acked       acquisition   // the same, when the last acknowledgement was sent
	lost        int           // length of sharePart.lost at the last delivery
	sent        [Release]bool // whether a member sent an Accept or a Reject

	key       string
	keyed     bool
	overtaken int64 // overtakenBy, when the first of those was sent
}

// acquisition identifies one delivery of a record.
type acquisition struct{ count, broker int32 }

// follows reports whether a certainly came after b. Only one broker's counts are comparable.
func (a acquisition) follows(b acquisition) bool {
	return a.broker >= 0 && a.broker == b.broker && a.count > b.count
}

// confirmation is a successful acknowledgement that finished a record.
type confirmation struct {
	offset, at int64
	acquisition
}

// maxRecent bounds sharePart.recent.
const maxRecent = 8192

// AckType is the type of an acknowledgement.
type AckType int

// The types of acknowledgements. The first two finish a record; a release does so only at the delivery limit.
const (
	Accept AckType = iota
	Reject
	Release
)

// Delivery is one record in the response to a fetch.
type Delivery struct {
	Partition int32
	Offset    int64
	Count     int32 // the delivery count, from 1
	Broker    int32 // -1 if unknown
	Requested int64 // no later than when the fetch was sent
	Received  int64 // no earlier than when its response arrived
	Key       []byte
}

// ShareVerdict is the result of verifying a share group. Each record that was acknowledged to a producer counts in one
// of the fields from Accepted to Skipped. One whose produce request had an unknown outcome may count too.
type ShareVerdict struct {
	Group string `json:"group"`
	Topic string `json:"topic"`

	Accepted    int64 `json:"accepted"`
	Rejected    int64 `json:"rejected"`
	Exhausted   int64 `json:"exhausted"`   // reached the delivery limit
	Unconfirmed int64 `json:"unconfirmed"` // finished according to the broker, after a request with an unknown outcome
	Expired     int64 `json:"expired"`     // unfinished and deleted by retention: it may have been skipped
	Pending     int64 `json:"pending"`     // unfinished at the end
	Skipped     int64 `json:"skipped"`     // L11

	Deliveries         int64 `json:"deliveries"`
	Redeliveries       int64 `json:"redeliveries"`
	Crashes            int64 `json:"crashes"`
	DeadLetters        int64 `json:"dead_letters"`               // distinct records in the dead-letter topic
	MissingDeadLetters int64 `json:"missing_dead_letters"`       // L11
	PendingDeadLetters int64 `json:"pending_dead_letters"`       // not yet written at the end
	RedeliveredAcked   int64 `json:"redelivered_after_ack"`      // L12
	OutOfKeyOrder      int64 `json:"out_of_key_order,omitempty"` // L13

	Examples []Example `json:"examples"`
}

// Finished returns the number of records that the group is done with.
func (v *ShareVerdict) Finished() int64 { return v.Accepted + v.Rejected + v.Exhausted + v.Unconfirmed }

// Add adds the counts and examples of another verdict.
func (v *ShareVerdict) Add(o ShareVerdict) {
	v.Accepted += o.Accepted
	v.Rejected += o.Rejected
	v.Exhausted += o.Exhausted
	v.Unconfirmed += o.Unconfirmed
	v.Expired += o.Expired
	v.Pending += o.Pending
	v.Skipped += o.Skipped
	v.Deliveries += o.Deliveries
	v.Redeliveries += o.Redeliveries
	v.Crashes += o.Crashes
	v.DeadLetters += o.DeadLetters
	v.MissingDeadLetters += o.MissingDeadLetters
	v.PendingDeadLetters += o.PendingDeadLetters
	v.RedeliveredAcked += o.RedeliveredAcked
	v.OutOfKeyOrder += o.OutOfKeyOrder
	v.Examples = append(v.Examples, o.Examples...)
}

// ShareGroup adds a share group with the given delivery limit. It takes over reader, which must belong to the topic.
func (t *Topic) ShareGroup(reader *Reader, limit int, deadLetters bool) *ShareGroup {
	reader.share = true
	g := &ShareGroup{Reader: reader, limit: int32(limit), deadLetters: deadLetters, parts: make([]sharePart, t.Partitions()),
		examples: examples{limit: t.opts.Examples}}
	for i := range g.parts {
		g.parts[i].open = map[int64]*attempts{}
	}
	t.shareGroups = append(t.shareGroups, g)
	return g
}

func (g *ShareGroup) produced(partition int32, offset int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.parts[partition].produced.insert(offset, offset)
}

// Delivered records that a member's client received one of the run's records.
func (g *ShareGroup) Delivered(d Delivery) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := &g.parts[d.Partition]
	g.counts.Deliveries++
	g.keyDelivered(d)
	if p.finished.has(d.Offset) {
		g.counts.Redeliveries++
		if p.acquiredAfterAck(d) {
			g.redelivered(d.Partition, d.Offset, d.Count)
		}
		return
	}
	a := p.open[d.Offset]
	if a != nil || d.Count > 1 {
		g.counts.Redeliveries++
	}
	if a == nil {
		a = new(attempts)
		if p.newest != nil {
			a.key, a.keyed = string(d.Key), d.Key != nil
		}
		p.open[d.Offset] = a
	}
	a.lost = len(p.lost)
	if d.Count >= a.count {
		a.count, a.broker = d.Count, d.Broker
	}
}

func (g *ShareGroup) redelivered(partition int32, offset int64, count int32) {
	if added, _ := g.parts[partition].returned.insert(offset, offset); !added {
		return
	}
	g.counts.RedeliveredAcked++
	g.examples.add(g.newExample(Redelivered, partition, offset,
		fmt.Sprintf("delivered with count %d after its acknowledgement succeeded", count)))
}

// acquiredAfterAck reports whether the broker certainly acquired a finished record after it was finished. A response
// may be slow, so its arrival proves nothing. But the fetch may have been sent after the confirmation, or the same
// broker may have raised the delivery count.
func (p *sharePart) acquiredAfterAck(d Delivery) bool {
	i := slices.IndexFunc(p.recent, func(c confirmation) bool { return c.offset == d.Offset })
	if i < 0 {
		return d.Requested > p.horizon
	}
	c := p.recent[i]
	return d.Requested > c.at || acquisition{d.Count, d.Broker}.follows(c.acquisition)
}

// Acknowledging records that a member is about to send an acknowledgement. Its outcome is unknown until Confirmed.
func (g *ShareGroup) Acknowledging(partition int32, offset int64, ack AckType) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if a := g.parts[partition].open[offset]; a != nil {
		a.acked = a.acquisition
		if ack != Release {
			if !a.sent[Accept] && !a.sent[Reject] {
				a.overtaken = g.parts[partition].overtakenBy(offset, a)
			}
			a.sent[ack] = true
		}
	}
}

// Confirmed records that the acknowledgement of a delivery with the given count succeeded, no later than at. locked
// means that the delivery's lock cannot have expired before.
func (g *ShareGroup) Confirmed(partition int32, offset int64, ack AckType, count int32, at int64, locked bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	p := &g.parts[partition]
	a := p.open[offset]
	if a == nil || ack == Release && count < g.limit {
		return
	}
	if locked && a.acked.count == count && a.follows(a.acked) { // the redelivery overtook the confirmation
		g.redelivered(partition, offset, a.count)
	}
	if locked && a.overtaken > 0 && a.count < g.limit { // at the limit, the broker may have finished it by itself
		g.outOfOrder(partition, offset, fmt.Sprintf("still unfinished when offset %d, which has the same key, was delivered", a.overtaken))
	}
	delete(p.open, offset)
	p.finished.insert(offset, offset)
	switch ack {
	case Accept:
		g.counts.Accepted++
	case Reject:
		g.counts.Rejected++
	case Release:
		g.counts.Exhausted++
	}
	if ack != Accept && g.deadLetters {
		p.dead.insert(offset, offset)
	}
	if len(p.recent) == maxRecent {
		for _, c := range p.recent[:maxRecent/2] {
			p.horizon = max(p.horizon, c.at)
		}
		p.recent = slices.Delete(p.recent, 0, maxRecent/2)
	}
	p.recent = append(p.recent, confirmation{offset, at, a.acquisition})
}

// FetchLost records a fetch whose response no member saw. It may have used up one attempt of any unfinished record.
func (g *ShareGroup) FetchLost() {
	if g.deadLetters {
		return // the dead letters show which records ran out of attempts
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.parts {
		if p := &g.parts[i]; p.start < p.produced.end() {
			p.lost = append(p.lost, offsetRange{p.start, p.produced.end()})
		}
	}
}

// Crashed counts a member's crash.
func (g *ShareGroup) Crashed() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.counts.Crashes++
}

// Advance records the broker's claim that the group has finished all of a partition's records below start.
func (g *ShareGroup) Advance(partition int32, start int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.parts[partition].start = max(g.parts[partition].start, start)
	g.parts[partition].forgetKeys()
}

// DeadLetter records a dead letter for the offset.
func (g *ShareGroup) DeadLetter(partition int32, offset int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if partition >= 0 && int(partition) < len(g.parts) {
		g.parts[partition].letters.insert(offset, offset)
	}
}

// Behind returns the number of records on which the broker still works: unfinished ones, and those whose dead letter
// it may not have written yet.
func (g *ShareGroup) Behind() (n int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.parts {
		p := &g.parts[i]
		count := func(lo, hi int64) { n += max(hi-max(lo, p.start), 0) }
		p.produced.minus(&p.finished, count)
		p.dead.minus(&p.letters, count)
	}
	return n
}

// Verify computes the verdict. logStart is as for Topic.Verify.
func (g *ShareGroup) Verify(logStart []int64) ShareVerdict {
	g.mu.Lock()
	defer g.mu.Unlock()
	v, found := g.counts, examples{limit: g.examples.limit, list: slices.Clone(g.examples.list)}
	v.Topic = g.Reader.topic.name
	for i := range g.parts {
		p, partition := &g.parts[i], int32(i)
		v.DeadLetters += p.letters.count()
		missing := func(offset int64) {
			v.MissingDeadLetters++
			found.add(g.newExample(Unfinished, partition, offset, "rejected or at the delivery limit, but not in the dead-letter topic"))
		}
		p.dead.minus(&p.letters, func(lo, hi int64) {
			for offset := lo; offset < min(hi, p.start); offset++ {
				missing(offset)
			}
			v.PendingDeadLetters += max(hi-max(lo, p.start), 0)
		})
		p.produced.minus(&p.finished, func(lo, hi int64) {
			v.Pending += max(hi-max(lo, p.start), 0)
			for offset := lo; offset < min(hi, p.start); offset++ {
				var a attempts
				if seen := p.open[offset]; seen != nil {
					a = *seen
				}
				switch letter := p.letters.has(offset); {
				case letter && a.sent[Reject]:
					v.Rejected++
				case letter:
					v.Exhausted++
				case a.sent[Accept], a.sent[Reject] && !g.deadLetters:
					v.Unconfirmed++
				case !g.deadLetters && a.count >= g.limit:
					v.Exhausted++
				case !g.deadLetters && a.count+p.unseenAttempts(offset, a.lost) >= g.limit:
					v.Unconfirmed++
				case logStart != nil && offset < logStart[i]:
					v.Expired++
				case g.deadLetters && (a.sent[Reject] || a.count >= g.limit):
					v.Unconfirmed++
					missing(offset)
				default:
					v.Skipped++
					found.add(g.newExample(Unfinished, partition, offset,
						fmt.Sprintf("the group moved past it after %d of %d attempts, although no member accepted or rejected it", a.count, g.limit)))
				}
			}
		})
	}
	v.Examples = append([]Example{}, found.list...)
	return v
}

// Violations returns the counts and the violations that are certain while records still flow. It leaves out L11, which
// pending acknowledgements and unread dead letters can still settle.
func (g *ShareGroup) Violations() ShareVerdict {
	g.mu.Lock()
	defer g.mu.Unlock()
	v := g.counts
	v.Topic, v.Examples = g.Reader.topic.name, slices.Clone(g.examples.list)
	return v
}

// unseenAttempts returns how many of the lost fetches, from the one with index since, may have acquired the offset.
func (p *sharePart) unseenAttempts(offset int64, since int) (n int32) {
	for _, r := range p.lost[since:] {
		if r.lo <= offset && offset < r.hi {
			n++
		}
	}
	return n
}

func (g *ShareGroup) newExample(kind Kind, partition int32, offset int64, text string) Example {
	return Example{Kind: kind, Topic: g.Reader.topic.name, Partition: partition, Sequence: -1, Offset: offset, Other: -1,
		Reader: g.Reader.name, Text: text}
}

// verifyContent adds what a share group's reader found wrong with the records that it did receive.
func (r *Reader) verifyContent(v *Verdict, found *examples) {
	own := examples{limit: found.limit}
	_, c, _ := r.verify(nil, &own)
	v.Corrupt, v.Phantom = max(v.Corrupt, c.corrupt), max(v.Phantom, c.phantom)
	v.Duplicates, v.Reordered = max(v.Duplicates, c.duplicates), max(v.Reordered, c.reordered)
	v.AbortedRead, v.Inconsistent = max(v.AbortedRead, c.abortedRead), max(v.Inconsistent, c.inconsistent)
	for _, e := range own.list {
		if slices.Contains([]Kind{Corrupt, Phantom, Duplicate, Reordered, AbortedRead, Inconsistent}, e.Kind) {
			found.add(e)
		}
	}
}
