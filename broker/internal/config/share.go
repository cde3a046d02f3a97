package config

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// Share holds the effective settings of one share group. It is comparable.
type Share struct {
	Session, Heartbeat time.Duration // share.session.timeout.ms, share.heartbeat.interval.ms
	LockDuration       time.Duration // share.record.lock.duration.ms
	DeliveryLimit      int           // share.delivery.count.limit
	MaxLocks           int           // share.partition.max.record.locks
	Reset              OffsetReset   // share.auto.offset.reset
	ReadCommitted      bool          // share.isolation.level
	Renew              bool          // share.renew.acknowledge.enable
	Backoff            time.Duration // share.redelivery.backoff.ms; 0 is none
	MaxBackoff         time.Duration // share.redelivery.backoff.max.ms; at least Backoff
	Delay              time.Duration // share.delivery.delay.ms
	MaxRecords         int           // share.fetch.max.records; 0 is no limit
	Ordered            bool          // share.delivery.order=key
	DeadLetterTopic    string        // errors.deadletterqueue.topic.name; "" is none
	CopyRecord         bool          // errors.deadletterqueue.copy.record.enable
}

// OffsetReset is a value of share.auto.offset.reset. The zero value is latest.
type OffsetReset struct {
	Earliest   bool
	ByDuration bool          // start at the first record that is at most Duration old
	Duration   time.Duration // not negative
}

// Share returns the settings of a share group whose overrides are set (meta.Image.GroupSettings). It parses them on
// each call.
func (v *View) Share(set map[string]string) Share {
	millis := func(name string) time.Duration { return Millis(v.bounded(set, name)) }
	reset, _ := parseOffsetReset(v.Group(set, "share.auto.offset.reset").Raw)
	backoff := millis("share.redelivery.backoff.ms")
	return Share{
		Session: millis("share.session.timeout.ms"), Heartbeat: millis("share.heartbeat.interval.ms"),
		LockDuration:  millis("share.record.lock.duration.ms"),
		DeliveryLimit: int(v.bounded(set, "share.delivery.count.limit")),
		MaxLocks:      int(v.bounded(set, "share.partition.max.record.locks")),
		Reset:         reset,
		ReadCommitted: v.Group(set, "share.isolation.level").Raw == "read_committed",
		Renew:         v.Group(set, "share.renew.acknowledge.enable").On,
		Backoff:       backoff, MaxBackoff: max(backoff, millis("share.redelivery.backoff.max.ms")),
		Delay:           millis("share.delivery.delay.ms"),
		MaxRecords:      int(v.Group(set, "share.fetch.max.records").Num),
		Ordered:         v.Group(set, "share.delivery.order").Raw == "key",
		DeadLetterTopic: v.Group(set, "errors.deadletterqueue.topic.name").Raw,
		CopyRecord:      v.Group(set, "errors.deadletterqueue.copy.record.enable").On,
	}
}

// bounded returns a numeric group setting within the broker's limits, which may have narrowed since it was set.
func (v *View) bounded(set map[string]string, name string) int64 {
	n := v.Group(set, name).Num
	for _, b := range groupBounds {
		if b.name == name {
			return min(max(n, v.Long(b.lo)), v.Long(b.hi))
		}
	}
	return n
}

// checkShare validates the combinations of a share group's settings.
func (v *View) checkShare(set map[string]string) (problem string) {
	const backoff, maxBackoff = "share.redelivery.backoff.ms", "share.redelivery.backoff.max.ms"
	if lo, hi := v.Group(set, backoff).Num, v.Group(set, maxBackoff).Num; lo > hi {
		return fmt.Sprintf("%s = %d is above %s = %d; raise that too", backoff, lo, maxBackoff, hi)
	}
	const heartbeat, session = "share.heartbeat.interval.ms", "share.session.timeout.ms"
	if lo, hi := v.Group(set, heartbeat).Num, v.Group(set, session).Num; lo >= hi && set[heartbeat]+set[session] != "" {
		return fmt.Sprintf("%s = %d must be below %s = %d", heartbeat, lo, session, hi)
	}
	return ""
}

var topicName = regexp.MustCompile(`^[a-zA-Z0-9._-]{0,249}$`)

func checkDeadLetterTopic(v Value) string {
	switch {
	case strings.HasPrefix(v.Raw, "__"):
		return "it must not start with __, which is reserved for internal topics"
	case !topicName.MatchString(v.Raw):
		return "it must be a topic name: up to 249 letters, digits, dots, underscores and hyphens"
	}
	return ""
}

func checkOffsetReset(v Value) string {
	if _, ok := parseOffsetReset(v.Raw); !ok {
		return "it must be latest, earliest, or by_duration: and an ISO 8601 duration, as in by_duration:PT1H or by_duration:P7D"
	}
	return ""
}

// isoDuration matches the non-negative durations of java.time.Duration.parse.
var isoDuration = regexp.MustCompile(`(?i)^P(?:(\d+)D)?(?:T(?:(\d+)H)?(?:(\d+)M)?(?:(\d+(?:\.\d{0,9})?)S)?)?$`)

func parseOffsetReset(raw string) (r OffsetReset, ok bool) {
	text, ok := strings.CutPrefix(raw, "by_duration:")
	if !ok {
		return OffsetReset{Earliest: raw == "earliest"}, raw == "earliest" || raw == "latest"
	}
	parts := isoDuration.FindStringSubmatch(text)
	if parts == nil || strings.ContainsAny(text[len(text)-1:], "PpTt") {
		return r, false
	}
	total := 0.0
	for i, unit := range []time.Duration{24 * time.Hour, time.Hour, time.Minute, time.Second} {
		n, _ := strconv.ParseFloat(parts[i+1], 64) // 0 for an absent part
		total += n * float64(unit)
	}
	return OffsetReset{ByDuration: true, Duration: time.Duration(min(total, math.MaxInt64/2))}, true
}
