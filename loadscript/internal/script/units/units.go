// Package units parses the quantities of the script language: durations, sizes, rates, percentages and counts.
package units

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// Each unit type implements starlark.Unpacker, so a built-in that takes a duration accepts "30s" and dur("30s") and
// reports a helpful error otherwise. Plain numbers are accepted only where the unit is obvious: records per second for
// a rate, bytes for a size, and a fraction for a percentage. A duration always needs a unit.

// A Size is a number of bytes: "512B", "1KiB", "1.5MB", or a whole number.
type Size int64

// A Rate is in records per second ("20k/s", "20k", 20000) or bytes per second ("50MiB/s"). A byte rate is converted to
// records once the value size is known.
type Rate struct {
	PerSecond float64
	Bytes     bool
}

// A Percent is a fraction in [0, 1]: "5%", "0.05" or 0.05.
type Percent float64

// A Count is a whole number >= 0: 100000 or "100k".
type Count int64

// Error describes a malformed quantity, with its position and a suggested correction.
type Error struct {
	Text    string // the whole quantity
	Off     int    // byte offset of the error
	Width   int    // its length in bytes
	Reason  string // "has no unit"
	Suggest string // a corrected quantity; may be empty
	Want    string // "a duration such as \"30s\""
	Bare    bool   // text is a number in the script, not a string
}

// Headline returns the message without the suggestion.
func (e *Error) Headline() string {
	if e.Bare {
		return e.Text + " " + e.Reason
	}
	return diag.Clip(strconv.Quote(e.Text), 60) + " " + e.Reason
}

// Error returns the message with its suggestion.
func (e *Error) Error() string {
	msg := e.Headline()
	if e.Suggest != "" {
		msg += fmt.Sprintf("; did you mean %q?", e.Suggest)
	}
	return msg
}

// Descriptions of the expected values, for Error.Want.
const (
	WantDuration = `a duration such as "30s", "1m30s" or "2d"`
	WantSize     = `a size such as "512B", "1KiB" or "1.5MB"`
	WantRate     = `a rate such as "500/s", "20k/s" or "50MiB/s"`
	WantPercent  = `a percentage such as "5%" or 0.05`
	WantCount    = `a whole number such as 1000 or "100k"`

	WantBytesRate = `bytes per second such as "50MiB/s"`
	wantCores     = `a number of CPU cores such as "1.5" or "150%"`
)

// number splits text into a leading decimal number and the rest. ok is false when there is no number.
func number(text string) (value float64, rest string, ok bool) {
	i, dot, digits := 0, false, 0
	for i < len(text) {
		c := text[i]
		if c >= '0' && c <= '9' {
			digits++
		} else if c == '.' && !dot {
			dot = true
		} else {
			break
		}
		i++
	}
	if digits == 0 || digits > 30 {
		return 0, text, false
	}
	value, err := strconv.ParseFloat(text[:i], 64)
	return value, text[i:], err == nil
}

// LeadingNumber parses the number at the start of a quantity and ignores its unit. want is for the error.
func LeadingNumber(text, want string) (float64, error) {
	n, _, _, err := quantity(text, want)
	if err != nil {
		return 0, err
	}
	return n, nil
}

// AsError returns the *Error behind an error from a Parse function or LeadingNumber, and nil for nil.
func AsError(err error) *Error {
	var e *Error
	errors.As(err, &e)
	return e
}

// quantity splits text into a number and a unit, and reports signs, spaces and missing numbers uniformly for all units.
func quantity(text, want string) (value float64, unit string, unitOff int, err *Error) {
	fail := func(off, width int, reason, suggest string) (float64, string, int, *Error) {
		return 0, "", 0, &Error{Text: text, Off: off, Width: width, Reason: reason, Suggest: suggest, Want: want}
	}
	switch {
	case text == "":
		return fail(0, 0, "is empty", "")
	case text[0] == '-':
		return fail(0, 1, "is negative", "")
	case text[0] == '+':
		return fail(0, 1, "has a sign", text[1:])
	case strings.TrimSpace(text) != text:
		return fail(0, len(text), "has leading or trailing spaces", strings.TrimSpace(text))
	}
	value, rest, ok := number(text)
	if !ok {
		return fail(0, len(text), "does not start with a number", "")
	}
	off := len(text) - len(rest)
	if i := strings.IndexFunc(rest, unicode.IsSpace); i >= 0 {
		_, w := utf8.DecodeRuneInString(rest[i:])
		return fail(off+i, w, "contains a space", strings.Join(strings.Fields(text), ""))
	}
	if strings.HasPrefix(rest, "_") || strings.HasPrefix(rest, ",") {
		squeezed := strings.NewReplacer("_", "", ",", "").Replace(text)
		if rest[0] == ',' && !thousands.MatchString(text) { // "1,5s"
			squeezed = strings.Replace(text, ",", ".", 1)
		}
		return fail(off, 1, "has a separator in the number", squeezed)
	}
	return value, rest, off, nil
}

