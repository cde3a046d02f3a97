package topics

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// checkDemotion returns why the cluster could not honour a change of a broker's dynamic settings, or "". Leaders and
// controllers of older releases ignore a demotion.
func checkDemotion(i *meta.Image, before, after map[string]string) (fault string) {
	value := after[meta.DemotionSetting]
	if value == before[meta.DemotionSetting] || value == "" || value == string(meta.NotDemoted) {
		return ""
	}
	if old := i.Lacking(meta.AutopilotVersion); len(old) > 0 {
		return fmt.Sprintf("brokers %v would ignore %s; upgrade them first", old, meta.DemotionSetting)
	}
	return ""
}
