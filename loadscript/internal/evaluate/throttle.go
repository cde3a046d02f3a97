package evaluate

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// quota describes the throttling of the producers or of the consumers.
type quota struct {
	side             side
	clients, setting string
	throttleNs       func(*report.Second) int64
}

var quotas = []quota{
	{producerSide, "producers", "producer_byte_rate", func(r *report.Second) int64 { return r.ProduceThrottleNs }},
	{consumerSide, "consumers", "consumer_byte_rate", func(r *report.Second) int64 { return r.ConsumeThrottleNs }},
}

// throttled returns the longest throttle time and, if there was one, the whole seconds in which the clients were throttled.
func (q quota) throttled(rows []report.Second) (during, longest time.Duration) {
	for i := range rows {
		if ns := q.throttleNs(&rows[i]); ns > 0 {
			longest, during = max(longest, time.Duration(ns)), during+time.Duration(rows[i].WidthNs)
		}
	}
	return max(during.Round(time.Second), time.Second), longest
}

// began returns the start of the first row in which the clients were throttled.
func (q quota) began(rows []report.Second) time.Duration {
	for i := range rows {
		if q.throttleNs(&rows[i]) > 0 {
			return time.Duration(rows[i].TNs - rows[i].WidthNs)
		}
	}
	return 0
}

// throttleNotes says whether brokers throttled the producers or the consumers. Without it, a quota looks like a slow
// broker.
func throttleNotes(rows []report.Second) (notes []string) {
	for _, q := range quotas {
		if during, longest := q.throttled(rows); longest > 0 {
			notes = append(notes, fmt.Sprintf(
				"the cluster throttled the %s during %s of the load and the drain, for up to %s at a time: rates and latencies reflect a quota (%s or request_percentage), not the cluster's capacity",
				q.clients, plan.FormatDuration(during), formatTime(longest), q.setting))
		}
	}
	return notes
}