var durationUnits = []struct {
	name string
	size time.Duration
}{
	{"ns", time.Nanosecond}, {"us", time.Microsecond}, {"µs", time.Microsecond}, {"μs", time.Microsecond}, {"ms", time.Millisecond},
	{"s", time.Second}, {"m", time.Minute}, {"h", time.Hour}, {"d", 24 * time.Hour}, {"w", 7 * 24 * time.Hour},
}

var durationWords = map[string]string{
	"sec": "s", "secs": "s", "second": "s", "seconds": "s", "S": "s", "min": "m", "mins": "m", "minute": "m", "minutes": "m",
	"M": "m", "hr": "h", "hrs": "h", "hour": "h", "hours": "h", "H": "h", "day": "d", "days": "d", "D": "d", "msec": "ms",
	"millis": "ms", "milliseconds": "ms", "MS": "ms", "usec": "us", "week": "w", "weeks": "w",
}

// ParseDuration reads "30s", "1m30s", "1.5h", "2d", "250us"; "0" is zero. Units: ns us ms s m h d w.
func ParseDuration(text string) (time.Duration, error) {
	d, err := parseDuration(text)
	if err != nil {
		return 0, err
	}
	return d, nil
}

func parseDuration(text string) (time.Duration, *Error) {
	return lenient(text, timeWords, strictDuration)
}

func strictDuration(text string) (time.Duration, *Error) {
	if text == "0" {
		return 0, nil
	}
	var sum float64
	var exact time.Duration
	for rest := text; ; {
		value, unitRest, off, err := quantity(rest, WantDuration)
		done := len(text) - len(rest)
		if err != nil {
			err.Text, err.Off = text, err.Off+done
			if done > 0 {
				err.Suggest = ""
			}
			err.Suggest = refine(err.Suggest, strictDuration)
			return 0, err
		}
		unit := unitRest
		if i := strings.IndexFunc(unitRest, func(r rune) bool { return !unicode.IsLetter(r) }); i >= 0 {
			unit = unitRest[:i]
		}
		size := durationUnit(unit)
		if size == 0 {
			return 0, badDurationUnit(text, done+off, rest[:off], unit)
		}
		part, ok := scaled(rest[:off], value, size)
		sum += value * float64(size)
		exact += part
		if !ok || sum > math.MaxInt64/2 {
			return 0, &Error{Text: text, Width: len(text), Reason: "is too long", Want: WantDuration}
		}
		rest = unitRest[len(unit):]
		if rest == "" {
			return exact, nil
		}
	}
}

// scaled is number * size, exact for whole numbers: floats lose nanoseconds beyond 104 days.
func scaled(digits string, value float64, size time.Duration) (time.Duration, bool) {
	if value*float64(size) > math.MaxInt64/2 {
		return 0, false
	}
	if n, err := strconv.ParseInt(digits, 10, 64); err == nil {
		return time.Duration(n) * size, true
	}
	whole := math.Floor(value)
	return time.Duration(whole)*size + time.Duration(math.Round((value-whole)*float64(size))), true
}

func durationUnit(name string) time.Duration {
	for _, u := range durationUnits {
		if u.name == name {
			return u.size
		}
	}
	return 0
}

// noTimeUnit names two units rather than suggest one, because Kafka's settings count milliseconds and other tools seconds.
func noTimeUnit(digits string) string {
	return fmt.Sprintf(`has no unit (as in "%[1]ss" or "%[1]sms")`, digits)
}

