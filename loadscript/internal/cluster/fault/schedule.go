package fault

import (
	"fmt"
	"math/rand/v2"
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
			if f.Scope() == plan.OnChoices {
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

// Name returns a short name of a fault in the script's terms: "kill leader(payments/0)".
func Name(f *plan.Fault) string {
	if f.Scope() == plan.OnGroup || f.Scope() == plan.OnApplication {
		return strings.TrimSpace(f.Kind + " " + f.Group)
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
