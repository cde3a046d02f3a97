// Package cpufreq reads, sets and restores the kernel's CPU frequency governors.
//
// Deprecated: use the governor command. This package keeps the released API working.
package cpufreq

import "github.com/streambus/streambus/bench/support/cpufreq"

// DefaultSaved is the default file in which Tree.Set saves the previous governors.
const DefaultSaved = cpufreq.DefaultSaved

// Errors of Tree.Set and Tree.Restore.
var (
	ErrNone         = cpufreq.ErrNone
	ErrNothingSaved = cpufreq.ErrNothingSaved
)

type (
	// Tree is a sysfs root and a state file. Its methods are Read, Set and Restore.
	Tree = cpufreq.Tree
	// Policy is a set of CPUs that share a clock.
	Policy = cpufreq.Policy
	// State is the result of Tree.Read.
	State = cpufreq.State
)

// Explain adds advice to an error of Tree.Set or Tree.Restore. command is the command line that failed.
func Explain(err error, command string) error { return cpufreq.Explain(err, command) }