func badDurationUnit(text string, off int, digits, unit string) *Error {
	e := &Error{Text: text, Off: off, Width: len(unit), Want: WantDuration}
	whole := text == digits+unit // only then can a correction be suggested
	switch {
	case unit == "" && off == len(text):
		e.Reason = "has no unit"
		if whole {
			e.Off, e.Width, e.Reason = 0, len(text), noTimeUnit(digits)
		}
	case unit == "":
		_, w := utf8.DecodeRuneInString(text[off:])
		e.Width = w
		e.Reason = fmt.Sprintf("has %q where a unit should be", text[off:off+w])
	default:
		e.Reason = fmt.Sprintf("has the unknown unit %q (units: ns us ms s m h d w)", unit)
		if word, ok := durationWords[unit]; ok && whole {
			e.Suggest = digits + word
		}
	}
	return e
}

// refine corrects a suggestion that is itself invalid: "5 minutes", "5minutes", "5m".
func refine[T any](suggest string, parse func(string) (T, *Error)) string {
	if suggest == "" {
		return ""
	}
	if _, err := parse(suggest); err != nil {
		return err.Suggest // terminates: each suggestion is shorter or already refined
	}
	return suggest
}

// decimal prefixes of rates and counts
var prefixes = map[string]float64{"": 1, "k": 1e3, "K": 1e3, "M": 1e6, "G": 1e9}

var sizeUnits = map[string]float64{
	"B": 1, "kB": 1e3, "KB": 1e3, "MB": 1e6, "GB": 1e9, "TB": 1e12,
	"KiB": 1 << 10, "MiB": 1 << 20, "GiB": 1 << 30, "TiB": 1 << 40,
}

var sizeWords = map[string]string{
	"b": "B", "k": "KiB", "K": "KiB", "kb": "KB", "kib": "KiB", "Kib": "KiB", "KIB": "KiB", "Ki": "KiB", "m": "MiB",
	"M": "MiB", "mb": "MB", "Mb": "MB",
	"mib": "MiB", "Mib": "MiB", "MIB": "MiB", "Mi": "MiB", "g": "GiB", "G": "GiB", "gb": "GB", "Gb": "GB", "gib": "GiB", "Gib": "GiB",
	"GIB": "GiB", "Gi": "GiB", "bytes": "B", "byte": "B", "kiB": "KiB",
}

const maxSize = 1 << 50

// ParseSize reads "512B", "1KiB" (1024 bytes), "1KB" (1000 bytes), up to TiB; a bare number is bytes.
func ParseSize(text string) (Size, error) {
	s, err := parseSize(text)
	if err != nil {
		return 0, err
	}
	return s, nil
}

func parseSize(text string) (Size, *Error) {
	return lenient(text, sizeSpellings, strictSize)
}

func strictSize(text string) (Size, *Error) {
	value, unit, off, err := quantity(text, WantSize)
	if err != nil {
		err.Suggest = refine(err.Suggest, strictSize)
		return 0, err
	}
	scale, ok := sizeUnits[unit]
	if unit == "" {
		scale, ok = 1, true
	}
	bad := func(off, width int, reason, suggest string) (Size, *Error) {
		return 0, &Error{Text: text, Off: off, Width: width, Reason: reason, Suggest: suggest, Want: WantSize}
	}
	if !ok {
		suggest := ""
		if strings.HasSuffix(unit, "/s") {
			return bad(off, len(unit), "is a rate, not a size", strings.TrimSuffix(text, "/s"))
		}
		if w, ok := sizeWords[unit]; ok {
			suggest = text[:off] + w
		}
		return bad(off, len(unit), fmt.Sprintf("has the unknown unit %q (units: B KB MB GB, KiB MiB GiB)", unit), suggest)
	}
	bytes := value * scale
	if bytes != math.Trunc(bytes) {
		if scale == 1 {
			return bad(0, len(text), "is not a whole number of bytes", "")
		}
		bytes = math.Round(bytes)
	}
	if bytes > maxSize {
		return bad(0, len(text), "is too large", "")
	}
	return Size(bytes), nil
}

// ParseRate reads "500/s", "20k/s", "1.5M/s", "600/m", "50MiB/s"; without "/s" records per second are meant.
func ParseRate(text string) (Rate, error) {
	r, err := parseRate(text)
	if err != nil {
		return Rate{}, err
	}
	return r, nil
}

func parseRate(text string) (Rate, *Error) { return lenient(text, rateWords, strictRate) }

// ratePeriods are the seconds in each period that a rate can have.
var ratePeriods = map[string]float64{"s": 1, "m": 60, "min": 60, "h": 3600}

