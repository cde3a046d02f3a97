package avro

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Dialect says how to read the JSON values that have two possible meanings.
type Dialect int

const (
	// Plain is JSON as applications write it. A union value takes the first branch that fits, and is read as
	// {"type": value} only if none does. The string "12" in a decimal is the number 12.
	Plain Dialect = iota
	// Standard is the JSON encoding of the Avro specification. A union value is null or {"type": value}, and a string in
	// a decimal holds its bytes.
	Standard
	// defaults is the dialect of field defaults: Plain unions and Standard decimals.
	defaults
)

// Unions and defaults can multiply the work for a document, so it has a budget: a fixed part and a part per byte.
const (
	baseSteps    = 1 << 20
	stepsPerByte = 64
)

// Encoder implements schema.Encoder. Once its buffers have grown, it allocates only for errors, strings with escapes
// and unusually long numbers and times.
type Encoder struct {
	root    *node
	dialect Dialect
	tokens  []token
	slots   []int // a stack with the token of each field of the open records; 0: absent
	out     []byte
	limit   int // of len(out)
	steps   int // remaining budget
	failure failure
	clock   int64 // see CheckUnits; 0: none
}

// failure is the last mismatch. Trying a union's branches causes many, so it is formatted only at the end.
type failure struct {
	want   *node
	got    []byte
	reason string
	path   []string // field names, innermost first
}

// NewEncoder returns an encoder for documents in the given dialect.
func (s *Schema) NewEncoder(d Dialect) *Encoder { return &Encoder{root: s.root, dialect: d} }

// CheckUnits makes a time type reject the given Unix time in nanoseconds, if it is written as a number of another unit.
func (e *Encoder) CheckUnits(unixNano int64) { e.clock = unixNano }

// Append implements schema.Encoder.
func (e *Encoder) Append(dst, document []byte) ([]byte, error) {
	if !json.Valid(document) {
		return dst, fmt.Errorf("invalid JSON: %w", json.Unmarshal(document, new(json.RawMessage)))
	}
	e.tokens, _ = tokenize(e.tokens[:0], document, 0)
	e.out, e.limit, e.slots, e.steps = dst, len(dst)+limit.Value, e.slots[:0], baseSteps+stepsPerByte*len(document)
	ok := e.value(e.root, 0, e.dialect, 0)
	switch {
	case e.steps < 0 || len(e.out) > e.limit:
		return dst, limit.ErrValue
	case !ok:
		return dst, e.failure.err()
	}
	return e.out, nil
}

func (f *failure) err() error {
	msg := f.reason
	if f.want != nil {
		msg = strings.TrimSuffix(fmt.Sprintf("want %v, got %.60s: %s", f.want, f.got, f.reason), ": ")
	}
	if len(f.path) == 0 {
		return fmt.Errorf("%s", msg)
	}
	slices.Reverse(f.path)
	return fmt.Errorf("field %q: %s", strings.Join(f.path, "."), msg)
}

// fail records that v is not a t, with an optional reason, and returns false.
func (e *Encoder) fail(t *node, v token, reason string) bool {
	e.failure = failure{t, v.text, reason, e.failure.path[:0]}
	return false
}

// failIn adds a field to the path of the failure and returns false.
func (e *Encoder) failIn(name string) bool {
	e.failure.path = append(e.failure.path, name)
	return false
}

// value encodes the token at index i as a t.
func (e *Encoder) value(t *node, i int, d Dialect, depth int) bool {
	v := e.tokens[i]
	cost := 1 + len(t.fields) + v.count
	if v.count == 0 {
		cost += len(v.text) / 16
	}
	if e.steps -= cost; e.steps < 0 || depth > limit.Depth || len(e.out) > e.limit {
		e.steps = -1
		return false
	}
	switch t.kind {
	case "null":
		return v.text[0] == 'n' || e.fail(t, v, "")
	case "boolean":
		switch v.text[0] {
		case 'f':
			return e.long(0)
		case 't':
			e.out = append(e.out, 1)
			return true
		}
	case "int", "long":
		return e.integer(t, v)
	case "float", "double":
		return e.float(t, v)
	case "string":
		if s, ok := v.unquote(); ok {
			return e.sized(s)
		}
	case "bytes", "fixed":
		return e.binary(t, i, d)
	case "enum":
		s, ok := v.unquote()
		if n, known := t.index[string(s)]; ok && known {
			return e.long(int64(n))
		}
	case "union":
		return e.union(t, i, d, depth)
	case "array":
		if v.text[0] == '[' {
			return e.block(t, i, d, depth)
		}
	case "map":
		if v.text[0] == '{' {
			return e.block(t, i, d, depth)
		}
	case "record":
		if v.text[0] == '{' {
			slots, tokens := len(e.slots), len(e.tokens)
			ok := e.record(t, i, d, depth)
			e.slots, e.tokens = e.slots[:slots], e.tokens[:tokens]
			return ok
		}
	}
	return e.fail(t, v, "")
}

func (e *Encoder) long(n int64) bool {
	e.out = binary.AppendVarint(e.out, n)
	return true
}

// sized writes b after its length.
func (e *Encoder) sized(b []byte) bool {
	e.out = append(binary.AppendVarint(e.out, int64(len(b))), b...)
	return true
}

