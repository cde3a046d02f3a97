package plan

import (
	"math"
	"slices"
	"time"
)

// A scenario's stages give the combined rate of all its produce flows. A flow with its own rate takes that constant
// amount out of the total, and the other flows share the rest, evenly or by weight:
//
//	rate     ______ 10k/s + 50/s
//	        /      \            orders    10k/s in the middle stage
//	  _____/        \_____
//	  _____________________     payments  50/s

// OwnRate returns the combined rate of the flows that set their own, in records per second.
func (s *Scenario) OwnRate() float64 {
	sum := 0.0
	for i := range s.Produce {
		sum += s.Produce[i].Rate
	}
	return sum
}

// Sharing is the number of flows that share the rest of the stages' rate.
func (s *Scenario) Sharing() int {
	n := 0
	for i := range s.Produce {
		if p := &s.Produce[i]; p.Rate == 0 && !p.Follows() {
			n++
		}
	}
	return n
}

// Interleaves reports whether produce flow i shares the rate evenly. Such flows all get the same stages, and each sends
// every Sharing()th record. Any other flow has stages of its own.
func (s *Scenario) Interleaves(i int) bool {
	p := &s.Produce[i]
	return p.Rate == 0 && p.Weight == 0 && !p.Follows()
}

// SharedFraction returns the fraction of the shared rate that produce flow i gets, if it has no rate of its own.
func (s *Scenario) SharedFraction(i int) float64 {
	if s.Produce[i].Weight == 0 {
		return 1 / float64(s.Sharing())
	}
	var before, sum float64
	for j, p := range s.Produce {
		if j == i {
			before = sum
		}
		sum += p.Weight
	}
	if n := float64(s.Count); n > 0 { // whole records, which add up to the count
		return (math.Round(n*(before+s.Produce[i].Weight)/sum) - math.Round(n*before/sum)) / n
	}
	return s.Produce[i].Weight / sum
}

// FlowStages returns the stages of produce flow i: see Interleaves.
func (s *Scenario) FlowStages(i int, stages []Stage) []Stage {
	if rate := s.Produce[i].Rate; rate > 0 {
		var length time.Duration
		for _, st := range stages {
			length += st.Duration
		}
		return []Stage{{Kind: "hold", Duration: length, From: rate, To: rate}}
	}
	own, by := s.OwnRate(), 1.0
	if !s.Interleaves(i) {
		by = s.SharedFraction(i)
	} else if own == 0 {
		return stages
	}
	rest := make([]Stage, len(stages))
	for j, st := range stages {
		st.From, st.To, st.Amplitude = max(st.From-own, 0)*by, max(st.To-own, 0)*by, st.Amplitude*by
		rest[j] = st
	}
	return rest
}

// FlowRecords is the (real) number of records of produce flow i that are due in [0, t).
func (s *Scenario) FlowRecords(i int, t time.Duration) float64 {
	if s.Produce[i].Follows() {
		return s.stepRecords(i, t)
	}
	return CumulativeRecords(s.FlowStages(i, s.Stages), t) / s.stride(i)
}

// stride returns n if produce flow i sends every nth record of its FlowStages.
func (s *Scenario) stride(i int) float64 {
	if s.Interleaves(i) {
		return float64(s.Sharing())
	}
	return 1
}

// ShareOf returns the fraction of all records that produce flow i offers.
func (s *Scenario) ShareOf(i int) float64 { return s.shareOf(i, s.Due(s.Duration())) }

// shareOf is ShareOf for a loop over the flows, which computes the records that are due in all stages only once.
func (s *Scenario) shareOf(i int, all float64) float64 {
	if s.OwnRate() == 0 && !s.HasLifecycle() {
		return s.SharedFraction(i)
	}
	if all > 0 {
		return s.FlowRecords(i, s.Duration()) / all
	}
	return 1 / float64(len(s.Produce))
}

// HasExplicitShare reports whether the script gives the flow itself a weight or a rate. A step has only its lifecycle's.
func (p *Produce) HasExplicitShare() bool {
	if p.Replay != nil {
		return p.Replay.Weighted
	}
	return p.Step == nil && (p.Weight > 0 || p.Rate > 0)
}

