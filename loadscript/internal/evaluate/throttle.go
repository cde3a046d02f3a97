package evaluate

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// throttleNotes says whether brokers throttled the producers or the consumers. Without it, a quota looks like a slow
// broker.
func throttleNotes(rows []report.Second) (notes []string) {
	for _, side := range []struct {
		clients, quota string
		of             func(*report.Second) int64
	}{
		{"producers", "producer_byte_rate", func(r *report.Second) int64 { return r.ProduceThrottleNs }},
		{"consumers", "consumer_byte_rate", func(r *report.Second) int64 { return r.ConsumeThrottleNs }},
	} {
		var longest int64
		var during time.Duration
		for i := range rows {
			if ns := side.of(&rows[i]); ns > 0 {
				longest, during = max(longest, ns), during+time.Duration(rows[i].WidthNs)
			}
		}
		if longest > 0 {
			notes = append(notes, fmt.Sprintf(
				"the cluster throttled the %s during %s of the load and the drain, for up to %s at a time: rates and latencies reflect a quota (%s or request_percentage), not the cluster's capacity",
				side.clients, plan.FormatDuration(max(during.Round(time.Second), time.Second)), report.FormatLatency(longest), side.quota))
		}
	}
	return notes
}
