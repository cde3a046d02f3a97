package plan

import (
	"cmp"
	"slices"
)

// Each run draws a run seed for the records of the scenarios that have no given seed, so that an application which
// remembers IDs gets new ones. Arrivals and faults keep the default seed, so that runs stay comparable.
//
// Run seeds have a range of their own, which lets --seed repeat such a run exactly. It lies below 2^53, so scripts and
// JSON parsers can hold them.
const (
	firstRunSeed = 9_000_000_000_000_000
	runSeeds     = 1_000_000_000_000
)

// NewRunSeed maps a random number to a run seed.
func NewRunSeed(random uint64) uint64 { return firstRunSeed + random%runSeeds }

// IsRunSeed reports whether NewRunSeed can return seed.
func IsRunSeed(seed uint64) bool { return seed >= firstRunSeed && seed < firstRunSeed+runSeeds }

// SetSeed applies --seed. A run seed applies as it did in its run, and any other overrides every scenario's seed.
func (p *Plan) SetSeed(seed uint64) {
	for i := range p.Scenarios {
		s := &p.Scenarios[i]
		if !IsRunSeed(seed) {
			s.Seed = seed
		} else if !s.SeedGiven {
			s.RunSeed = seed
		}
		s.SeedGiven = true
	}
}

// WithRunSeed returns a copy of the plan for one run.
func (p *Plan) WithRunSeed(seed uint64) *Plan {
	run := *p
	run.Scenarios = slices.Clone(p.Scenarios)
	for i := range run.Scenarios {
		if s := &run.Scenarios[i]; !s.SeedGiven {
			s.RunSeed = seed
		}
	}
	return &run
}

// RepeatingSeed returns the --seed that repeats the scenario.
func (s *Scenario) RepeatingSeed() uint64 { return cmp.Or(s.RunSeed, s.Seed) }

// RecordSeed returns the seed of the scenario's keys, values, headers and timestamps. Scenarios with one seed get
// different random IDs, unless they also have one Stream.
func (s *Scenario) RecordSeed() uint64 {
	return s.RepeatingSeed() + uint64(s.Stream)*0xd1342543de82ef95
}

// RepeatedIDs returns why each run of a flow may send the same IDs, with the remedy, or "" if it does not. A gen.uuid()
// elsewhere in the record does not help, because only the user knows by which part the application deduplicates.
func (s *Scenario) RepeatedIDs(p *Produce) string {
	switch {
	case s.AllowRepeatedIDs:
		return ""
	case p.Replay != nil:
		return `a replay repeats its capture: replace the IDs, as in fields = {"id": gen.uuid()}`
	case p.Key.counts() || p.has(func(v *Value) bool { return v.Kind == ValueSeq || (v.Key != nil && v.Key.counts()) }):
		return "sequences start at the same number: use gen.uuid() for IDs"
	case p.has(func(v *Value) bool { return v.Rows() > 0 }):
		return "the records come from a file or a pool: use gen.uuid() for IDs, outside any pool"
	case s.SeedGiven:
		return "the seed is given: omit it for new IDs"
	}
	return ""
}

// counts reports whether the keys are consecutive numbers.
func (k *Key) counts() bool { return k.Kind == "sequential" || k.Kind == "round_robin" }

// TestsApplication reports whether the scenario observes or restarts an application of the user.
func (s *Scenario) TestsApplication() bool {
	return len(s.Watch) > 0 || s.Replies != nil || s.Injects(OnApplication)
}
