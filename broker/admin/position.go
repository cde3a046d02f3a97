package admin

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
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
	Time   time.Time // for AtTime; with AtOffset, what the number would mean as a time
}

// minMillis is the lowest number that may be a time in Unix milliseconds without saying so. It is in 2001.
const minMillis = 1_000_000_000_000

// ParsePosition parses one of:
//
//	start, earliest      the log start offset
//	end, latest          the end offset
//	4711, 4,711          an offset
//	+100, -100           relative to the current offset, or to the end if there is none
//	2026-11-24T10:00:00Z, 2026-11-24 10:00, 2026-11-24   the first record at or after a time; UTC unless it has a zone
//	-2h, -7d, 3m 10s ago the same, relative to now
//	@1700000000000       the same, in Unix milliseconds. Without the @, see [Client.Interpret]
//
// Any time may follow an @.
func ParsePosition(s string, now time.Time) (Position, error) {
	s = strings.TrimSpace(s)
	switch s {
	case "start", "earliest", "beginning":
		return Position{Kind: AtStart}, nil
	case "end", "latest":
		return Position{Kind: AtEnd}, nil
	}
	text, marked := strings.CutPrefix(s, "@")
	if groupedDigits.MatchString(text) {
		text = strings.ReplaceAll(text, ",", "")
	}
	switch n, err := strconv.ParseInt(text, 10, 64); {
	case err != nil, marked && text[0] == '-':
	case marked:
		return Position{Kind: AtTime, Time: time.UnixMilli(n)}, nil
	case text[0] == '+' || text[0] == '-':
		return Position{Kind: AtOffset, Offset: n, Shift: true}, nil
	case n >= minMillis && n < 10*minMillis:
		return Position{Kind: AtOffset, Offset: n, Time: time.UnixMilli(n)}, nil
	default:
		return Position{Kind: AtOffset, Offset: n}, nil
	}
	if at, ok := parseTime(text, now); ok {
		return Position{Kind: AtTime, Time: at}, nil
	}
	return Position{}, fmt.Errorf("invalid position %.100q: use start, end, an offset, +N, -N, a time such as 2026-11-24T10:00:00Z, "+
		"a date, Unix milliseconds, or an age such as -7d", s)
}

var (
	groupedDigits = regexp.MustCompile(`^[+-]?\d{1,3}(,\d{3})+$`)
	ageInDays     = regexp.MustCompile(`^(\d{1,4})([dw])(.*)$`)
	spacedDigits  = regexp.MustCompile(`\d +\d`)

	partitionSeparator = regexp.MustCompile(`\s*,\s*|\s+`)
)

// parseTime parses a time or an age.
func parseTime(text string, now time.Time) (time.Time, bool) {
	if age, ok := strings.CutPrefix(text, "-"); ok {
		return before(now, age)
	} else if age, ok := strings.CutSuffix(text, " ago"); ok {
		return before(now, age)
	}
	text = strings.Replace(strings.TrimSuffix(text, " UTC"), " ", "T", 1)
	for _, clock := range []string{"T15:04:05", "T15:04", ""} { // seconds may have a fraction
		for _, zone := range []string{"", "Z07:00", "Z0700", " Z07:00", " Z0700"} {
			if at, err := time.Parse(time.DateOnly+clock+zone, text); err == nil {
				return at, true
			}
		}
	}
	return time.Time{}, false
}

// before subtracts an age from now: a time.Duration, which may start with days or weeks and contain spaces.
func before(now time.Time, age string) (time.Time, bool) {
	if spacedDigits.MatchString(age) { // "1 2h" is not 12 hours
		return now, false
	}
	age = strings.ReplaceAll(age, " ", "")
	if m := ageInDays.FindStringSubmatch(age); m != nil {
		days, _ := strconv.Atoi(m[1]) // four digits at most
		if m[2] == "w" {
			days *= 7
		}
		now, age = now.Add(-time.Duration(days)*24*time.Hour), cmp.Or(m[3], "0")
	}
	d, err := time.ParseDuration(age)
	return now.Add(-d), err == nil && d >= 0
}

// Interpret decides what a number of 13 digits means in a topic: a time in Unix milliseconds, unless the topic's offsets
// are that large. One that would be in the future also stays an offset, so that a mistyped number cannot delete all
// records. It returns other positions unchanged. The methods that take a Position call it themselves.
func (c *Client) Interpret(ctx context.Context, topic string, at Position) (Position, error) {
	if at.Kind != AtOffset || at.Time.IsZero() {
		return at, nil
	}
	if at.Time.After(time.Now()) {
		return Position{Kind: AtOffset, Offset: at.Offset}, nil
	}
	ends, err := c.resolve(ctx, topic, nil, Position{Kind: AtEnd})
	for _, end := range ends {
		if end >= minMillis {
			return Position{Kind: AtOffset, Offset: at.Offset}, nil
		}
	}
	return Position{Kind: AtTime, Time: at.Time}, err
}

// ParseTopicPartitions parses TOPIC or TOPIC:0,1,5. It returns no partitions for the first form, which means all. Spaces
// separate partitions too, and a partition may be written as TOPIC-5.
func ParseTopicPartitions(s string) (topic string, partitions []int32, err error) {
	topic, list, some := strings.Cut(s, ":")
	topic = strings.TrimSpace(topic)
	if topic == "" {
		return "", nil, fmt.Errorf("%q must be TOPIC or TOPIC:PARTITION,…", s)
	}
	if !some {
		return topic, nil, nil
	}
	for _, item := range partitionSeparator.Split(strings.TrimSpace(list), -1) {
		p, err := strconv.ParseInt(strings.TrimPrefix(item, topic+"-"), 10, 32)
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
