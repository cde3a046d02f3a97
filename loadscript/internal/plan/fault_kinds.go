package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
)

// The values of Fault.Kind.
const (
	FaultKill         = "kill"
	FaultPause        = "pause"
	FaultRestart      = "restart"
	FaultPartition    = "partition"
	FaultLatency      = "latency"
	FaultPacketLoss   = "packet_loss"
	FaultBandwidth    = "bandwidth"
	FaultSlowDisk     = "slow_disk"
	FaultDiskFull     = "disk_full"
	FaultClockSkew    = "clock_skew"
	FaultCorruptDisk  = "corrupt_disk"
	FaultRollbackDisk = "rollback_disk"
	FaultRebalance    = "rebalance"
	FaultRandom       = "random"

	FaultRestartApplication = "restart_application"
)

// Scope is what a kind of fault acts on, and so what a run must control to apply it.
type Scope int

// The scopes.
const (
	OnProcess     Scope = iota + 1 // a broker's process
	OnLink                         // the proxied connections of a broker or a client
	OnFailpoint                    // a broker's disk or clock, through StreamBus's failpoints
	OnData                         // the files in a StreamBus data directory
	OnGroup                        // the members of one of the script's groups
	OnChoices                      // nothing itself: each occurrence is one of Fault.Choices
	OnApplication                  // the user's application, through a hook
)

// faultKind defines a kind of fault. Package script has its arguments, and package fault its mechanism.
type faultKind struct {
	scope   Scope
	exits   bool   // the broker's process exits
	instant bool   // it has no duration
	needs   string // why only a StreamBus broker that the run starts supports it

	// The functions are optional.
	check  func(f *Fault) (arg, message, example string) // message is "" if the parameters are valid
	params func(f *Fault) []string                       // for `loadscript plan`
	detail func(f *Fault) string                         // for the fault's event
	delay  func(f *Fault) time.Duration                  // the longest one-way delay that it adds to a request
}

// Limits of StreamBus's failpoints.
const (
	MaxDiskDelay = time.Hour                 // per write
	maxSkew      = 10 * 365 * 24 * time.Hour // in either direction
)

var faultKinds = map[string]faultKind{
	FaultKill:    {scope: OnProcess, exits: true, instant: true},
	FaultRestart: {scope: OnProcess, exits: true, instant: true},
	FaultPause:   {scope: OnProcess},
	FaultPartition: {
		scope:  OnLink,
		params: func(f *Fault) []string { return wordIf(!f.Symmetric, "one way") },
		detail: func(f *Fault) string {
			if f.Symmetric {
				return "both directions"
			}
			return "outbound traffic is blocked"
		},
	},
	FaultLatency: {
		scope: OnLink,
		check: func(f *Fault) (arg, message, example string) {
			if f.Delay == 0 || f.Jitter > f.Delay {
				message = fmt.Sprintf("delay %s with jitter %s: the delay must be above 0s, and the jitter must not exceed it",
					FormatDuration(f.Delay), FormatDuration(f.Jitter))
			}
			return "jitter", message, `delay = "80ms", jitter = "20ms"`
		},
		params: func(f *Fault) []string {
			return append([]string{FormatDuration(f.Delay)}, wordIf(f.Jitter > 0, "+- "+FormatDuration(f.Jitter))...)
		},
		detail: func(f *Fault) string {
			if f.Jitter > 0 {
				return FormatDuration(f.Delay) + " ± " + FormatDuration(f.Jitter) + " in each direction"
			}
			return FormatDuration(f.Delay) + " in each direction"
		},
		delay: func(f *Fault) time.Duration { return f.Delay + f.Jitter },
	},
	FaultPacketLoss: {
		scope: OnLink,
		check: func(f *Fault) (arg, message, example string) {
			if !(f.Loss > 0 && f.Loss < 1) {
				message = fmt.Sprintf("loss %s: must be above 0%% and below 100%% (use fault.partition to drop all traffic)", FormatPercent(f.Loss))
			}
			return "loss", message, `loss = "1%"`
		},
		params: func(f *Fault) []string { return []string{FormatPercent(f.Loss)} },
		detail: func(f *Fault) string { return fmt.Sprintf("%v %% of the segments", f.Loss*100) },
	},
	FaultBandwidth: {
		scope: OnLink,
		check: func(f *Fault) (arg, message, example string) {
			if !(f.Bandwidth >= 1) {
				message = "the limit must be at least 1B/s (use fault.partition to drop all traffic)"
			}
			return "limit", message, `limit = "1MiB/s"`
		},
		params: func(f *Fault) []string { return []string{FormatSize(f.Bandwidth) + "/s"} },
		detail: func(f *Fault) string { return FormatSize(f.Bandwidth) + "/s in each direction" },
	},
	FaultSlowDisk: {
		scope: OnFailpoint,
		needs: "failpoints inject the delay; other brokers need a delaying block device under the data directory, which requires root",
		check: checkSlowDisk,
		params: func(f *Fault) []string {
			if f.Pause > 0 {
				return []string{"pauses of " + FormatDuration(f.Pause) + " in every " + FormatDuration(f.Period)}
			}
			return []string{FormatDuration(f.Delay)}
		},
		detail: func(f *Fault) string {
			if f.Pause > 0 {
				return "each disk pauses for " + FormatDuration(f.Pause) + " in every " + FormatDuration(f.Period)
			}
			return "each write and flush takes " + FormatDuration(f.Delay) + " longer"
		},
		// A response may wait for five writes and flushes: the previous group commit, its mark, and its own.
		delay: func(f *Fault) time.Duration { return (5*f.Delay + f.Pause) / 4 },
	},
	FaultDiskFull: {
		scope:  OnFailpoint,
		needs:  "failpoints inject the disk-full error; other brokers need a small dedicated file system for the data directory, which requires root",
		detail: func(*Fault) string { return "no free space" },
	},
	FaultClockSkew: {
		scope: OnFailpoint,
		needs: "failpoints shift its clock; changing the system clock requires root and affects every process",
		check: func(f *Fault) (arg, message, example string) {
			if f.Skew == 0 || f.Skew.Abs() > maxSkew {
				message = fmt.Sprintf("skew %s: must not be 0s, and at most %s ahead or behind", FormatDuration(f.Skew), FormatDuration(maxSkew))
			}
			return "skew", message, `skew = "-5s"`
		},
		params: func(f *Fault) []string { return []string{FormatDuration(f.Skew)} },
		detail: func(f *Fault) string {
			if f.Skew < 0 {
				return "its clock is " + FormatDuration(-f.Skew) + " behind"
			}
			return "its clock is " + FormatDuration(f.Skew) + " ahead"
		},
	},
	FaultCorruptDisk: {
		scope: OnData, exits: true, instant: true,
		needs:  "it stops the broker and changes its files",
		params: func(f *Fault) []string { return wordIf(f.Metadata, "with metadata") },
		detail: func(f *Fault) string {
			if f.Metadata {
				return "its partitions and its metadata log"
			}
			return "its partitions"
		},
	},
	FaultRollbackDisk: {
		scope:  OnData,
		needs:  "it replaces the broker's data directory",
		detail: func(f *Fault) string { return "it loses " + FormatDuration(f.Duration) + " of writes" },
	},
	FaultRebalance: {
		scope: OnGroup, instant: true,
		params: func(f *Fault) []string {
			return slices.Concat([]string{"group " + f.Group},
				wordIf(f.Join > 0, text.Plural(f.Join, "member")+" join"), wordIf(f.Leave > 0, text.Plural(f.Leave, "member")+" leave"))
		},
		detail: func(f *Fault) string {
			return strings.Join(slices.Concat(wordIf(f.Leave > 0, fmt.Sprint(f.Leave, " leave")), wordIf(f.Join > 0, fmt.Sprint(f.Join, " join"))), ", ")
		},
	},
	FaultRestartApplication: {
		scope: OnApplication, instant: true,
		params: func(f *Fault) []string { return wordIf(f.Group != "", "group "+f.Group) },
	},
	FaultRandom: {scope: OnChoices, instant: true},
}

