// Package avro parses and compares Avro schemas, and converts between JSON documents and Avro's binary encoding
// (specification 1.12).
//
// Parsing is lax about names and defaults, as registries are: Validate checks a new schema further, and an invalid
// default fails only when it is used. As the specification requires, an unknown or invalid logical type is ignored.
package avro

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Schema is a parsed schema. It is immutable.
type Schema struct {
	root    *node
	named   map[string]*node // the types that this schema's own text defines, by full name
	uses    []*Schema
	invalid error // the first violation of the specification that Parse tolerated
}

// node is one type. Named types can be recursive.
type node struct {
	kind             string  // a primitive, "record", "enum", "array", "map", "union" or "fixed"
	name             string  // full name of a record, enum or fixed
	owner            *Schema // that defines the name
	aliases          map[string]bool
	logical          string // empty unless valid for kind
	precision, scale int    // decimal
	fields           []field
	symbols          []string
	index            map[string]int // position of each field or enum symbol
	items            *node          // array, map
	branches         []*node        // union
	ambiguous        jsonKinds      // union: the kinds of JSON value that several branches accept
	size             int            // fixed
	attributes       map[string]any // as written, without those that the fields above represent exactly
}

type field struct {
	name       string
	of         *node
	fallback   []byte // the default as JSON; nil if there is none
	aliases    map[string]bool
	attributes map[string]any
}

const maxFixed = 1 << 20

var primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// ErrUnknownType reports a type name that neither a schema nor its references define.
var ErrUnknownType = errors.New("unknown type")

// Parse parses the text of an .avsc file. It can use the named types of references, and of the schemas that they use.
func Parse(text []byte, references ...*Schema) (*Schema, error) {
	v, err := jsontext.Parse(text)
	if err != nil {
		return nil, err
	}
	p := parser{Schema: &Schema{named: map[string]*node{}}, owners: map[string]*Schema{}, used: map[*Schema]bool{}}
	seen := map[*Schema]bool{}
	for queue := slices.Clone(references); len(queue) > 0; queue = queue[1:] {
		if s := queue[0]; !seen[s] {
			seen[s], queue = true, append(queue, s.uses...)
			for name := range s.named {
				p.owners[name] = cmp.Or(p.owners[name], s)
			}
		}
	}
	if p.root, err = p.parse(v, "", 0); err != nil {
		return nil, err
	}
	for _, pair := range p.redefined {
		if !pair[1].repeats(pair[0]) {
			p.tolerate("the type %.100s is defined twice: refer to it by its name", pair[0].name)
		}
	}
	return p.Schema, nil
}

// Validate returns the first violation of the specification that Parse tolerated, such as an invalid name or a union
// with two branches of one type. Like other registries, it accepts any namespace and any default.
func (s *Schema) Validate() error { return s.invalid }

// TypeName returns the full name of the schema's type, or its kind if it has no name.
func (s *Schema) TypeName() string { return s.root.typeName() }

func (t *node) typeName() string { return cmp.Or(t.name, t.kind) }

// Name returns the full name of the schema's type. For an unnamed type, such as a union of records, it returns the
// alphabetically first name that the schema defines, or "".
func (s *Schema) Name() string {
	if s.root.name != "" || len(s.named) == 0 {
		return s.root.name
	}
	return slices.Min(slices.Collect(maps.Keys(s.named)))
}

// Uses returns the references whose types the schema's text names, in order of first use.
func (s *Schema) Uses() []*Schema { return slices.Clone(s.uses) }

type parser struct {
	*Schema
	owners    map[string]*Schema // the reference that defines each type
	used      map[*Schema]bool
	enclosing []*node    // the records whose fields are being parsed
	redefined [][2]*node // the earlier and the later definition of a name
	names     int        // total length of the full names
}

// maxNames bounds the full names of a schema, each of which can repeat a long namespace.
const maxNames = 16 * limit.Text

// tolerate notes a violation of the specification for Validate.
func (p *parser) tolerate(format string, args ...any) {
	if p.invalid == nil {
		p.invalid = fmt.Errorf(format, args...)
	}
}

func (p *parser) checkName(what, name string) {
	for i, r := range name {
		if r != '_' && !unicode.IsLetter(r) && (i == 0 || !unicode.IsDigit(r)) {
			p.tolerate("the %s %.100q is invalid: use letters, digits and underscores, and no digit first", what, name)
		}
	}
	if name == "" {
		p.tolerate("a %s is missing", what)
	}
}

