package measure

import (
	"math"
	"sync/atomic"
)

// Counters counts the records of one slot. A record's slot follows from its intended time: 0 is the warm-up, i+1 is
// stage i.
type Counters struct {
	Sent, Acked, Failed, Unknown, Aborted, Dropped, Late atomic.Int64

	Bytes       atomic.Int64 // value bytes of acknowledged records
	Unconfirmed atomic.Int64 // the part of Acked that was sent with acks=0
}

// counterSet holds the counters of each slot.
type counterSet []Counters

// Counts is a sum of Counters.
type Counts struct {
	Sent, Acked, Failed, Unknown, Aborted, Dropped, Late, Bytes, Unconfirmed int64
}

// withProduced returns t with its producers' side set from c.
func (t Traffic) withProduced(c Counts) Traffic {
	t.Sent, t.Acked, t.Errors, t.Dropped, t.Bytes = c.Sent, c.Acked, c.Failed+c.Unknown, c.Dropped, c.Bytes
	return t
}

// sum adds up the slots [lo, hi).
func (t counterSet) sum(lo, hi int) (sum Counts) {
	for i := lo; i < hi; i++ {
		c := &t[i]
		sum.Sent += c.Sent.Load()
		sum.Acked += c.Acked.Load()
		sum.Failed += c.Failed.Load()
		sum.Unknown += c.Unknown.Load()
		sum.Aborted += c.Aborted.Load()
		sum.Dropped += c.Dropped.Load()
		sum.Late += c.Late.Load()
		sum.Bytes += c.Bytes.Load()
		sum.Unconfirmed += c.Unconfirmed.Load()
	}
	return sum
}

// Sum returns the counts of the slots [lo, hi) for a topic with a submetric, or for all topics if topic is "".
func (m *Metrics) Sum(lo, hi int, topic string) (sum Counts) {
	if topic != "" {
		if p := m.Submetric(topic, ""); p.counterSet >= 0 {
			return m.counters[p.counterSet].sum(lo, hi)
		}
		return Counts{}
	}
	for _, t := range m.counters {
		c := t.sum(lo, hi)
		sum = Counts{sum.Sent + c.Sent, sum.Acked + c.Acked, sum.Failed + c.Failed, sum.Unknown + c.Unknown, sum.Aborted + c.Aborted,
			sum.Dropped + c.Dropped, sum.Late + c.Late, sum.Bytes + c.Bytes, sum.Unconfirmed + c.Unconfirmed}
	}
	return sum
}

// emptyCounterSets returns zeroed counter sets of the same shape.
func emptyCounterSets(like []counterSet) []counterSet {
	out := make([]counterSet, len(like))
	for i := range like {
		out[i] = make(counterSet, len(like[i]))
	}
	return out
}

// Counters returns the counters of a slot for the topic with the given submetric, which may be the empty one. The
// pointer is valid until Reset or Restore.
func (m *Metrics) Counters(of *Submetric, slot int) *Counters {
	return &m.counters[max(of.counterSet, 0)][slot]
}

// fields lists the counters in their serialized order.
func (c *Counters) fields() [9]*atomic.Int64 {
	return [...]*atomic.Int64{&c.Sent, &c.Acked, &c.Failed, &c.Unknown, &c.Aborted, &c.Dropped, &c.Late, &c.Bytes, &c.Unconfirmed}
}

// Traffic counts records and bytes over an interval.
type Traffic struct{ Sent, Acked, Errors, Dropped, Delivered, Bytes, ReadBytes, Processed int64 }

// Since returns the difference between two running totals.
func (t Traffic) Since(b Traffic) Traffic { return t.plus(b, -1) }

// Plus returns the sum of two intervals' counts.
func (t Traffic) Plus(b Traffic) Traffic { return t.plus(b, 1) }

// plus returns t + factor × b, rounded.
func (t Traffic) plus(b Traffic, factor float64) Traffic {
	add := func(x, y int64) int64 { return x + int64(math.Round(factor*float64(y))) }
	return Traffic{add(t.Sent, b.Sent), add(t.Acked, b.Acked), add(t.Errors, b.Errors), add(t.Dropped, b.Dropped),
		add(t.Delivered, b.Delivered), add(t.Bytes, b.Bytes), add(t.ReadBytes, b.ReadBytes), add(t.Processed, b.Processed)}
}

// Count returns the counter behind a metric. ok is false if the metric has none.
func (t Traffic) Count(metric string) (n int64, ok bool) {
	switch metric {
	case SentRate:
		return t.Sent, true
	case "produce.rate":
		return t.Acked, true
	case "consume.rate":
		return t.Delivered, true
	case "process.rate":
		return t.Processed, true
	case "produce.bytes":
		return t.Bytes, true
	case "consume.bytes":
		return t.ReadBytes, true
	}
	return 0, false
}

// SentRate names the rate of the records sent to the client for Traffic.Count. No threshold can use it.
const SentRate = "produce.sent.rate"