func checkSlowDisk(f *Fault) (arg, message, example string) {
	const pauses = `pause = "100ms", period = "6s"`
	switch paused := f.Pause != 0 || f.Period != 0; {
	case !paused && (f.Delay == 0 || f.Delay > MaxDiskDelay):
		message = fmt.Sprintf("needs a delay above 0s and at most %s, or pause and period", FormatDuration(MaxDiskDelay))
		return "delay", message, `delay = "200ms"`
	case paused && f.Delay != 0:
		return "delay", "takes either delay or pause: use two faults to combine them", pauses
	case paused && (f.Pause <= 0 || f.Pause > MaxDiskDelay):
		return "pause", "needs a pause above 0s and at most " + FormatDuration(MaxDiskDelay), pauses
	case paused && f.Period <= f.Pause:
		return "period", "needs a period that is longer than the pause of " + FormatDuration(f.Pause), pauses
	}
	return "", "", ""
}

func wordIf(condition bool, word string) []string {
	if condition {
		return []string{word}
	}
	return nil
}

// FaultKinds returns the kinds of fault that have one of the scopes.
func FaultKinds(scopes ...Scope) (kinds []string) {
	for name, kind := range faultKinds {
		if slices.Contains(scopes, kind.scope) {
			kinds = append(kinds, name)
		}
	}
	slices.Sort(kinds)
	return kinds
}

// AnyFault reports whether a fault, or a choice of a random one, matches.
func AnyFault(faults []Fault, match func(*Fault) bool) bool {
	return slices.ContainsFunc(faults, func(f Fault) bool {
		if f.Scope() == OnChoices {
			return AnyFault(f.Choices, match)
		}
		return match(&f)
	})
}

// Injects reports whether any of the scenario's faults has the scope.
func (s *Scenario) Injects(scope Scope) bool {
	return AnyFault(s.Faults, func(f *Fault) bool { return f.Scope() == scope })
}

// Scope returns what the fault acts on, or 0 if its kind is unknown.
func (f *Fault) Scope() Scope { return faultKinds[f.Kind].scope }

// Exits reports whether the fault makes a broker's process exit.
func (f *Fault) Exits() bool { return faultKinds[f.Kind].exits }

// lastsToTheEnd reports whether the fault is healed only when the load has ended.
func (f *Fault) lastsToTheEnd() bool { return f.Kind == FaultKill && f.RestartAfter == 0 }

// End returns when the occurrence that started at begin is over, in a load that lasts until end.
func (f Fault) End(begin, end time.Duration) time.Duration {
	if f.lastsToTheEnd() {
		return max(end, begin)
	}
	longest := begin + f.Duration + f.RestartAfter + f.RejoinAfter // each kind has at most one of them
	for _, o := range f.Choices {
		longest = max(longest, o.End(begin, end))
	}
	return longest
}

// Detail describes the fault's parameters for its event.
func (f *Fault) Detail() string {
	if detail := faultKinds[f.Kind].detail; detail != nil {
		return detail(f)
	}
	return ""
}

// MaxAddedDelay returns the longest one-way delay that any of the faults adds to a request.
func MaxAddedDelay(faults []Fault) (d time.Duration) {
	for _, f := range faults {
		d = max(d, MaxAddedDelay(f.Choices))
		if delay := faultKinds[f.Kind].delay; delay != nil {
			d = max(d, delay(&f))
		}
	}
	return d
}