func strictRate(text string) (Rate, *Error) {
	value, unit, off, err := quantity(text, WantRate)
	if err != nil {
		err.Suggest = refine(err.Suggest, strictRate)
		return Rate{}, err
	}
	bad := func(off, width int, reason, suggest string) (Rate, *Error) {
		return Rate{}, &Error{Text: text, Off: off, Width: width, Reason: reason, Suggest: suggest, Want: WantRate}
	}
	what, per, slash := strings.Cut(unit, "/")
	perOff := off + len(what) + 1
	seconds := ratePeriods[per]
	suggest, hint := guessRate(text[:off], value, unit)
	switch {
	case slash && seconds == 0:
		return bad(perOff, len(per), fmt.Sprintf("is per %q; a rate is per second: /s (also /m, /h)", per), suggest)
	case !slash:
		seconds = 1
	}
	if scale, ok := prefixes[what]; ok {
		return checkRate(text, Rate{PerSecond: value * scale / seconds})
	}
	if scale, ok := sizeUnits[what]; ok {
		if !slash {
			return bad(off, len(what), "is a size, not a rate", text+"/s")
		}
		return checkRate(text, Rate{PerSecond: value * scale / seconds, Bytes: true})
	}
	return bad(off, len(what), fmt.Sprintf("has the unknown unit %q", what)+hint, suggest)
}

func checkRate(text string, r Rate) (Rate, *Error) {
	if r.PerSecond > maxSize {
		return Rate{}, &Error{Text: text, Width: len(text), Reason: "is too high", Want: WantRate}
	}
	return r, nil
}

// ParsePercent reads "5%" or a fraction "0.05"; the result is in [0, 1].
func ParsePercent(text string) (Percent, error) {
	p, err := parsePercent(text)
	if err != nil {
		return 0, err
	}
	return p, nil
}

func parsePercent(text string) (Percent, *Error) {
	return lenient(text, percentWords, strictPercent)
}

func strictPercent(text string) (Percent, *Error) {
	value, unit, off, err := quantity(text, WantPercent)
	if err != nil {
		err.Suggest = refine(err.Suggest, strictPercent)
		return 0, err
	}
	bad := func(off, width int, reason, suggest string) (Percent, *Error) {
		return 0, &Error{Text: text, Off: off, Width: width, Reason: reason, Suggest: suggest, Want: WantPercent}
	}
	switch unit {
	case "%":
		value /= 100
	case "":
		if value > 1 {
			return bad(0, len(text), "is more than 100%: a number without % is a fraction", text+"%")
		}
	default:
		suggest := ""
		if unit == "pct" || unit == "pc" {
			suggest = text[:off] + "%"
		}
		return bad(off, len(unit), fmt.Sprintf("has the unknown unit %q", unit), suggest)
	}
	if value > 1 {
		return bad(0, len(text), "is more than 100%", "")
	}
	return Percent(value), nil
}

// ParseCount reads "100", "100k", "1.5M".
func ParseCount(text string) (Count, error) {
	c, err := parseCount(text)
	if err != nil {
		return 0, err
	}
	return c, nil
}

func parseCount(text string) (Count, *Error) {
	return lenient(text, countWords, strictCount)
}

func strictCount(text string) (Count, *Error) {
	value, unit, off, err := quantity(text, WantCount)
	if err != nil {
		err.Suggest = refine(err.Suggest, strictCount)
		return 0, err
	}
	scale, ok := prefixes[unit]
	if !ok {
		return 0, &Error{Text: text, Off: off, Width: len(unit),
			Reason: fmt.Sprintf("has the unknown unit %q (k, M or G)", unit), Want: WantCount}
	}
	value *= scale
	if value != math.Trunc(value) || value > 1<<53 {
		return 0, &Error{Text: text, Width: len(text), Reason: "is not a whole number", Want: WantCount}
	}
	return Count(value), nil
}

// ParseCores parses a number of CPU cores: "1.5" or "150%".
func ParseCores(text string) (float64, error) {
	n, err := parseCores(text)
	if err != nil {
		return 0, err
	}
	return n, nil
}

func parseCores(text string) (float64, *Error) {
	value, unit, off, err := quantity(text, wantCores)
	if err != nil {
		err.Suggest = ""
		return 0, err
	}
	switch unit {
	case "":
		return value, nil
	case "%":
		return value / 100, nil
	}
	return 0, &Error{Text: text, Off: off, Width: len(unit), Reason: fmt.Sprintf("has the unknown unit %q", unit), Want: wantCores}
}
