package avro

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Values that take no bytes can multiply the work for a record, so it has a budget: this, plus stepsPerByte. A value
// and 16 bytes of names each cost a step.
const baseDecodeSteps = 1 << 16

var errTruncated = errors.New("the data ends early")

// Decode appends the JSON for a binary-encoded value to dst, in the Plain dialect. A union value is written as
// {"type": value} only if another branch accepts the same kind of JSON value. On error it returns dst unchanged.
func (s *Schema) Decode(dst, body []byte) ([]byte, error) {
	d := decoder{in: body, out: dst, limit: len(dst) + limit.Value, steps: baseDecodeSteps + stepsPerByte*len(body)}
	switch d.value(s.root, 0); {
	case d.err != nil && d.path != "" && d.err != limit.ErrValue:
		return dst, fmt.Errorf("field %q: %w", d.path[1:], d.err)
	case d.err != nil:
		return dst, d.err
	case len(d.in) > 0:
		return dst, fmt.Errorf("%d bytes follow the value", len(d.in))
	}
	return d.out, nil
}

// decoder keeps its first error, after which reads return zeros.
type decoder struct {
	in, out []byte
	limit   int // of len(out)
	steps   int // remaining budget
	err     error
	path    string // of the error
}

func (d *decoder) fail(err error) {
	d.in = nil
	if d.err == nil {
		d.err = err
	}
}

func (d *decoder) long() int64 {
	v, n := binary.Varint(d.in)
	if n < 0 {
		d.fail(errors.New("an integer has more than 64 bits"))
	} else if n == 0 {
		d.fail(errTruncated)
	} else {
		d.in = d.in[n:]
	}
	return v
}

func (d *decoder) bytes(n int64) (b []byte) {
	if n < 0 || n > int64(len(d.in)) {
		d.fail(errTruncated)
		return nil
	}
	b, d.in = d.in[:n], d.in[n:]
	return b
}

// choice reads an index below n.
func (d *decoder) choice(t *node, n int) (int, bool) {
	i := d.long()
	if i < 0 || i >= int64(n) {
		d.fail(fmt.Errorf("%v has no alternative %d", t, i))
	}
	return int(i), d.err == nil
}

// name writes a name from the schema.
func (d *decoder) name(s string) {
	d.steps -= len(s) / 16
	d.out = jsontext.AppendString(d.out, s)
}

