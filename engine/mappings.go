package engine

import "github.com/streambus/streambus/engine/disk"

// watchMappings logs when the process has used up its budget of mappings, and when a tenth of it is free again.
func (x *housekeeper) watchMappings() {
	switch used, budget := disk.MapBudget(); {
	case !x.outOfMappings && used >= budget:
		x.outOfMappings = true
		x.e.o.Logger.Warn("the budget of memory mappings is used up, so further segments keep their indexes on the heap; "+
			"raise vm.max_map_count, or use larger segments", "mappings", used, "budget", budget)
	case x.outOfMappings && used < budget-budget/10:
		x.outOfMappings = false
		x.e.o.Logger.Info("memory mappings are available again", "mappings", used, "budget", budget)
	}
}
