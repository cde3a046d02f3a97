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
	inISR       rank = iota // the follower is in the ISR, so producers wait for it
	belowMinISR             // the partition is below min ISR without the follower
	catchingUp              // the partition accepts writes without the follower
)

// ranked is a partition that has something to send.
type ranked[P Source] struct {
	*sessionPartition[P]
	rank    rank
	records batch.Offset // records not sent yet; set only for belowMinISR
}

// takeReady dequeues the partitions that have something to send, in the order of sending. The result is valid until the
// next call.
func (s *Session[P]) takeReady() []ranked[P] {
	s.ready = s.ready[:0]
	anyNeeded := false
	for _, p := range s.host.TakeReady(maxResponsePartitions) {
		x := ranked[P]{sessionPartition: s.partitions[p]}
		switch r := p.Role(); {
		case x.sessionPartition == nil:
			// The follower no longer fetches this partition.
			continue
		case slices.Contains(r.ISR, s.follower):
			x.rank = inISR
		case r.HasMinISR():
			x.rank = catchingUp
		default:
			x.rank = belowMinISR
			x.records = p.History().EndOffset() - x.progress.Next()
			anyNeeded = true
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

// yields reports whether a partition must wait for the next response, because this one already has urgentBytes of
// partitions below min ISR. The follower acknowledges none of those before it has received and flushed the whole
// response, so the response should stay short.
func (x ranked[P]) yields(urgentBytes int) bool {
	return urgentBytes > 0 && (x.rank == catchingUp || urgentBytes >= x.maxBytes/2)
}
