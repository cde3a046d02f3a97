package jsonschema

import (
	"encoding/json"
	"math"
	"math/big"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
)

// node is a schema with its references resolved and the differences between drafts removed. A value must satisfy all
// its constraints.
type node struct {
	types    types
	values   map[string]any // enum and const, by valueKey; nil if there is neither
	min, max bound
	multiple *big.Rat
	sizes    [len(sizes)][2]int64 // least and greatest
	pattern  string

	prefix []*node
	items  *node // those after the prefix
	unique bool

	properties, patterns map[string]*node
	additional           *node
	required             map[string]bool
	dependencies         []dependency

	all, any, one, not []*node // all includes the target of a $ref; not has at most one element
	conditional        []*node // the other schemas that can apply to the same value
	opaque             []opaque
	hasDefault         bool
	connectBytes       bool    // Kafka Connect's bytes or decimal, which its converter writes as a string or as a number
	evaluatesRest      [2]bool // by side: a keyword applies to all properties, or all items, that the node does not list
}

// anything and nothing are the schemas true and false.
var anything, nothing = func() (*node, *node) {
	top := &node{types: allTypes, sizes: unbounded}
	top.items, top.additional = top, top
	bottom := *top
	bottom.types = 0
	return top, &bottom
}()

func newNode(t types) *node {
	return &node{types: t, sizes: unbounded, items: anything, additional: anything}
}

// sizes are the things that keywords such as minLength count.
var sizes = [...]struct {
	name    string
	applies types
}{{"Length", stringType}, {"Items", arrayType}, {"Properties", objectType}}

var unbounded = [len(sizes)][2]int64{{0, math.MaxInt64}, {0, math.MaxInt64}, {0, math.MaxInt64}}

// dependency is a schema that applies to an object that has the property.
type dependency struct {
	property string
	schema   *node
}

// opaque is a keyword that is compared only with the same keyword of the writer.
type opaque struct {
	keyword  string
	applies  types
	text     string
	children []*node
	counts   [2]int64 // minContains and maxContains
}

// bound is a lower or upper bound of a number; a nil value is none.
type bound struct {
	value     *big.Rat
	exclusive bool
}

// implies reports whether b is at least as tight as other. sign is 1 for lower bounds and -1 for upper ones.
func (b bound) implies(other bound, sign int) bool {
	if other.value == nil || b.value == nil {
		return other.value == nil
	}
	order := sign * b.value.Cmp(other.value)
	return order > 0 || order == 0 && (b.exclusive || !other.exclusive)
}

// integral returns the inclusive bound that admits the same integers.
func (b bound) integral(sign int) bound {
	if b.value == nil {
		return b
	}
	n := new(big.Int).Div(b.value.Num(), b.value.Denom()) // rounded down
	if sign > 0 && (b.exclusive || !b.value.IsInt()) || sign < 0 && b.exclusive && b.value.IsInt() {
		n.Add(n, big.NewInt(int64(sign)))
	}
	return bound{value: new(big.Rat).SetInt(n)}
}

func (b bound) String() string {
	switch {
	case b.value == nil:
		return "none"
	case b.exclusive:
		return decimal(b.value) + " (exclusive)"
	}
	return decimal(b.value)
}

func decimal(r *big.Rat) string {
	digits, _ := r.FloatPrec()
	return r.FloatString(digits)
}

// types is a set of JSON types.
type types uint8

const (
	nullType types = 1 << iota
	booleanType
	integerType
	fractionType // the numbers that are not integers
	stringType
	arrayType
	objectType

	numberType = integerType | fractionType
	allTypes   = objectType<<1 - 1
)

var typesByName = map[string]types{"null": nullType, "boolean": booleanType, "integer": integerType,
	"number": numberType, "string": stringType, "array": arrayType, "object": objectType}

func (t types) String() string {
	switch t {
	case allTypes:
		return "any"
	case 0:
		return "none"
	}
	var names []string
	for _, name := range []string{"null", "boolean", "number", "integer", "string", "array", "object"} {
		if of := typesByName[name]; t&of != 0 && (name != "number" || t&fractionType != 0) {
			names, t = append(names, name), t&^of
		}
	}
	return strings.Join(names, " or ")
}

func typeOf(v any) types {
	switch v := v.(type) {
	case bool:
		return booleanType
	case string:
		return stringType
	case []any:
		return arrayType
	case object:
		return objectType
	case json.Number:
		if r := rational(v); r == nil {
			return numberType
		} else if r.IsInt() {
			return integerType
		}
		return fractionType
	}
	return nullType
}

// valueKey returns JSON for v. Scalars are equal exactly if their keys are.
func valueKey(v any) string {
	if n, ok := v.(json.Number); ok && strings.ContainsAny(string(n), ".eE-") {
		if r := rational(n); r != nil {
			return decimal(r)
		}
	}
	return string(jsontext.AppendCanonical(nil, v))
}

// literal returns a schema for exactly one value, with the constraints that follow from it.
func literal(key string, v any) *node {
	n := newNode(typeOf(v))
	n.values = map[string]any{key: v}
	switch v := v.(type) {
	case json.Number:
		r := rational(v)
		n.min, n.max, n.multiple = bound{value: r}, bound{value: r}, r
	case string:
		length := int64(utf8.RuneCountInString(v))
		n.sizes[0] = [2]int64{length, length}
	}
	return n
}
