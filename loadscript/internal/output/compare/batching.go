package compare

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// batchFactor is the ratio of mean batch sizes above which two loads count as different.
const batchFactor = 1.5

// batchingDifferences describes the scenarios whose producers batched differently, by their settings or by the result. A
// broker's cost follows the number of batches, so that alone can explain a difference in any metric.
func batchingDifferences(a, b *Group) (list []string) {
	for _, name := range scenarios(a, b) {
		settingsA, sizeA := batching(a, name)
		settingsB, sizeB := batching(b, name)
		var parts []string
		if settingsA != settingsB && settingsA != "" && settingsB != "" {
			parts = append(parts, settingsA+" → "+settingsB)
		}
		if smaller := min(sizeA, sizeB); smaller > 0 && max(sizeA, sizeB) > batchFactor*smaller {
			parts = append(parts, "mean batch "+plan.FormatSize(sizeA)+" → "+plan.FormatSize(sizeB))
		}
		if len(parts) > 0 {
			list = append(list, name+" was batched differently: "+strings.Join(parts, "; "))
		}
	}
	return list
}

// batching returns a scenario's distinct batch settings in a group's runs, and its mean batch size, or 0 if it has none.
func batching(g *Group, name string) (settings string, size float64) {
	var list []string
	var bytes, batches int64
	for _, r := range g.Runs {
		for i := range r.Scenarios {
			s := &r.Scenarios[i]
			if s.Name != name {
				continue
			}
			bytes, batches = bytes+s.Wire.UncompressedBytes, batches+s.Wire.Batches
			for _, f := range s.Config.Produce {
				text := fmt.Sprintf("linger %s, batch %s", plan.FormatDuration(f.Linger), plan.FormatSize(float64(f.BatchBytes)))
				if f.Keyless() {
					// The releases that recorded no partitioner always rotated.
					text += ", partitioner " + cmp.Or(f.Partitioner, plan.Rotate)
				}
				list = append(list, text)
			}
		}
	}
	slices.Sort(list)
	return strings.Join(slices.Compact(list), " and "), float64(bytes / max(batches, 1))
}
