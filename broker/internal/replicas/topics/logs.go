package topics

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine"
)

func logName(topic string, partition int) string { return fmt.Sprintf("%s-%d", topic, partition) }

// parseLogName reverses logName.
func parseLogName(name string) (topic string, partition int, ok bool) {
	dash := strings.LastIndexByte(name, '-')
	partition, err := strconv.Atoi(name[dash+1:])
	topic = name[:max(dash, 0)]
	return topic, partition, err == nil && logName(topic, partition) == name
}

// reportOrphans warns about logs that belong to no topic (T2).
func reportOrphans(e *engine.Engine, i *meta.Image, log *slog.Logger) {
	known := map[string]bool{logName(MetadataTopic, 0): true}
	for t := range i.Topics.Values() {
		for n := range t.Partitions {
			known[logName(t.Name, n)] = true
		}
	}
	for _, name := range e.Names() {
		if !known[name] {
			log.Warn("orphan log belongs to no topic; leaving it in the data directory", "log", name)
		}
	}
}

// checkLogsFree checks that no stale log or foreign directory has the name of a partition in [lo, hi) (T3). Errors:
// ErrDirConflict.
func checkLogsFree(e *engine.Engine, topic string, lo, hi int) error {
	for i := lo; i < hi; i++ {
		if err := e.CheckNameAvailable(logName(topic, i)); err != nil {
			return fmt.Errorf("%w: %w", ErrDirConflict, err)
		}
	}
	return nil
}

// matching reduces names to the logs of the partitions for which match returns true.
func matching(names []string, match func(topic string, partition int) bool) []string {
	return slices.DeleteFunc(names, func(name string) bool {
		topic, n, ok := parseLogName(name)
		return !ok || !match(topic, n)
	})
}

// UnflushedAtCrash returns the topics that had relaxed durability when the broker crashed. Their settings may differ now.
func UnflushedAtCrash(e *engine.Engine) map[string]bool {
	found := map[string]bool{}
	for _, name := range e.UnflushedAtCrash() {
		if topic, _, ok := parseLogName(name); ok {
			found[topic] = true
		}
	}
	return found
}
