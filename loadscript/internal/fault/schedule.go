package fault

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Injection is one occurrence of a fault.
type Injection struct {
	At    time.Duration // on the load clock
	Until time.Duration // when it is healed
	Fault *plan.Fault   // for a "random" fault, the choice that was drawn
	After int32         // the broker that target.rolling() selected last for this fault; -1 if none
	Seed  uint64        // for random targets
}

// maxInjections limits the injections of one fault.
const maxInjections = 100_000

// Schedule expands each fault, in script order, into its injections for a run of length end (F1).
func Schedule(faults []plan.Fault, seed uint64, end time.Duration) [][]Injection {
	var all [][]Injection
	for i := range faults {
		f := &faults[i]
		rng := rand.New(rand.NewPCG(f.Seed, 0xfa17))
		var injections []Injection
		for n, at := range f.Occurrences(end, maxInjections) {
			b := Injection{At: at, Fault: f, After: -1, Seed: seed + uint64(i)<<32 + uint64(n)}
			if f.Kind == "random" {
				b.Fault = &f.Choices[rng.IntN(len(f.Choices))]
			}
			b.Until = min(b.Fault.End(at, end), end)
			if f.Every > 0 {
				b.Until = min(b.Until, at+f.Every) // F5
			}
			injections = append(injections, b)
		}
		all = append(all, injections)
	}
	return all
}

// NeedsLinks reports whether any fault is a network fault. Clients then use proxies from the start, so that the
// proxies' overhead is the same during and outside faults.
func NeedsLinks(faults []plan.Fault) bool {
	return slices.ContainsFunc(faults, func(f plan.Fault) bool {
		switch f.Kind {
		case "partition", "latency", "packet_loss", "bandwidth":
			return true
		}
		return NeedsLinks(f.Choices)
	})
}

// NeedsFailpoints reports whether any fault affects disks or clocks, which requires brokers started with failpoints.
func NeedsFailpoints(faults []plan.Fault) bool {
	return slices.ContainsFunc(faults, func(f plan.Fault) bool {
		return f.Kind == "slow_disk" || f.Kind == "disk_full" || f.Kind == "clock_skew" || NeedsFailpoints(f.Choices)
	})
}

// DamagesData reports whether any fault changes what brokers have stored. What consumers received earlier then says
// nothing about what the cluster still has.
func DamagesData(faults []plan.Fault) bool {
	return slices.ContainsFunc(faults, func(f plan.Fault) bool {
		return f.Kind == "corrupt_disk" || f.Kind == "rollback_disk" || DamagesData(f.Choices)
	})
}

// Name returns a short name of a fault in the script's terms: "kill leader(payments/0)".
func Name(f *plan.Fault) string {
	if f.Kind == "rebalance" {
		return "rebalance " + f.Group
	}
	name := f.Kind + " " + targetNames(f.Targets)
	if len(f.To) > 0 {
		name += " to " + targetNames(f.To)
	}
	return name
}

func targetNames(targets []plan.Target) string {
	words := make([]string, len(targets))
	for i, t := range targets {
		words[i] = targetName(t)
	}
	return strings.Join(words, ", ")
}

func targetName(t plan.Target) string {
	switch t.Kind {
	case "leader", "follower":
		return fmt.Sprintf("%s(%s/%d)", t.Kind, t.Topic, t.Partition)
	case "coordinator":
		return fmt.Sprintf("coordinator(%s)", t.Group)
	case "broker":
		return fmt.Sprintf("broker(%d)", t.ID)
	case "client":
		return fmt.Sprintf("client(%s)", t.Flow)
	}
	return t.Kind + "()"
}

// parameters describes a fault's parameters.
func parameters(f *plan.Fault) string {
	switch f.Kind {
	case "latency":
		s := plan.FormatDuration(f.Delay)
		if f.Jitter > 0 {
			s += " ± " + plan.FormatDuration(f.Jitter)
		}
		return s + " in each direction"
	case "packet_loss":
		return fmt.Sprintf("%v %% of the segments", f.Loss*100)
	case "bandwidth":
		return plan.FormatSize(f.Bandwidth) + "/s in each direction"
	case "partition":
		if f.Symmetric {
			return "both directions"
		}
		return "outbound traffic is blocked"
	case "slow_disk":
		return "each write and flush takes " + plan.FormatDuration(f.Delay) + " longer"
	case "disk_full":
		return "no free space"
	case "corrupt_disk":
		if f.Metadata {
			return "its partitions and its metadata log"
		}
		return "its partitions"
	case "rollback_disk":
		return "it loses " + plan.FormatDuration(f.Duration) + " of writes"
	case "clock_skew":
		if f.Skew < 0 {
			return "its clock is " + plan.FormatDuration(-f.Skew) + " behind"
		}
		return "its clock is " + plan.FormatDuration(f.Skew) + " ahead"
	case "rebalance":
		var s []string
		if f.Leave > 0 {
			s = append(s, fmt.Sprintf("%d leave", f.Leave))
		}
		if f.Join > 0 {
			s = append(s, fmt.Sprintf("%d join", f.Join))
		}
		return strings.Join(s, ", ")
	}
	return ""
}
