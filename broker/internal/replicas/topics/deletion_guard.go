package topics

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

// DeleteEnable is the broker setting that, when false, stops clients from deleting topics.
const DeleteEnable = "delete.topic.enable"

// checkDeletionGuard returns why the cluster could not honour a change of dynamic broker settings, or "". It ignores a
// value that does not change, so that an older broker does not lock the other settings.
func checkDeletionGuard(i *meta.Image, before, after map[string]string) (fault string) {
	value := after[DeleteEnable]
	guards := strings.EqualFold(strings.TrimSpace(value), "false") // every release honours true
	if old := i.Lacking(meta.DeletionGuard); guards && value != before[DeleteEnable] && len(old) > 0 {
		return fmt.Sprintf("brokers %v would ignore %s; upgrade them first", old, DeleteEnable)
	}
	return ""
}