func (p *parser) parse(v any, namespace string, depth int) (*node, error) {
	if depth > limit.Depth {
		return nil, limit.ErrDepth
	}
	if p.names > maxNames {
		return nil, errors.New("the full names of the types are too long in total")
	}
	switch v := v.(type) {
	case string:
		return p.resolve(v, namespace)
	case []any:
		return p.union(v, namespace, depth)
	case map[string]any:
		return p.object(v, namespace, depth)
	case nil:
		return nil, errors.New("a type is missing")
	}
	return nil, fmt.Errorf("%v is not a type", v)
}

func (p *parser) union(branches []any, namespace string, depth int) (*node, error) {
	t := &node{kind: "union"}
	names := map[string]bool{}
	var accepted jsonKinds
	for _, v := range branches {
		b, err := p.parse(v, namespace, depth+1)
		if err != nil {
			return nil, err
		}
		if b.kind == "union" {
			p.tolerate("a union cannot directly contain a union")
		} else if names[b.typeName()] {
			p.tolerate("a union contains %.100s twice", b.typeName())
		}
		names[b.typeName()], t.branches = true, append(t.branches, b)
		t.ambiguous |= accepted & b.accepts()
		accepted |= b.accepts()
	}
	return t, nil
}

func (p *parser) resolve(name, namespace string) (*node, error) {
	if slices.Contains(primitives, name) {
		return &node{kind: name}, nil
	}
	for _, full := range []string{p.fullName(name, namespace), name} {
		if t := p.named[full]; t != nil {
			return t, nil
		}
		if s := p.owners[full]; s != nil {
			if !p.used[s] {
				p.used[s], p.uses = true, append(p.uses, s)
			}
			return s.named[full], nil
		}
	}
	return nil, fmt.Errorf("%w %.100q", ErrUnknownType, name)
}

func (p *parser) fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") || p.names > maxNames {
		return strings.TrimPrefix(name, ".")
	}
	p.names += len(namespace)
	return namespace + "." + name
}

// take removes an attribute and returns its value, or the zero value if it is not a T.
func take[T any](attributes map[string]any, key string) T {
	v, _ := attributes[key].(T)
	delete(attributes, key)
	return v
}

// aliases takes the aliases of a type or field.
func (p *parser) aliases(attributes map[string]any, namespace string) (names map[string]bool) {
	for _, v := range take[[]any](attributes, "aliases") {
		if names == nil {
			names = map[string]bool{}
		}
		name, _ := v.(string)
		names[p.fullName(name, namespace)] = true
	}
	return names
}

// define takes the name of a record, enum or fixed, and returns the namespace of the types inside it.
func (p *parser) define(t *node, namespace string) string {
	if _, ok := t.attributes["namespace"].(string); ok {
		namespace = take[string](t.attributes, "namespace")
	}
	name := take[string](t.attributes, "name")
	p.checkName(t.kind+" name", shortName(name))
	if name == "" {
		return namespace
	}
	t.name, t.owner = p.fullName(name, namespace), p.Schema
	if slices.Contains(primitives, t.name) {
		p.tolerate("%s is the name of a primitive type", t.name)
	}
	if earlier := p.named[t.name]; slices.Contains(p.enclosing, earlier) {
		p.tolerate("the type %.100s is defined twice: refer to it by its name", t.name)
	} else if earlier != nil {
		p.redefined = append(p.redefined, [2]*node{earlier, t})
	}
	p.named[t.name] = t // before its fields, which can refer to it
	namespace = t.name[:max(strings.LastIndexByte(t.name, '.'), 0)]
	t.aliases = p.aliases(t.attributes, namespace)
	return namespace
}

// repeats reports whether t defines the same type as an earlier definition, which Apache Avro allows. Named types inside
// it are compared by name; their own definitions are checked separately.
func (t *node) repeats(earlier *node) bool {
	same := func(a, b *node) bool { return a == b || a.name == b.name && (a.name != "" || a.repeats(b)) }
	sameField := func(a, b field) bool {
		return a.name == b.name && bytes.Equal(a.fallback, b.fallback) && same(a.of, b.of)
	}
	return t.kind == earlier.kind && t.size == earlier.size && t.String() == earlier.String() && same(t.items, earlier.items) &&
		slices.Equal(t.symbols, earlier.symbols) && slices.EqualFunc(t.branches, earlier.branches, same) &&
		slices.EqualFunc(t.fields, earlier.fields, sameField)
}

func shortName(full string) string { return full[strings.LastIndexByte(full, '.')+1:] }

