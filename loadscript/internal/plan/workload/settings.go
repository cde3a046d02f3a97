package workload

import (
	"strconv"
	"strings"
	"time"
)

// Settings is a topic's configuration on the cluster. It is nil if the cluster does not report it.
type Settings map[string]string

// Compacts reports whether the topic is compacted.
func (l Settings) Compacts() bool { return strings.Contains(l["cleanup.policy"], "compact") }

// MessageLimit returns max.message.bytes, or 0 if it is unknown.
func (l Settings) MessageLimit() int {
	limit, _ := strconv.Atoi(l["max.message.bytes"])
	return limit
}

// Retention lists the settings that limit retention, such as "retention.ms=15000". It is empty if none does.
func (l Settings) Retention() string {
	var limits []string
	for _, name := range []string{"retention.ms", "retention.bytes"} {
		if n, err := strconv.ParseInt(l[name], 10, 64); err == nil && n >= 0 {
			limits = append(limits, name+"="+l[name])
		}
	}
	return strings.Join(limits, " and ")
}

// Expires reports whether retention may have deleted records that are no older than age.
func (l Settings) Expires(age time.Duration) bool {
	if policy, known := l["cleanup.policy"]; known && !strings.Contains(policy, "delete") {
		return false
	}
	if bytes, err := strconv.ParseInt(l["retention.bytes"], 10, 64); err == nil && bytes >= 0 {
		return true
	}
	ms, err := strconv.ParseInt(l["retention.ms"], 10, 64)
	return err == nil && ms >= 0 && time.Duration(ms) <= age/time.Millisecond
}
