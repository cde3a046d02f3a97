package plan

import "time"

// A scenario's stages give the combined rate of all its produce flows. A flow with its own rate takes that constant
// amount out of the total, and the other flows share the rest evenly:
//
//	rate     ______ 10k/s + 50/s
//	        /      \            orders    10k/s in the middle stage
//	  _____/        \_____
//	  _____________________     payments  50/s

// OwnRate returns the combined rate of the flows that set their own, in records per second.
func (s *Scenario) OwnRate() float64 {
	sum := 0.0
	for _, p := range s.Produce {
		sum += p.Rate
	}
	return sum
}

// Sharing is the number of flows that share the rest of the stages' rate.
func (s *Scenario) Sharing() int {
	n := 0
	for _, p := range s.Produce {
		if p.Rate == 0 {
			n++
		}
	}
	return n
}

// FlowStages returns the stages of produce flow i. Flows that share the rate all get the combined stages, and each
// sends every Sharing()th record.
func (s *Scenario) FlowStages(i int, stages []Stage) []Stage {
	own := s.OwnRate()
	if own == 0 {
		return stages
	}
	if rate := s.Produce[i].Rate; rate > 0 {
		var length time.Duration
		for _, st := range stages {
			length += st.Duration
		}
		return []Stage{{Kind: "hold", Duration: length, From: rate, To: rate}}
	}
	rest := make([]Stage, len(stages))
	for j, st := range stages {
		st.From, st.To = max(st.From-own, 0), max(st.To-own, 0)
		rest[j] = st
	}
	return rest
}

// FlowRecords is the (real) number of records of produce flow i that are due in [0, t).
func (s *Scenario) FlowRecords(i int, t time.Duration) float64 {
	n := CumulativeRecords(s.FlowStages(i, s.Stages), t)
	if s.Produce[i].Rate == 0 {
		n /= float64(s.Sharing())
	}
	return n
}

// ShareOf returns the fraction of all records that produce flow i offers.
func (s *Scenario) ShareOf(i int) float64 {
	if all := CumulativeRecords(s.Stages, s.Duration()); all > 0 && s.OwnRate() > 0 {
		return s.FlowRecords(i, s.Duration()) / all
	}
	return 1 / float64(len(s.Produce))
}
