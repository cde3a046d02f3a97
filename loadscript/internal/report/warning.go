package report

import (
	"slices"
	"strings"

	preflight "github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Warning is a finding that the verdict states although it does not affect the exit code.
type Warning struct {
	Kind WarningKind `json:"kind"`
	// Check names the invariant, threshold or other check that the warning is about.
	Check string `json:"check"`
	Text  string `json:"text"`
}

// WarningKind classifies a Warning for programs.
type WarningKind string

// The kinds of warning.
const (
	AllowedViolation WarningKind = "allowed_violation"
	NotSustained     WarningKind = "not_sustained"
	NotChecked       WarningKind = "not_checked"
	Slow             WarningKind = "slow"
	Imprecise        WarningKind = "imprecise"
	Malformed        WarningKind = "malformed"
)

// Warns reports whether the scenario has a warning of the given kind.
func (s *Scenario) Warns(kind WarningKind) bool {
	return slices.ContainsFunc(s.Warnings, func(w Warning) bool { return w.Kind == kind })
}

// WarnOfBusyMachine adds the contention that the preflight checks found to the bottlenecks and the warnings of a slow run.
func (r *Results) WarnOfBusyMachine() {
	signs := preflight.Contention(r.Preflight)
	if len(signs) == 0 {
		return
	}
	busy := "machine was busy before the run (" + strings.Join(signs, ", ") + ")"
	for i := range r.Scenarios {
		if s := &r.Scenarios[i]; s.Bottleneck != nil && s.Bottleneck.Waits != (Waits{}) {
			b := *s.Bottleneck // A checkpoint shares the original.
			b.Text += " This " + busy + "."
			s.Bottleneck = &b
		}
	}
	if slices.ContainsFunc(r.Scenarios, func(s Scenario) bool { return s.Warns(Slow) }) {
		r.Verdict.Warnings = append(r.Verdict.Warnings, "this "+busy+": to measure speed, repeat the run on an idle one")
	}
}

// Violation returns the word for the records that violate the invariant, as in "3 lost". It returns "" for all but the
// four invariants that apply to every record.
func (v *Invariant) Violation() string {
	return violationWords[plan.Invariant(v.Name)]
}

var violationWords = map[plan.Invariant]string{
	plan.NoLoss: "lost", plan.NoDuplicates: "duplicated", plan.InOrder: "reordered", plan.NoCorruption: "corrupted",
}

// Unchecked reports whether an invariant's count of 0 proves nothing. It does not rely on Invariant.Unchecked, which the
// results of earlier releases lack.
func (s *Scenario) Unchecked(v *Invariant) bool {
	unacknowledged := v.Name == string(plan.NoLoss) && s.Unaccounted() > 0
	return v.Count == 0 && (!v.Pass || (!v.Judged && (len(s.Config.Verify) == 0 || unacknowledged)))
}

// Unaccounted returns how many of the records sent with acks=0 were not found in the log. Without their offsets, the run
// cannot tell a loss from retention or compaction.
func (s *Scenario) Unaccounted() int64 {
	n := s.Totals.Unconfirmed
	for i := range s.Ledger {
		n -= s.Ledger[i].UnknownSeen
	}
	return max(n, 0)
}
