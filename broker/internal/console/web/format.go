package web

import (
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// unknown stands for a value that is missing, which is not the same as zero (W9).
const unknown = "–"

// number converts any integer or float. Negative numbers and NaN mean unknown.
func number(v any) (f float64, known bool) {
	f = reflect.ValueOf(v).Convert(reflect.TypeFor[float64]()).Float()
	return f, f >= 0
}

// formatCount formats a number with thousands separators. Integers keep all their 64 bits.
func formatCount(v any) string {
	f, known := number(v)
	if !known {
		return unknown
	}
	if x := reflect.ValueOf(v); x.CanInt() {
		return humanize.Count(x.Int())
	}
	if 0 < f && f < 10 {
		return strconv.FormatFloat(math.Round(f*10)/10, 'f', -1, 64)
	}
	return humanize.Count(int64(math.RoundToEven(min(f, 1<<62))))
}

// formatBytes formats a size in decimal units, with up to three significant digits.
func formatBytes(v any) string {
	f, known := number(v)
	if !known {
		return unknown
	}
	return humanize.DecimalBytes(f)
}

// formatRate formats bytes per second.
func formatRate(v any) string {
	if _, known := number(v); !known {
		return unknown
	}
	return formatBytes(v) + "/s"
}

// formatDuration formats a duration with at most two units.
func formatDuration(d time.Duration) string {
	switch {
	case d < 0:
		return unknown
	case d == 0:
		return "0s"
	case d < 10*time.Millisecond:
		return fmt.Sprintf("%.1f ms", d.Seconds()*1000)
	}
	return humanize.Duration(d)
}

// formatTime formats a time in UTC, and says so.
func formatTime(t time.Time) string {
	if t.IsZero() {
		return unknown
	}
	return t.UTC().Format("2006-01-02 15:04:05 MST")
}

// plural formats a count with its noun.
func plural(n any, noun string) string {
	if f, _ := number(n); f != 1 {
		noun += "s"
	}
	return formatCount(n) + " " + noun
}

// words turns a Kafka constant into the spelling of the command line: DESCRIBE_CONFIGS becomes describe-configs.
func words(constant string) string { return strings.ToLower(strings.ReplaceAll(constant, "_", "-")) }

// A span is a piece of a message.
type span struct {
	Text string
	Code bool
}

// prose splits a message at backquotes, for the block "prose".
func prose(message string) (spans []span) {
	for i, text := range strings.Split(message, "`") {
		spans = append(spans, span{text, i%2 == 1})
	}
	return spans
}

// flagSpans splits a command line at spaces and marks its flags, which a browser would otherwise break after "--".
func flagSpans(command string) (spans []span) {
	const maxFlag = 24 // a longer word may not fit on a phone's line
	for word := range strings.SplitAfterSeq(command, " ") {
		if flag := strings.TrimSuffix(word, " "); strings.HasPrefix(flag, "--") && len(flag) <= maxFlag {
			spans = append(spans, span{flag, true}, span{word[len(flag):], false})
		} else {
			spans = append(spans, span{word, false})
		}
	}
	return spans
}
