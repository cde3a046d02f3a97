package workload

import (
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// ConsumerName returns the name of a consume flow in the ledger and in reports.
func ConsumerName(f *plan.Consume) string {
	if f.Share != nil {
		return "share group " + f.Group
	}
	if f.Group != "" {
		return "group " + f.Group
	}
	return "direct reader"
}
