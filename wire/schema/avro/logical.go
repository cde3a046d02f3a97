package avro

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"
)

const (
	day          = 24 * time.Hour
	uuidText     = 36   // length of a UUID as text
	maxPrecision = 1000 // digits of a decimal; also bounds exponents

	localLayout = "2006-01-02T15:04:05"
	instantHint = `write a number, or a time in the type's range such as "2026-03-04T06:00:00Z"`
	localHint   = `write a number, or a time in the type's range such as "2026-03-04T06:00:00"`
	clockHint   = `write a number, or a time such as "06:00:00.250"`
)

// timeTypes are the logical types that count time. Each accepts RFC 3339, and layout if it has one.
var timeTypes = map[string]struct {
	kind         string
	unit         time.Duration
	layout, hint string
}{
	"date":                   {"int", day, time.DateOnly, `write a number, or a date such as "2026-03-04"`},
	"time-millis":            {"int", time.Millisecond, time.TimeOnly, clockHint},
	"time-micros":            {"long", time.Microsecond, time.TimeOnly, clockHint},
	"timestamp-millis":       {"long", time.Millisecond, "", instantHint},
	"timestamp-micros":       {"long", time.Microsecond, "", instantHint},
	"timestamp-nanos":        {"long", time.Nanosecond, "", instantHint},
	"local-timestamp-millis": {"long", time.Millisecond, localLayout, localHint},
	"local-timestamp-micros": {"long", time.Microsecond, localLayout, localHint},
	"local-timestamp-nanos":  {"long", time.Nanosecond, localLayout, localHint},
}

// annotate sets the logical type from a type's attributes, if it is valid for the type.
func (t *node) annotate(attributes map[string]any) {
	logical, _ := attributes["logicalType"].(string)
	var valid bool
	switch logical {
	case "decimal":
		t.precision = natural(attributes["precision"], math.MaxInt32)
		if scale, ok := attributes["scale"]; ok {
			t.scale = natural(scale, int64(t.precision))
		}
		valid = (t.kind == "bytes" || t.kind == "fixed") && t.precision > 0 && t.scale >= 0
	case "big-decimal":
		valid = t.kind == "bytes"
	case "uuid": // on a string, it does not change the encoding
		valid = t.kind == "fixed" && t.size == 16
	case "duration":
		valid = t.kind == "fixed" && t.size == 12
	default:
		valid = timeTypes[logical].kind == t.kind
	}
	if valid {
		t.logical = logical
	}
}

// inOtherUnit reports whether n is the Unix time unixNano in a unit that the time type does not have.
func inOtherUnit(n, unixNano int64, logical string) bool {
	for unit := time.Nanosecond; unit <= time.Second; unit *= 1000 {
		if n == unixNano/int64(unit) {
			return unit != timeTypes[logical].unit || timeTypes[logical].layout == time.TimeOnly
		}
	}
	return false
}

// timeValue converts text to the units of a time type, rounding down. Local timestamps and times of day keep the
// clock reading as written; the date of an instant is its date in UTC.
func timeValue(logical string, text []byte) (int64, bool) {
	how := timeTypes[logical]
	layout := time.RFC3339
	if hasZone := len(text) > len(localLayout) && bytes.ContainsAny(text[len(localLayout):], "Z+-"); !hasZone && how.layout != "" {
		layout = how.layout
	}
	at, err := time.Parse(layout, string(text))
	if err != nil {
		return 0, false
	}
	seconds := at.Unix()
	switch _, offset := at.Zone(); {
	case how.unit == day:
		return at.Truncate(day).Unix() / int64(day/time.Second), true
	case how.layout == time.TimeOnly:
		h, m, s := at.Clock()
		seconds = int64(h*3600 + m*60 + s)
	case strings.HasPrefix(logical, "local-"):
		seconds += int64(offset)
	}
	perSecond := int64(time.Second / how.unit)
	if limit := math.MaxInt64 / perSecond; seconds >= limit || seconds < -limit {
		return 0, false
	}
	return seconds*perSecond + int64(at.Nanosecond())/int64(how.unit), true
}

