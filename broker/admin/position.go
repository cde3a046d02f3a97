package admin

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// PositionKind says how a Position is specified.
type PositionKind uint8

// The kinds of positions.
const (
	AtOffset PositionKind = iota
	AtStart
	AtEnd
	AtTime

	atStable // the last stable offset
)

// Position is a position in a partition: an offset, the start or end, the first record at or after a time, or a
// relative offset.
type Position struct {
	Kind   PositionKind
	Offset int64 // for AtOffset; with Shift, the distance from the current offset
	Shift  bool
	Time   time.Time // for AtTime
}

// ParsePosition parses one of:
//
//	start, earliest      the log start offset
//	end, latest          the end offset
//	4711                 an offset
//	+100, -100           relative to the current offset, or to the end if there is none
//	@2026-11-24T10:00:00Z, @1700000000000   the first record at or after a time (RFC 3339 or Unix milliseconds)
//	@-2h                 the same, relative to now
func ParsePosition(s string, now time.Time) (t Position, err error) {
	bad := func(why string) (Position, error) {
		return t, fmt.Errorf("invalid position %q: %s; use start, end, an offset, +N, -N, @TIME (RFC 3339 or milliseconds) or @-DURATION", s, why)
	}
	switch {
	case s == "start" || s == "earliest" || s == "beginning":
		return Position{Kind: AtStart}, nil
	case s == "end" || s == "latest":
		return Position{Kind: AtEnd}, nil
	case strings.HasPrefix(s, "@-"):
		d, err := time.ParseDuration(s[2:])
		if err != nil || d < 0 {
			return bad("want a duration such as 90m or 2h30m")
		}
		return Position{Kind: AtTime, Time: now.Add(-d)}, nil
	case strings.HasPrefix(s, "@"):
		if ms, err := strconv.ParseInt(s[1:], 10, 64); err == nil {
			return Position{Kind: AtTime, Time: time.UnixMilli(ms)}, nil
		}
		at, err := time.Parse(time.RFC3339Nano, s[1:])
		if err != nil {
			return bad("want a time such as 2026-11-24T10:00:00Z")
		}
		return Position{Kind: AtTime, Time: at}, nil
	}
	n, perr := strconv.ParseInt(s, 10, 64)
	if perr != nil {
		return bad("not a number")
	}
	return Position{Kind: AtOffset, Offset: n, Shift: s[0] == '+' || s[0] == '-'}, nil
}

// ParseTopicPartitions parses TOPIC or TOPIC:0,1,5. It returns no partitions for the first form, which means all.
func ParseTopicPartitions(s string) (topic string, partitions []int32, err error) {
	topic, list, some := strings.Cut(s, ":")
	if topic == "" || some && list == "" {
		return "", nil, fmt.Errorf("%q must be TOPIC or TOPIC:PARTITION,…", s)
	}
	if !some {
		return topic, nil, nil
	}
	for item := range strings.SplitSeq(list, ",") {
		p, err := strconv.ParseInt(item, 10, 32)
		if err != nil || p < 0 {
			return "", nil, fmt.Errorf("invalid partition %q: %q must be TOPIC or TOPIC:PARTITION,…", item, s)
		}
		partitions = append(partitions, int32(p))
	}
	return topic, partitions, nil
}

// partitionKey identifies a partition.
type partitionKey struct {
	topic     string
	partition int32
}