func (d *decoder) value(t *node, depth int) {
	d.steps--
	if d.steps < 0 || depth > limit.Depth || len(d.out) > d.limit {
		d.fail(limit.ErrValue)
		return
	}
	switch t.kind {
	case "null":
		d.out = append(d.out, "null"...)
	case "boolean":
		if b := d.bytes(1); d.err == nil && b[0] > 1 {
			d.fail(fmt.Errorf("%d is not a boolean", b[0]))
		} else if d.err == nil {
			d.out = strconv.AppendBool(d.out, b[0] == 1)
		}
	case "int", "long":
		d.integer(t, d.long())
	case "float":
		if b := d.bytes(4); d.err == nil {
			d.float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
		}
	case "double":
		if b := d.bytes(8); d.err == nil {
			d.float(math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
		}
	case "string":
		d.out = jsontext.AppendString(d.out, string(d.bytes(d.long())))
	case "bytes":
		d.binary(t, d.bytes(d.long()))
	case "fixed":
		d.binary(t, d.bytes(int64(t.size)))
	case "enum":
		if i, ok := d.choice(t, len(t.symbols)); ok {
			d.name(t.symbols[i])
		}
	case "union":
		d.union(t, depth)
	case "array":
		d.blocks(t, '[', ']', depth)
	case "map":
		d.blocks(t, '{', '}', depth)
	case "record":
		d.out = append(d.out, '{')
		for _, f := range t.fields {
			d.name(f.name)
			d.out = append(d.out, ':')
			d.value(f.of, depth+1)
			if d.err != nil {
				d.path = fmt.Sprintf(".%.100s%s", f.name, d.path)
				return
			}
			d.out = append(d.out, ',')
		}
		d.out = jsontext.Close(d.out, '}')
	}
}

func (d *decoder) union(t *node, depth int) {
	i, ok := d.choice(t, len(t.branches))
	if !ok {
		return
	}
	b := t.branches[i]
	if b.accepts()&t.ambiguous == 0 {
		d.value(b, depth+1)
		return
	}
	d.out = append(d.out, '{')
	d.name(b.typeName())
	d.out = append(d.out, ':')
	d.value(b, depth+1)
	d.out = append(d.out, '}')
}

func (d *decoder) blocks(t *node, opening, closing byte, depth int) {
	d.out = append(d.out, opening)
	for n := d.long(); n != 0 && d.err == nil; n = d.long() {
		if n < 0 {
			n = -n
			d.long() // the block's size in bytes
		}
		for ; n != 0 && d.err == nil; n-- {
			if t.kind == "map" {
				d.out = append(jsontext.AppendString(d.out, string(d.bytes(d.long()))), ':')
			}
			d.value(t.items, depth+1)
			d.out = append(d.out, ',')
		}
	}
	d.out = jsontext.Close(d.out, closing)
}

func (d *decoder) integer(t *node, n int64) {
	if t.kind == "int" && n != int64(int32(n)) {
		d.fail(fmt.Errorf("%d is not an int", n))
	}
	if t.logical != "" {
		if at, layout, ok := timeOf(t.logical, n); ok {
			d.out = append(at.AppendFormat(append(d.out, '"'), layout), '"')
			return
		}
	}
	d.out = strconv.AppendInt(d.out, n, 10)
}

// timeOf is the inverse of timeValue. It fails for a value that has no text which timeValue accepts.
func timeOf(logical string, n int64) (at time.Time, layout string, ok bool) {
	const fraction, firstSecond, lastSecond = ".999999999", -62135596800, 253402300799 // the years 1 to 9999
	how := timeTypes[logical]
	if how.unit == day {
		seconds := int64(int32(n)) * int64(day/time.Second)
		return time.Unix(seconds, 0).UTC(), how.layout, seconds >= firstSecond && seconds <= lastSecond
	}
	perSecond := int64(time.Second / how.unit)
	seconds := n / perSecond
	at = time.Unix(seconds, n%perSecond*int64(how.unit)).UTC()
	ok = seconds > max(firstSecond, -math.MaxInt64/perSecond) && seconds < min(lastSecond, math.MaxInt64/perSecond)
	switch how.layout {
	case time.TimeOnly:
		return at, how.layout + fraction, n >= 0 && seconds < int64(day/time.Second)
	case localLayout:
		return at, how.layout + fraction, ok
	}
	return at, time.RFC3339Nano, ok
}

func (d *decoder) float(f float64, bits int) {
	switch abs := math.Abs(f); {
	case math.IsNaN(f):
		d.out = append(d.out, `"NaN"`...)
	case math.IsInf(f, 1):
		d.out = append(d.out, `"Infinity"`...)
	case math.IsInf(f, -1):
		d.out = append(d.out, `"-Infinity"`...)
	case abs != 0 && (abs < 1e-6 || abs >= 1e21):
		d.out = strconv.AppendFloat(d.out, f, 'e', -1, bits)
	default:
		d.out = strconv.AppendFloat(d.out, f, 'f', -1, bits)
	}
}

// binary writes bytes and fixed: in the form of their logical type, or as a string with one character per byte.
func (d *decoder) binary(t *node, b []byte) {
	if d.err != nil {
		return
	}
	switch t.logical {
	case "decimal":
		d.decimal(b, int64(t.scale))
	case "big-decimal":
		inner := decoder{in: b}
		unscaled, scale := inner.bytes(inner.long()), inner.long()
		if inner.err != nil {
			d.fail(inner.err)
		}
		d.decimal(unscaled, scale)
	case "uuid":
		d.out = fmt.Appendf(d.out, `"%x-%x-%x-%x-%x"`, b[:4], b[4:6], b[6:8], b[8:10], b[10:])
	case "duration":
		part := binary.LittleEndian.Uint32
		d.out = fmt.Appendf(d.out, `{"months":%d,"days":%d,"milliseconds":%d}`, part(b), part(b[4:]), part(b[8:]))
	default:
		d.out = append(d.out, '"')
		for _, c := range b {
			d.out = jsontext.AppendRune(d.out, rune(c))
		}
		d.out = append(d.out, '"')
	}
}

// decimal writes a two's complement integer times 10^-scale as an exact JSON number.
func (d *decoder) decimal(unscaled []byte, scale int64) {
	if len(unscaled) > maxPrecision/2 || scale < -maxPrecision || scale >= maxPrecision {
		d.fail(fmt.Errorf("a decimal has more than %d digits", maxPrecision))
		return
	}
	n := new(big.Int).SetBytes(unscaled)
	if len(unscaled) > 0 && unscaled[0] >= 0x80 {
		n.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))), n)
		d.out = append(d.out, '-')
	}
	digits := n.String()
	switch {
	case scale < 0:
		d.out = fmt.Appendf(d.out, "%se%d", digits, -scale)
	case scale == 0:
		d.out = append(d.out, digits...)
	default:
		digits = strings.Repeat("0", max(int(scale)+1-len(digits), 0)) + digits
		point := len(digits) - int(scale)
		d.out = fmt.Appendf(d.out, "%s.%s", digits[:point], digits[point:])
	}
	d.steps -= len(digits) / 16
}

// jsonKinds is a set of the kinds of JSON value.
type jsonKinds uint8

const (
	jsonNumber jsonKinds = 1 << iota
	jsonString
	jsonObject
	jsonArray
)

// accepts returns the kinds of JSON value that the Plain dialect can read as a t, other than null and booleans.
func (t *node) accepts() jsonKinds {
	switch {
	case t.logical == "duration":
		return jsonObject | jsonString
	case t.logical != "" && t.logical != "uuid":
		return jsonNumber | jsonString
	}
	switch t.kind {
	case "int", "long", "float", "double":
		return jsonNumber
	case "string", "bytes", "fixed", "enum":
		return jsonString
	case "record", "map":
		return jsonObject
	case "array":
		return jsonArray
	}
	return 0
}
