package replication

import (
	"cmp"
	"slices"

	"github.com/streambus/streambus/engine/batch"
)

// A partition below min ISR rejects writes until a follower has caught up, so a Session sends those first. It starts with
// the smallest backlog, which ends the most outages soonest.

// rank orders the ready partitions of a Session.
type rank uint8

const (
	waited  rank = iota // the follower is in the ISR, so producers wait for it
	needed              // the partition is below min ISR without the follower
	backlog             // any other
)

// ranked is a partition that has something to send.
type ranked[P Source] struct {
	*sessionPartition[P]
	rank    rank
	records batch.Offset // not sent yet; only if it is needed
}

// takeReady dequeues the partitions that have something to send, in the order of sending. The result is valid until the
// next call.
func (s *Session[P]) takeReady() []ranked[P] {
	s.ready = s.ready[:0]
	anyNeeded := false
	for _, p := range s.host.TakeReady(maxResponsePartitions) {
		x := ranked[P]{sessionPartition: s.partitions[p]}
		switch r := p.Role(); {
		case x.sessionPartition == nil: // no longer fetched
			continue
		case slices.Contains(r.ISR, s.follower):
		case r.HasMinISR():
			x.rank = backlog
		default:
			x.rank, x.records, anyNeeded = needed, p.History().EndOffset()-x.progress.Next(), true
		}
		s.ready = append(s.ready, x)
	}
	if anyNeeded {
		slices.SortStableFunc(s.ready, func(a, b ranked[P]) int {
			return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.records, b.records))
		})
	}
	return s.ready
}

// yields reports whether a partition waits for the next response, because this one has some bytes of needed partitions.
// The follower acknowledges none of them before it has received and flushed the whole response.
func (x ranked[P]) yields(neededBytes int) bool {
	return neededBytes > 0 && (x.rank == backlog || neededBytes >= x.maxBytes/2)
}