// decimal encodes the number in text exactly; it never rounds.
func (e *Encoder) decimal(t *node, v token, text []byte) bool {
	var digitsBuf, unscaledBuf [64]byte
	digits, scale, negative, ok := parseDecimal(digitsBuf[:0], text)
	if !ok {
		return e.fail(t, v, "not a number such as 12.34; if it holds bytes, the input must be declared as Avro's JSON encoding")
	}
	if t.logical == "decimal" {
		for ; scale > t.scale && len(digits) > 0; scale-- {
			if digits[len(digits)-1] != 0 {
				return e.fail(t, v, "too many digits after the point")
			}
			digits = digits[:len(digits)-1]
		}
		for ; scale < t.scale && len(digits) > 0 && len(digits) <= maxPrecision; scale++ {
			digits = append(digits, 0)
		}
		if len(digits) > min(t.precision, maxPrecision) {
			return e.fail(t, v, "too many digits")
		}
	}
	e.steps -= len(digits) * len(digits) / 64
	unscaled := twosComplement(unscaledBuf[:0], digits, negative)
	switch {
	case t.logical == "big-decimal": // bytes that hold the unscaled value as bytes and the scale as an int
		var buf [96]byte
		inner := append(binary.AppendVarint(buf[:0], int64(len(unscaled))), unscaled...)
		return e.sized(binary.AppendVarint(inner, int64(scale)))
	case t.kind == "bytes":
		return e.sized(unscaled)
	case len(unscaled) > t.size:
		return e.fail(t, v, "too large for the size of the fixed type")
	}
	for range t.size - len(unscaled) {
		e.out = append(e.out, signByte(unscaled[0]))
	}
	e.out = append(e.out, unscaled...)
	return true
}

// parseDecimal appends the digits of a number such as -1.25e3 to dst, as values and without leading zeros. The
// number's magnitude is digits × 10^-scale.
func parseDecimal(dst, text []byte) (digits []byte, scale int, negative, ok bool) {
	text, negative = bytes.CutPrefix(text, []byte("-"))
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		exponent, err := strconv.Atoi(string(text[i+1:]))
		if err != nil || exponent < -maxPrecision || exponent > maxPrecision {
			return nil, 0, false, false
		}
		text, scale = text[:i], -exponent
	}
	whole, fraction, hasPoint := bytes.Cut(text, []byte("."))
	if len(whole) == 0 || hasPoint && len(fraction) == 0 || len(whole)+len(fraction) > maxPrecision {
		return nil, 0, false, false
	}
	for _, part := range [][]byte{whole, fraction} {
		for _, c := range part {
			if c < '0' || c > '9' {
				return nil, 0, false, false
			}
			if c != '0' || len(dst) > 0 {
				dst = append(dst, c-'0')
			}
		}
	}
	return dst, scale + len(fraction), negative, true
}

// twosComplement returns the shortest big-endian two's complement form of a decimal integer, using buf's capacity.
func twosComplement(buf, digits []byte, negative bool) []byte {
	b := append(buf[:0], make([]byte, len(digits)/2+2)...)
	for _, digit := range digits {
		carry := int(digit)
		if negative {
			carry = -carry
		}
		for i := range slices.Backward(b) {
			carry += int(b[i]) * 10
			b[i], carry = byte(carry), carry>>8
		}
	}
	for len(b) > 1 && b[0] == signByte(b[1]) {
		b = b[1:]
	}
	return b
}

// signByte returns the byte that extends the sign of b.
func signByte(b byte) byte { return byte(int8(b) >> 7) }

// uuid encodes a UUID's text as 16 bytes.
func (e *Encoder) uuid(t *node, v token, text []byte) bool {
	for _, n := range [...]int{8, 4, 4, 4, 12} {
		var err error
		if e.out, err = hex.AppendDecode(e.out, text[:n]); err != nil || n < len(text) && text[n] != '-' {
			return e.fail(t, v, "")
		}
		text = text[min(n+1, len(text)):]
	}
	return true
}

var durationParts = []string{"months", "days", "milliseconds"}

// duration encodes an object with any of durationParts.
func (e *Encoder) duration(t *node, i int) bool {
	var parts [12]byte
	v := e.tokens[i]
	for i++; i < v.next; i = e.tokens[i+1].next {
		name, _ := e.tokens[i].unquote()
		at := slices.Index(durationParts, string(name))
		n, err := strconv.ParseUint(string(e.tokens[i+1].text), 10, 32)
		if at < 0 || err != nil {
			return e.fail(t, v, `write unsigned integers, as in {"months": 1, "days": 2, "milliseconds": 3}`)
		}
		binary.LittleEndian.PutUint32(parts[4*at:], uint32(n))
	}
	e.out = append(e.out, parts[:]...)
	return true
}
