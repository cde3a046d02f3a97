package workload

import (
	"fmt"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Plural formats a count with its noun: "1 partition", "3 partitions".
func Plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// ConsumerName returns the name of a consume flow in the ledger and in reports.
func ConsumerName(f *plan.Consume) string {
	if f.Group != "" {
		return "group " + f.Group
	}
	return "direct reader"
}
