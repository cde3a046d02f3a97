// Package avro parses and compares Avro schemas, and converts between JSON documents and Avro's binary encoding
// (specification 1.12).
//
// Parsing is lax about names and defaults, as registries are: Validate checks a new schema further, and an invalid
// default fails only when it is used. As the specification requires, an unknown or invalid logical type is ignored.
package avro

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"unicode"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Schema is a parsed schema. It is immutable.
type Schema struct {
	root    *node
	named   map[string]*node // the types that this schema's own text defines, by full name
	uses    []*Schema
	forward bool  // the text uses a type before its definition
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
	original         *node          // of a root that repeats a referenced type: that type
	outlined         atomic.Pointer[[sha256.Size]byte]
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

// Parse parses the text of an .avsc file. It can use the named types of references, and of the schemas that they use. As
// in Apache Avro, it can have comments, and use a type before its definition.
func Parse(text []byte, references ...*Schema) (*Schema, error) {
	plain := jsontext.BlankComments(string(text))
	v, err := jsontext.Parse(plain)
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
	if len(bytes.TrimRight(plain, " \t\r\n")) < len(bytes.TrimRight(text, " \t\r\n")) {
		p.tolerate("a comment follows the schema, where Apache Avro allows none")
	}
	p.later = map[string]definition{}
	p.collect(v, "")
	p.names = 0
	if p.root, err = p.parse(v, "", 0); err != nil {
		return nil, err
	}
	for _, pair := range p.redefined {
		if !pair[1].repeats(pair[0]) {
			p.tolerate("the type %.100s is defined twice: refer to it by its name", pair[0].name)
		} else if pair[1] == p.root { // only there does Apache Avro return the earlier definition
			p.root.original = cmp.Or(pair[0].original, pair[0])
		}
	}
	return p.Schema, nil
}

// Cost returns an upper estimate of the memory for parsing a text, in bytes.
func Cost(text string) int64 {
	c := jsontext.Count(text, "name", "namespace")
	return 8*int64(len(text)) + 640*c.Objects + 64*c.Arrays + 320*c.Values + min(c.Values*c.LongestMarked, 2*maxNames)
}

// Validate returns the first reason for which Apache Avro would refuse a text that Parse tolerated, such as an invalid
// name or a union with two branches of one type. Like other registries, it accepts any namespace, and a default of
// another type than its field.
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
	later     map[string]definition // the first definition of each name in the text
	enclosing []*node               // the records whose fields are being parsed
	redefined [][2]*node            // the earlier and the later definition of a name
	names     int                   // total length of the full names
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
		return p.resolve(v, namespace, depth)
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

func (p *parser) resolve(name, namespace string, depth int) (*node, error) {
	if slices.Contains(primitives, name) {
		return &node{kind: name}, nil
	}
	qualified := p.fullName(name, namespace)
	for _, full := range []string{qualified, name} {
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
	if d, ok := p.later[qualified]; ok {
		return p.hoist(qualified, d, depth)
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
	if v, present := attributes["aliases"]; present && !isList(v) {
		p.tolerate(`"aliases" must be a list of names`)
	}
	for _, v := range take[[]any](attributes, "aliases") {
		if names == nil {
			names = map[string]bool{}
		}
		name, ok := v.(string)
		if !ok {
			p.tolerate(`"aliases" must be a list of names`)
		}
		names[p.fullName(name, namespace)] = true
	}
	return names
}

func isList(v any) bool {
	_, ok := v.([]any)
	return ok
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
	} else if s := p.owners[t.name]; s != nil {
		p.redefined = append(p.redefined, [2]*node{s.named[t.name], t})
	}
	p.named[t.name] = t // before its fields, which can refer to it
	namespace = namespaceOf(t.name)
	t.aliases = p.aliases(t.attributes, namespace)
	for _, alias := range slices.Sorted(maps.Keys(t.aliases)) {
		p.checkName("alias", shortName(alias))
	}
	return namespace
}

func shortName(full string) string { return full[strings.LastIndexByte(full, '.')+1:] }

func namespaceOf(full string) string { return full[:max(strings.LastIndexByte(full, '.'), 0)] }

// object parses a type that is written as a JSON object.
func (p *parser) object(v map[string]any, namespace string, depth int) (*node, error) {
	declared := take[any](v, "type")
	if name, ok := declared.(hoisted); ok {
		return p.named[string(name)], nil
	}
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
			p.tolerate(`a name, union or object is wrapped in {"type": …}: remove the wrapper`)
			return p.parse(declared, namespace, depth+1)
		}
	}
	if t.kind == "record" || t.items != nil {
		p.checkProperties(v)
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
		p.checkField(name, of, attributes)
		if attributes["order"] == "ascending" { // the default
			delete(attributes, "order")
		}
		t.index[name], t.fields = i, append(t.fields, field{name, of, fallback, p.aliases(attributes, ""), attributes})
	}
	return nil
}

// checkProperties checks the custom properties of a record, array or map, which Apache Avro converts to Java values.
func (p *parser) checkProperties(attributes map[string]any) {
	for key, v := range attributes {
		if key != "doc" && key != "aliases" && !slices.Contains(reserved, key) && hasHugeInteger(v) {
			p.tolerate("a property has an integer of more than 64 bits")
		}
	}
}

func hasHugeInteger(v any) bool {
	switch v := v.(type) {
	case json.Number:
		_, err := v.Int64()
		return err != nil && !strings.ContainsAny(string(v), ".eE")
	case []any:
		return slices.ContainsFunc(v, hasHugeInteger)
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(v)), hasHugeInteger)
	}
	return false
}

// checkField checks the attributes of a field that Apache Avro converts while it parses.
func (p *parser) checkField(name string, of *node, attributes map[string]any) {
	if v, present := attributes["order"]; present {
		if order, _ := v.(string); !slices.Contains([]string{"ascending", "descending", "ignore"}, strings.ToLower(order)) {
			p.tolerate(`the "order" of field %.100s must be ascending, descending or ignore`, name)
		}
	}
	if text, ok := attributes["default"].(string); ok && of.isFloat() {
		if _, ok := javaDouble(text); !ok {
			p.tolerate("the default of field %.100s is not a number", name)
		}
	}
}

func (t *node) isFloat() bool { return t.kind == "float" || t.kind == "double" }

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