// object parses a type that is written as a JSON object.
func (p *parser) object(v map[string]any, namespace string, depth int) (*node, error) {
	declared := take[any](v, "type")
	kind, _ := declared.(string)
	t := &node{kind: kind, attributes: v}
	var err error
	switch kind {
	case "record", "error":
		t.kind = "record"
		err = p.fields(t, take[any](v, "fields"), p.define(t, namespace), depth)
	case "enum":
		p.define(t, namespace)
		p.symbols(t, take[any](v, "symbols"))
	case "array":
		t.items, err = p.parse(take[any](v, "items"), namespace, depth+1)
	case "map":
		t.items, err = p.parse(take[any](v, "values"), namespace, depth+1)
	case "fixed":
		p.define(t, namespace)
		if t.size = natural(v["size"], maxFixed); t.size < 0 {
			return nil, fmt.Errorf("fixed %s: the size must be from 0 to %d, not %v", t.name, maxFixed, v["size"])
		}
	default:
		if !slices.Contains(primitives, kind) { // {"type": {"type": …}} or {"type": "Name"}
			return p.parse(declared, namespace, depth+1)
		}
	}
	t.annotate(v)
	return t, err
}

func (p *parser) symbols(t *node, list any) {
	symbols, ok := list.([]any)
	if !ok {
		p.tolerate(`enum %.100s has no list of "symbols"`, t.name)
	}
	t.index = make(map[string]int, len(symbols))
	for i, v := range symbols {
		symbol, _ := v.(string)
		p.checkName("symbol", symbol)
		if _, twice := t.index[symbol]; twice {
			p.tolerate("enum %.100s has the symbol %.100q twice", t.name, symbol)
		} else {
			t.index[symbol] = i
		}
		t.symbols = append(t.symbols, symbol)
	}
	if _, ok := t.attributes["default"].(string); ok && !t.hasDefaultSymbol() {
		p.tolerate("the default of enum %.100s is not one of its symbols", t.name)
	}
}

func (t *node) hasDefaultSymbol() bool {
	symbol, isString := t.attributes["default"].(string)
	_, known := t.index[symbol]
	return isString && known
}

func (p *parser) fields(t *node, list any, namespace string, depth int) error {
	fields, ok := list.([]any)
	if !ok {
		p.tolerate(`record %.100s has no list of "fields"`, t.name)
	}
	t.index, p.enclosing = make(map[string]int, len(fields)), append(p.enclosing, t)
	defer func() { p.enclosing = p.enclosing[:len(p.enclosing)-1] }()
	for i, f := range fields {
		attributes, _ := f.(map[string]any)
		name := take[string](attributes, "name")
		if name == "" {
			return fmt.Errorf("record %s has a field without a name", t.name)
		}
		if _, ok := t.index[name]; ok {
			return fmt.Errorf("record %s has two fields named %q", t.name, name)
		}
		p.checkName("field name", name)
		of, err := p.parse(take[any](attributes, "type"), namespace, depth+1)
		if err != nil {
			return fmt.Errorf("field %s: %w", name, err)
		}
		var fallback []byte
		if v, ok := attributes["default"]; ok {
			fallback, _ = json.Marshal(v) // cannot fail: v was decoded from JSON
		}
		if attributes["order"] == "ascending" { // the default
			delete(attributes, "order")
		}
		t.index[name], t.fields = i, append(t.fields, field{name, of, fallback, p.aliases(attributes, ""), attributes})
	}
	return nil
}

// natural returns v if it is an integer from 0 to limit, and otherwise -1.
func natural(v any, limit int64) int {
	number, _ := v.(json.Number)
	if n, err := number.Int64(); err == nil && n >= 0 && n <= limit {
		return int(n)
	}
	return -1
}

// String describes the type for error messages.
func (t *node) String() string {
	switch {
	case t.logical == "decimal":
		return fmt.Sprintf("decimal(%d, %d)", t.precision, t.scale)
	case t.logical != "":
		return t.logical
	case t.kind == "union":
		var names []string
		for _, b := range t.branches {
			if len(names) == 10 {
				names = append(names, "…")
				break
			}
			names = append(names, b.String())
		}
		return "one of [" + strings.Join(names, ", ") + "]"
	case t.kind == "fixed":
		return fmt.Sprintf("fixed %.100s of %d bytes", t.name, t.size)
	}
	return strings.TrimSpace(fmt.Sprintf("%s %.100s", t.kind, t.name))
}
