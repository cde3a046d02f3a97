package topics

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// This file has the package's branches for brokers of older releases.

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

// checkDeletionGuard returns why the cluster could not honour a change of dynamic broker settings, or "". It ignores a
// value that does not change, so that an older broker does not lock the other settings.
func checkDeletionGuard(i *meta.Image, before, after map[string]string) (fault string) {
	value := after[DeleteEnable]
	// Only false needs the check, because every release honours true.
	guards := strings.EqualFold(strings.TrimSpace(value), "false")
	if old := i.Lacking(meta.DeletionGuard); guards && value != before[DeleteEnable] && len(old) > 0 {
		return fmt.Sprintf("brokers %v would ignore %s; upgrade them first", old, DeleteEnable)
	}
	return ""
}

// hasTopicDefaults reports whether every broker accepts topic defaults. Any of them may become the controller.
func hasTopicDefaults(i *meta.Image) bool { return len(i.Lacking(meta.TopicDefaults)) == 0 }

// lackingTopicDefaults says why hasTopicDefaults is false.
func lackingTopicDefaults(i *meta.Image) (fault string) {
	return fmt.Sprintf("brokers %v run a release without topic defaults (%sNAME) and %s; upgrade or unregister them first",
		i.Lacking(meta.TopicDefaults), meta.DefaultPrefix, takeoversKey)
}

// checkShareDelivery returns why the cluster could not honour a change of how a share group's records are delivered, or "".
func checkShareDelivery(i *meta.Image, before, after config.Share) (fault string) {
	if old := i.Lacking(meta.ShareDelivery); len(old) > 0 && ((after.Ordered && !before.Ordered) || (after.MaxRecords > 0 && before.MaxRecords == 0)) {
		return fmt.Sprintf("brokers %v would ignore share.delivery.order and share.fetch.max.records; upgrade them first", old)
	}
	return ""
}

// checkRegistry returns why no topic may use the schema registry yet, or "".
func checkRegistry(i *meta.Image) (fault string) {
	if old := i.Lacking(meta.SchemaRegistry); len(old) > 0 {
		return fmt.Sprintf("brokers %v run a release without the schema registry; upgrade or unregister them first", old)
	}
	return ""
}

// sendsErased reports whether a leader tells its followers what compaction has removed. That has no capability of its
// own, but came in the same release as replica verification.
func sendsErased(leader *meta.Broker) bool { return leader.Has(meta.ReplicaVerification) }