func (e *Encoder) integer(t *node, v token) bool {
	if s, ok := v.unquote(); ok && t.logical != "" {
		if n, ok := timeValue(t.logical, s); ok {
			return e.long(n)
		}
		return e.fail(t, v, timeTypes[t.logical].hint)
	}
	if !v.isNumber() {
		return e.fail(t, v, "")
	}
	n, err := strconv.ParseInt(string(v.text), 10, 64)
	if err != nil || t.kind == "int" && n != int64(int32(n)) {
		return e.fail(t, v, "not an integer in the type's range")
	}
	if t.logical != "" && e.clock != 0 && inOtherUnit(n, e.clock, t.logical) {
		return e.fail(t, v, "the current time in another unit; use the type's unit, or a time as text")
	}
	return e.long(n)
}

func (e *Encoder) float(t *node, v token) bool {
	var f float64
	switch string(v.text) {
	case `"NaN"`:
		f = math.Float64frombits(0x7ff8 << 48) // Java's NaN, which the specification prescribes
	case `"Infinity"`:
		f = math.Inf(1)
	case `"-Infinity"`:
		f = math.Inf(-1)
	default:
		if !v.isNumber() {
			return e.fail(t, v, "")
		}
		var err error
		if f, err = strconv.ParseFloat(string(v.text), 64); err != nil || t.kind == "float" && math.IsInf(float64(float32(f)), 0) {
			return e.fail(t, v, "out of range")
		}
	}
	if t.kind == "float" {
		e.out = binary.LittleEndian.AppendUint32(e.out, math.Float32bits(float32(f)))
	} else {
		e.out = binary.LittleEndian.AppendUint64(e.out, math.Float64bits(f))
	}
	return true
}

// binary encodes bytes and fixed: in the form of their logical type, or from a string with one character per byte.
func (e *Encoder) binary(t *node, i int, d Dialect) bool {
	v := e.tokens[i]
	s, isString := v.unquote()
	switch t.logical {
	case "decimal", "big-decimal":
		if v.isNumber() {
			return e.decimal(t, v, v.text)
		}
		if d == Plain && isString && !slices.ContainsFunc(s, func(c byte) bool { return c < ' ' || c > '~' }) {
			return e.decimal(t, v, s)
		}
	case "uuid":
		if len(s) == uuidText && utf8.RuneCount(s) == uuidText {
			return e.uuid(t, v, s)
		}
	case "duration":
		if v.text[0] == '{' {
			return e.duration(t, i)
		}
	}
	n := utf8.RuneCount(s)
	if !isString || t.kind == "fixed" && n != t.size {
		return e.fail(t, v, "")
	}
	if t.kind == "bytes" {
		e.long(int64(n))
	}
	for _, r := range string(s) {
		if r > 0xff {
			return e.fail(t, v, `each character stands for one byte, from \u0000 to \u00ff`)
		}
		e.out = append(e.out, byte(r))
	}
	return true
}

func (e *Encoder) union(t *node, i int, d Dialect, depth int) bool {
	v, start := e.tokens[i], len(e.out)
	tried := 0
	if d != Standard || v.text[0] == 'n' {
		for n, b := range t.branches {
			if b.kind == "null" && v.text[0] != 'n' {
				continue
			}
			tried++
			if e.long(int64(n)) && e.value(b, i, d, depth+1) {
				return true
			}
			e.out = e.out[:start]
		}
	}
	if v.text[0] == '{' && v.count == 1 {
		name, _ := e.tokens[i+1].unquote()
		if n := t.branch(name); n >= 0 {
			return e.long(int64(n)) && e.value(t.branches[n], i+2, d, depth+1)
		}
	}
	switch {
	case tried == 1: // an optional value: the branch's own failure is more precise
		return false
	case d == Standard:
		return e.fail(t, v, `Avro's JSON encoding names the branch, as in {"string": "x"}`)
	}
	return e.fail(t, v, "")
}

// branch returns the index of the union's branch with the given type name, or -1. The namespace can be omitted if that
// is unambiguous.
func (t *node) branch(name []byte) int {
	short, matches := -1, 0
	for n, b := range t.branches {
		if b.typeName() == string(name) {
			return n
		}
		if b.name != "" && shortName(b.name) == string(name) {
			short, matches = n, matches+1
		}
	}
	if matches != 1 {
		return -1
	}
	return short
}

// block encodes an array or a map as one block.
func (e *Encoder) block(t *node, i int, d Dialect, depth int) bool {
	v := e.tokens[i]
	if v.count > 0 {
		e.long(int64(v.count))
	}
	for i++; i < v.next; i = e.tokens[i].next {
		if t.kind == "map" {
			name, _ := e.tokens[i].unquote()
			e.sized(name)
			i++
		}
		if !e.value(t.items, i, d, depth+1) {
			return false
		}
	}
	return e.long(0)
}

// record pushes slots and the tokens of defaults, which the caller pops.
func (e *Encoder) record(t *node, i int, d Dialect, depth int) bool {
	base, end := len(e.slots), e.tokens[i].next
	e.slots = slices.Grow(e.slots, len(t.fields))[:base+len(t.fields)]
	clear(e.slots[base:])
	for i++; i < end; i = e.tokens[i+1].next {
		name, _ := e.tokens[i].unquote()
		n, ok := t.index[string(name)]
		if !ok {
			return e.fail(t, e.tokens[i], "the record has no such field")
		}
		e.slots[base+n] = i + 1
	}
	for n, f := range t.fields {
		at, dialect := e.slots[base+n], d
		if at == 0 {
			if f.fallback == nil {
				e.fail(nil, token{}, "missing, and the schema has no default")
				return e.failIn(f.name)
			}
			at, dialect = len(e.tokens), defaults
			e.tokens, _ = tokenize(e.tokens, f.fallback, 0)
			e.steps -= len(f.fallback) / 16
		}
		if !e.value(f.of, at, dialect, depth+1) {
			return e.failIn(f.name)
		}
	}
	return true
}
