package compact

// SmallBytes is the size up to which a log may use the express lane of a Queue. Such a round takes about a second.
const SmallBytes = 128 << 20

// Class decides which lanes a log may use.
type Class uint8

// The classes, in the order in which the express lane serves them.
const (
	Urgent Class = iota // the broker's own state, whatever its size
	Small
	Large
)

// ClassOf returns the class of a planned round.
func ClassOf(p Plan, urgent bool) Class {
	switch {
	case urgent:
		return Urgent
	case p.CleanBytes+p.DirtyBytes <= SmallBytes:
		return Small
	}
	return Large
}

// Queue schedules the rounds of the logs that are due. The ordinary lanes take them in the order of arrival, so that none
// starves. While those are busy, one express lane takes urgent and small logs, which therefore never wait for a large one.
// The zero value is an empty Queue. It is not safe for concurrent use.
type Queue[L comparable] struct {
	waiting  [Large + 1][]arrival[L]
	queued   map[L]bool
	arrivals int64
	ordinary int // lanes in use
	express  bool
}

type arrival[L any] struct {
	log L
	at  int64
}

// Add queues a log, unless it is waiting already.
func (q *Queue[L]) Add(log L, c Class) {
	if q.queued[log] {
		return
	}
	if q.queued == nil {
		q.queued = map[L]bool{}
	}
	q.arrivals++
	q.queued[log], q.waiting[c] = true, append(q.waiting[c], arrival[L]{log, q.arrivals})
}

// Next returns a log whose round may start, given the number of ordinary lanes, and whether it takes the express lane.
// The caller must call Done when the round ends.
func (q *Queue[L]) Next(lanes int) (log L, express, ok bool) {
	var from *[]arrival[L]
	express = q.ordinary >= lanes
	for c := range q.waiting {
		switch w := &q.waiting[c]; {
		case len(*w) == 0:
		case express && from == nil && !q.express && Class(c) != Large:
			from = w
		case !express && (from == nil || (*w)[0].at < (*from)[0].at):
			from = w
		}
	}
	if from == nil {
		return log, false, false
	}
	log, (*from)[0] = (*from)[0].log, arrival[L]{}
	*from = (*from)[1:]
	delete(q.queued, log)
	if express {
		q.express = true
	} else {
		q.ordinary++
	}
	return log, express, true
}

// Done frees the lane of a round.
func (q *Queue[L]) Done(express bool) {
	if express {
		q.express = false
	} else {
		q.ordinary--
	}
}

// Running returns the number of rounds in progress.
func (q *Queue[L]) Running() int {
	if q.express {
		return q.ordinary + 1
	}
	return q.ordinary
}

// MapBytes returns one lane's part of the memory for offset maps. The express lane has an eighth.
func MapBytes(total, lanes int, express bool) int {
	if express {
		return max(total/8, SlotSize)
	}
	return max((total-total/8)/lanes, SlotSize)
}
