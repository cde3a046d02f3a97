package curve

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/script/units"
)

const (
	day      = 24 * time.Hour
	wantTime = "want a time in the format of the other rows, such as 06:00, 2026-03-04 06:00:00, 90s or a Unix time"
)

// times parses a column of times, whose origin is arbitrary. The first row decides their kind.
func (t *table) times(column int, scaled bool) ([]time.Duration, error) {
	first := t.rows[0].cell(column)
	if _, ok := parseClock(first); ok {
		return t.clockTimes(column)
	}
	_, us := parseDate(first, monthFirst)
	if _, other := parseDate(first, dayFirst); us || other {
		dates, err := t.dates(column)
		if err == nil || !digitsOnly.MatchString(first) { // a number may only resemble a date
			return dates, err
		}
	}
	return t.offsets(column, scaled)
}

// parseAll parses a column up to its first invalid cell.
func (t *table) parseAll(column int, parse func(string) (time.Duration, bool)) (times []time.Duration, err error) {
	for _, r := range t.rows {
		at, ok := parse(r.cell(column))
		if !ok {
			return times, r.errorf(column, wantTime)
		}
		times = append(times, at)
	}
	return times, nil
}

// clockTimes parses times of day. A step back of more than half a day passes midnight.
func (t *table) clockTimes(column int) ([]time.Duration, error) {
	var last, days time.Duration
	return t.parseAll(column, func(cell string) (time.Duration, bool) {
		at, ok := parseClock(cell)
		if last-at > day/2 && last <= day {
			days += day
		}
		last = at
		return days + at, ok
	})
}

// clockCell also matches elapsed times: a spreadsheet's "25:00:00" and pandas' "1 days 01:00:00".
var clockCell = regexp.MustCompile(`^(?:(\d{1,4}) days?,? )?(\d{1,4}):([0-5]\d)(?::([0-5]\d(?:[.,]\d+)?))? ?([AP]M)?$`)

func parseClock(cell string) (time.Duration, bool) {
	m := clockCell.FindStringSubmatch(strings.NewReplacer("am", "AM", "pm", "PM").Replace(cell))
	if m == nil {
		return 0, false
	}
	part := func(i int) float64 {
		v, _ := strconv.ParseFloat(strings.Replace(m[i], ",", ".", 1), 64) // 0 if absent
		return v
	}
	hours := part(2)
	if m[5] != "" {
		if hours > 12 {
			return 0, false
		}
		hours = math.Mod(hours, 12)
		if m[5] == "PM" {
			hours += 12
		}
	}
	return time.Duration(math.Round((part(1)*86400 + hours*3600 + part(3)*60 + part(4)) * 1e9)), true
}

// Date layouts. Only those with slashes and the year last differ between the two orders.
var (
	anyOrder = []string{"2006-1-2", "2006/1/2", "2.1.2006", "2.1.06", "2-Jan-2006", "2-Jan-06", "2 Jan 2006",
		"Jan 2, 2006", "January 2, 2006", "2 January 2006"}
	monthFirst = slices.Concat(anyOrder, []string{"1/2/2006", "1/2/06", "1-2-2006"})
	dayFirst   = slices.Concat(anyOrder, []string{"2/1/2006", "2/1/06", "2-1-2006"})

	// dateCell splits a date from its optional time of day and zone.
	dateCell = regexp.MustCompile(`^(.+?)(?:(?:T|,? | @ )(\d{1,2}:[\d:.,]+(?: ?[APap][Mm])?) ?(?:Z|UTC|GMT|([-+]\d\d):?(\d\d)?(?: [A-Z]{3,4})?)?)?$`)
)

// parseDate returns the time since 1970. A time without a zone counts as UTC.
func parseDate(cell string, layouts []string) (time.Duration, bool) {
	m := dateCell.FindStringSubmatch(cell)
	if m == nil {
		return 0, false
	}
	if n := len(cell); digitsOnly.MatchString(cell) {
		layouts = nil
		if n == 8 || n == 12 || n == 14 {
			layouts = []string{"20060102150405"[:n]}
		}
	}
	for _, layout := range layouts {
		date, err := time.Parse(layout, m[1])
		if err != nil || date.Year() < 1900 || date.Year() > 2100 {
			continue
		}
		clock, ok := parseClock(m[2])
		hours, _ := strconv.Atoi(m[3]) // 0 if absent
		minutes, _ := strconv.Atoi(m[4])
		if strings.HasPrefix(m[3], "-") {
			minutes = -minutes
		}
		return time.Duration(date.UnixNano()) + clock - time.Duration(hours*60+minutes)*time.Minute, ok || m[2] == ""
	}
	return 0, false
}