// FitCount makes the only stage last until Count records are due.
func (s *Scenario) FitCount() {
	if st := &s.Stages[0]; st.From > 0 { // rounded down, so that no further record becomes due
		st.Duration = time.Duration(min(float64(s.Count)*float64(time.Second)/st.From, 2*float64(MaxDuration)))
	}
}

// CatchesUp reports whether a consume flow begins with a backlog, and consume.catch_up measures how it reads that.
func (s *Scenario) CatchesUp(c *Consume) bool { return c.Late || len(s.Produce) == 0 }

// ChecksContent reports whether the flow judges each record, and counts the failures in consume.wrong.
func (c *Consume) ChecksContent() bool { return len(c.Expect) > 0 || c.Schema != nil }

// MeasuresByTimestamp reports whether a consume flow measures e2e.latency from record timestamps.
func (s *Scenario) MeasuresByTimestamp() bool {
	return slices.ContainsFunc(s.Consume, func(c Consume) bool { return c.ByTimestamp })
}

// SendsRowsOnce reports whether produce flow i takes its keys or values from a file or another list, and ends before
// it has sent each entry twice.
func (s *Scenario) SendsRowsOnce(i int) bool {
	p := &s.Produce[i]
	rows := p.Value.rows()
	if p.Key.Value != nil {
		rows = max(rows, p.Key.Value.rows())
	}
	records := s.FlowRecords(i, s.Duration())
	if e := s.Executor; e != nil {
		records = float64(e.Records) * s.ShareOf(i)
	}
	return records > 0 && records < 2*float64(rows)
}

// rows returns the length of the longest list of values that the tree sends in turn.
func (v *Value) rows() (n int) {
	v.Walk(func(v *Value) {
		if !v.ChoosesRows() {
			n = max(n, v.Rows())
		}
	})
	return n
}

// SendsProbes reports whether produce flow i sends probe records before the load. A probe looks like the flow's
// records, so it would repeat a row that the flow sends only once, precede the earlier rows of its key, or have a
// shared ID that the other flows lack. A streamed file has no rows to spare, because it is read only forwards.
// The probe of a step would be an event of no entity.
func (s *Scenario) SendsProbes(i int) bool {
	p := &s.Produce[i]
	return !p.NoProbes && p.Step == nil && !s.SendsRowsOnce(i) && !p.OrdersRows() && !p.Streams() &&
		!p.has(func(v *Value) bool { return v.Link != 0 })
}

// OrdersRows reports whether the flow sends the rows of a file or of gen.custom under keys that belong to those rows.
// The rows of one key must then arrive in their order.
func (p *Produce) OrdersRows() bool {
	if p.Replay != nil {
		return true
	}
	if p.Step != nil { // a lifecycle orders its records by entity
		return false
	}
	if !p.Value.hasRows() && !slices.ContainsFunc(p.Headers, func(h Header) bool { return h.Value.hasRows() }) {
		return false
	}
	key := p.Key.Value
	if key == nil {
		return false
	}
	return key.hasRows() || !key.Contains(append(ValueKinds(Random), ValueSeq, ValueSampled)...)
}

// hasRows reports whether the tree has a list of values whose order the user chose.
func (v *Value) hasRows() (found bool) {
	v.Walk(func(v *Value) { found = found || (v.Rows() > 1 && !v.Samples && !v.ChoosesRows()) })
	return found
}

// GuaranteedInvariants returns the invariants that the settings of every produce flow guarantee.
func (s *Scenario) GuaranteedInvariants() (list []Invariant) {
	if len(s.Produce) == 0 { // records from other producers cannot be verified
		return nil
	}
	every := func(ok func(p Produce) bool) bool {
		return !slices.ContainsFunc(s.Produce, func(p Produce) bool { return !ok(p) })
	}
	if every(func(p Produce) bool { return p.Acks == "all" }) {
		list = append(list, NoLoss)
	}
	if every(func(p Produce) bool { return p.Idempotent }) {
		list = append(list, NoDuplicates, InOrder)
	}
	if len(s.Processes()) > 0 {
		list = append(list, ExactlyOnce)
	}
	if len(s.ShareConsumers()) > 0 {
		list = append(list, AllFinished, NoRedeliveryAfterAck)
	}
	if s.OrdersByKey() {
		list = append(list, InKeyOrder)
	}
	if s.ReadsTransactions() {
		list = append(list, ReadCommitted)
	}
	return append(list, NoCorruption)
}