// dates parses dates in both orders of day and month. That is ambiguous only if the intervals differ.
func (t *table) dates(column int) ([]time.Duration, error) {
	us, usErr := t.parseAll(column, func(cell string) (time.Duration, bool) { return parseDate(cell, monthFirst) })
	other, otherErr := t.parseAll(column, func(cell string) (time.Duration, bool) { return parseDate(cell, dayFirst) })
	switch {
	case len(us) < len(other):
		return other, otherErr
	case usErr != nil || otherErr != nil:
		return us, usErr
	}
	for i := range us {
		if us[i]-us[0] != other[i]-other[0] {
			return nil, t.rows[i].errorf(column, "either the day or the month comes first: write dates as 2026-03-04")
		}
	}
	return us, nil
}

var numberCell = regexp.MustCompile(`^([\d.,][\d.,' ’]*)([eE][-+]?\d+)?$`)

// offsets parses durations and numbers.
func (t *table) offsets(column int, scaled bool) ([]time.Duration, error) {
	var mantissas []string
	for _, r := range t.rows {
		if m := numberCell.FindStringSubmatch(r.cell(column)); m != nil {
			mantissas = append(mantissas, m[1])
		}
	}
	mark := t.decimalMark(mantissas)
	number := func(cell string) (float64, bool) {
		if m := numberCell.FindStringSubmatch(cell); m != nil {
			return parseNumber(m[1], m[2], mark)
		}
		return 0, false
	}
	var values []float64
	for _, r := range t.rows {
		if mark == 0 && eitherMark.MatchString(r.cell(column)) {
			return nil, r.errorf(column,
				"has either a decimal mark or a thousands separator: export the times without thousands separators")
		}
		if v, ok := number(r.cell(column)); ok {
			values = append(values, v)
		}
	}
	unit, sure := numericUnit(t.header.cell(column), values)
	if !sure && !scaled {
		return nil, t.rows[0].errorf(column, `is either seconds or a spreadsheet's serial date: name the column "seconds" or "days"`)
	}
	return t.parseAll(column, func(cell string) (time.Duration, bool) {
		v, ok := number(cell)
		if !ok {
			d, err := units.ParseDuration(cell)
			return d, err == nil
		}
		whole, fraction := math.Modf(v)
		at := time.Duration(whole)*unit + time.Duration(math.Round(fraction*float64(unit)))
		if unit == day { // a serial date has few decimals
			at = at.Round(time.Second)
		}
		return at, v*float64(unit) < 9e18
	})
}

// headerUnits are the units that a header can name.
var headerUnits = []struct {
	word *regexp.Regexp
	unit time.Duration
}{
	{headerWord("ms|millis|milliseconds?"), time.Millisecond},
	{headerWord("s|secs?|seconds?"), time.Second},
	{headerWord("mins?|minutes?"), time.Minute},
	{headerWord("h|hours?"), time.Hour},
	{headerWord("days?"), day},
}

// headerWord matches "minute", "time (min)" and "minute_of_day", but not "time of day".
func headerWord(words string) *regexp.Regexp {
	return regexp.MustCompile(`(?i)^(?:(?:time|t|elapsed|offset)[ _(\[]+(?:in )?)?(?:` + words + `)(?:[^a-z]|$)`)
}

// The serial dates of 2000 and 2100 in spreadsheets, which count days.
const firstSerial, lastSerial = 36526, 73051

// numericUnit returns the unit of numeric times: that of a Unix time by its magnitude, or the one in the header, or
// seconds. sure is false if they may as well be serial dates.
func numericUnit(header string, values []float64) (unit time.Duration, sure bool) {
	if len(values) == 0 {
		return time.Second, true
	}
	lo, hi := slices.Min(values), slices.Max(values)
	for unit, from := time.Nanosecond, 1e17; unit <= time.Second; unit, from = unit*1000, from/1000 {
		if lo >= from {
			return unit, true
		}
	}
	for _, h := range headerUnits {
		if h.word.MatchString(header) {
			return h.unit, true
		}
	}
	serial := lo >= firstSerial && hi < lastSerial
	if serial && strings.Contains(strings.ToLower(header), "date") {
		return day, true
	}
	fractions := slices.ContainsFunc(values, func(v float64) bool { return v != math.Trunc(v) })
	return time.Second, !fractions || !serial && hi > 1
}
