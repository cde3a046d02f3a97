package jsonschema

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/big"
	"path"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
)

// Schema is a parsed schema. It is immutable.
type Schema struct {
	document   *document
	references map[string]*Schema
	root       *node
	invalid    error // see Validate
}

// ErrUnknownReference reports a $ref to a document that is not among a schema's references.
var ErrUnknownReference = errors.New("is not among the schema's references, and files and URLs are never opened")

// Parse parses a schema. references holds the direct and indirect references by name.
func Parse(text []byte, references map[string]*Schema) (*Schema, error) {
	d, err := parseDocument(text)
	if err != nil {
		return nil, err
	}
	p := parser{Schema: &Schema{document: d, references: references}, nodes: map[unsafe.Pointer]*node{}, byID: map[string]source{}}
	for _, name := range slices.Sorted(maps.Keys(references)) {
		p.byID[references[name].document.id] = source{references[name].document, name}
	}
	p.root = p.node(source{d, ""}, d.value)
	for i := 0; i < len(p.queue) && p.err == nil; i++ { // not recursive, because a chain of $refs can be long
		p.queue[i].read()
	}
	heights := map[*node]int{}
	for i := 0; i < len(p.queue) && p.err == nil; i++ {
		_, p.err = height(p.queue[i].n, heights, 0)
	}
	if p.err != nil {
		return nil, p.err
	}
	p.lowerUnevaluated()
	return p.Schema, nil
}

// AsReference returns a Schema that is good only as a reference of other schemas. It holds the document alone.
func (s *Schema) AsReference() *Schema { return &Schema{document: s.document} }

// Cost returns an upper estimate of the memory for parsing a text, in bytes.
func Cost(text string) int64 {
	c := jsontext.Count(text, "$id", "id", "$anchor", "$dynamicAnchor")
	return 8*int64(len(text)) + 900*c.Objects + 640*c.Arrays + 200*c.Values + 1024*c.Exponents +
		3*c.Marked*min(c.Marked*c.LongestMarked, maxURL)
}

// Validate returns the first malformed keyword, or $ref without a target. Parse ignores the former, and compares the
// latter by its text.
func (s *Schema) Validate() error { return s.invalid }

// Canonical returns the schema without whitespace and with sorted keys.
func (s *Schema) Canonical() []byte { return jsontext.AppendCanonical(nil, s.document.value) }

// Normal is Canonical with one spelling for all numbers of one value, because client libraries respell them.
func (s *Schema) Normal() []byte {
	return jsontext.AppendSorted(nil, s.document.value, jsontext.ByValue)
}

// Title returns the schema's title, or "".
func (s *Schema) Title() string {
	root, _ := s.document.value.(object)
	title, _ := root["title"].(string)
	return title
}

// source is a document and the name of its reference.
type source struct {
	*document
	name string
}

type parser struct {
	*Schema
	nodes map[unsafe.Pointer]*node
	byID  map[string]source
	queue []*keywords
	rests []rest
	err   error
}

// maxNodes bounds the subschemas of a schema and its references.
const maxNodes = 100_000

// node returns the node of a schema, which is filled in later.
func (p *parser) node(from source, v any) *node {
	o, ok := v.(object)
	switch {
	case v == false:
		return nothing
	case !ok || len(o) == 0:
		return anything
	case len(p.queue) >= maxNodes:
		p.err = fmt.Errorf("the schema and its references have more than %d subschemas", maxNodes)
		return anything
	case p.nodes[identity(o)] == nil:
		p.nodes[identity(o)] = newNode(allTypes)
		p.queue = append(p.queue, &keywords{p, from, o, p.nodes[identity(o)]})
	}
	return p.nodes[identity(o)]
}

// maxHeight bounds a chain of schemas that apply to the same value.
const maxHeight = 256

// height rejects a schema that applies itself to the same value, which no validator can evaluate.
func height(n *node, heights map[*node]int, depth int) (int, error) {
	h, seen := heights[n]
	if seen && h == 0 {
		return 0, errors.New("a $ref leads back to itself without a step into a property or item")
	}
	if !seen && depth <= maxHeight {
		heights[n], h = 0, 1
		for _, child := range slices.Concat(n.all, n.any, n.one, n.not, n.conditional) {
			below, err := height(child, heights, depth+1)
			if err != nil {
				return 0, err
			}
			h = max(h, below+1)
		}
		heights[n] = h
	}
	if depth+h > maxHeight {
		return 0, fmt.Errorf("a chain of $refs and combinators is longer than %d", maxHeight)
	}
	return h, nil
}

// keywords reads one schema object into its node.
type keywords struct {
	p    *parser
	from source
	o    object
	n    *node
}

// since gives the first draft of the keywords that draft 4 lacks. Earlier drafts ignore them.
var since = map[string]int{
	"const": 6, "contains": 6, "propertyNames": 6, "if": 7, "then": 7, "else": 7,
	"dependentRequired": 2019, "dependentSchemas": 2019, "minContains": 2019, "maxContains": 2019, "$recursiveRef": 2019,
	"unevaluatedProperties": 2019, "unevaluatedItems": 2019, "prefixItems": 2020, "$dynamicRef": 2020,
}

func (k *keywords) has(key string) bool {
	_, ok := k.o[key]
	return ok && k.from.draft >= since[key]
}

func (k *keywords) malformed(key, want string) {
	if k.p.invalid == nil && k.from.document == k.p.document {
		k.p.invalid = fmt.Errorf("%q must be %s, not %.60s", key, want, jsontext.AppendCanonical(nil, k.o[key]))
	}
}

// get returns the value of a keyword, if it is present and a T.
func get[T any](k *keywords, key, want string) (v T, ok bool) {
	if k.has(key) {
		if v, ok = k.o[key].(T); !ok {
			k.malformed(key, want)
		}
	}
	return v, ok
}

func (k *keywords) child(key string, v any) *node {
	if _, ok := v.(object); !ok && v != true && v != false {
		k.malformed(key, "made of schemas")
	}
	return k.p.node(k.from, v)
}

func (k *keywords) schema(key string) *node {
	if !k.has(key) {
		return anything
	}
	return k.child(key, k.o[key])
}

func (k *keywords) schemas(key string) (nodes []*node) {
	list, _ := get[[]any](k, key, "a list of schemas")
	for _, v := range list {
		nodes = append(nodes, k.child(key, v))
	}
	return nodes
}

func (k *keywords) schemaMap(key string) map[string]*node {
	o, _ := get[object](k, key, "an object")
	if len(o) == 0 {
		return nil
	}
	nodes := make(map[string]*node, len(o))
	for _, name := range slices.Sorted(maps.Keys(o)) {
		nodes[name] = k.child(key, o[name])
	}
	return nodes
}

func (k *keywords) names(key string, list []any) map[string]bool {
	if len(list) == 0 {
		return nil
	}
	set := map[string]bool{}
	for _, v := range list {
		if name, ok := v.(string); ok {
			set[name] = true
		} else {
			k.malformed(key, "a list of strings")
		}
	}
	return set
}

// rational converts a number. It returns nil for one that is so large or precise that arithmetic would be slow.
func rational(n json.Number) *big.Rat {
	if _, exponent, ok := strings.Cut(strings.ToLower(string(n)), "e"); len(n) > 400 {
		return nil
	} else if e, err := strconv.Atoi(exponent); ok && (err != nil || e < -400 || e > 400) {
		return nil
	}
	r, _ := new(big.Rat).SetString(string(n))
	return r
}

func (k *keywords) number(key string) *big.Rat {
	n, ok := get[json.Number](k, key, "a number")
	if !ok {
		return nil
	}
	r := rational(n)
	if r == nil {
		k.p.err = fmt.Errorf("%q has more than 400 digits", key)
	}
	return r
}

// bound reads a pair such as minimum and exclusiveMinimum. sign is 1 for a lower bound and -1 for an upper one.
func (k *keywords) bound(key, exclusive string, sign int) bound {
	b := bound{value: k.number(key)}
	if flag, ok := k.o[exclusive].(bool); ok { // draft 4
		b.exclusive = flag && b.value != nil
	} else if other := (bound{k.number(exclusive), true}); other.value != nil && other.implies(b, sign) {
		return other
	}
	return b
}

func (k *keywords) read() {
	for _, key := range refKeywords {
		if ref, ok := get[string](k, key, "a string"); ok {
			k.reference(ref)
			if k.from.draft < 2019 { // the other keywords have no effect
				return
			}
		}
	}
	n := k.n
	k.readTypes()
	k.readValues()
	n.min, n.max = k.bound("minimum", "exclusiveMinimum", 1), k.bound("maximum", "exclusiveMaximum", -1)
	if n.multiple = k.number("multipleOf"); n.multiple != nil && n.multiple.Sign() <= 0 {
		n.multiple = nil
		k.malformed("multipleOf", "positive")
	}
	for i, size := range sizes {
		n.sizes[i] = k.counts(size.name, 0)
	}
	n.pattern, _ = get[string](k, "pattern", "a string")
	n.unique, _ = get[bool](k, "uniqueItems", "true or false")
	if _, tuple := k.o["items"].([]any); tuple && k.from.draft < 2020 {
		n.prefix, n.items = k.schemas("items"), k.schema("additionalItems")
		n.evaluatesRest[itemSide] = k.has("additionalItems")
	} else {
		n.prefix, n.items = k.schemas("prefixItems"), k.schema("items")
		n.evaluatesRest[itemSide] = k.has("items")
	}
	n.properties, n.patterns = k.schemaMap("properties"), k.schemaMap("patternProperties")
	n.additional, n.evaluatesRest[propertySide] = k.schema("additionalProperties"), k.has("additionalProperties")
	n.connectBytes = k.o["connect.type"] == "bytes"
	required, _ := get[[]any](k, "required", "a list of strings")
	n.required = k.names("required", required)
	_, n.hasDefault = k.o["default"]
	n.all, n.any, n.one = append(n.all, k.schemas("allOf")...), k.schemas("anyOf"), k.schemas("oneOf")
	if k.has("not") {
		n.not = []*node{k.schema("not")}
	}
	k.readDependencies()
	k.readOpaque()
	k.readUnevaluated()
}

// counts reads a pair such as minItems and maxItems. least is the default of the first.
func (k *keywords) counts(name string, least int64) [2]int64 {
	counts := [2]int64{least, math.MaxInt64}
	for end, key := range [2]string{"min" + name, "max" + name} {
		if r := k.number(key); r != nil && (!r.IsInt() || r.Sign() < 0) {
			k.malformed(key, "a whole number")
		} else if r != nil {
			counts[end] = math.MaxInt64
			if r.Num().IsInt64() {
				counts[end] = r.Num().Int64()
			}
		}
	}
	return counts
}

func (k *keywords) readTypes() {
	if !k.has("type") {
		return
	}
	list, ok := k.o["type"].([]any)
	if !ok {
		list = []any{k.o["type"]}
	}
	k.n.types = 0
	for _, v := range list {
		name, _ := v.(string)
		if typesByName[name] == 0 {
			k.malformed("type", "null, boolean, integer, number, string, array, object or a list of them")
		}
		k.n.types |= cmp.Or(typesByName[name], allTypes)
	}
}

func (k *keywords) readValues() {
	list, listed := get[[]any](k, "enum", "a list")
	if k.has("const") {
		constant := valueKey(k.o["const"])
		if listed && !slices.ContainsFunc(list, func(v any) bool { return valueKey(v) == constant }) {
			k.n.types = 0
		}
		list, listed = []any{k.o["const"]}, true
	}
	if listed {
		k.n.values = make(map[string]any, len(list))
		var present types
		for _, v := range list {
			k.n.values[valueKey(v)], present = v, present|typeOf(v)
		}
		k.n.types &= present
	}
}

func (k *keywords) readDependencies() {
	for _, key := range []string{"dependencies", "dependentRequired", "dependentSchemas"} {
		o, _ := get[object](k, key, "an object")
		for _, name := range slices.Sorted(maps.Keys(o)) {
			dependent := newNode(allTypes)
			if list, ok := o[name].([]any); ok {
				dependent.required = k.names(key, list)
			} else {
				dependent = k.child(key, o[name])
			}
			k.n.dependencies = append(k.n.dependencies, dependency{name, dependent})
			k.n.conditional = append(k.n.conditional, dependent)
		}
	}
}

func (k *keywords) readOpaque() {
	add := func(key string, applies types, text any, children ...*node) {
		if k.has(key) {
			k.n.opaque = append(k.n.opaque, opaque{keyword: key, applies: applies,
				text: string(jsontext.AppendCanonical(nil, text)), children: children})
		}
	}
	add("format", stringType, k.o["format"])
	add("propertyNames", objectType, nil, k.schema("propertyNames"))
	if k.has("contains") {
		k.n.opaque = append(k.n.opaque, opaque{keyword: "contains", applies: arrayType, children: []*node{k.schema("contains")},
			counts: k.counts("Contains", 1)})
	}
	if k.has("if") {
		branches := []*node{k.schema("if"), k.schema("then"), k.schema("else")}
		add("if", allTypes, nil, branches...)
		k.n.conditional = append(k.n.conditional, branches...)
	}
}

// reference adds the target of a $ref to the node.
func (k *keywords) reference(ref string) {
	address, fragment, err := join(cmp.Or(k.from.bases[identity(k.o)], noBase), ref)
	if err != nil {
		k.p.err = fmt.Errorf("$ref: %w", err)
		return
	}
	in, resource := k.from, address.String()
	if _, local := in.targets[resource]; !local {
		if isMetaschema(resource) {
			k.dangling(ref, nil)
			return
		}
		written, _, _ := strings.Cut(ref, "#")
		in = k.p.byID[resource]
		for _, name := range []string{path.Clean(written), sibling(k.from.name, written), resource, written} {
			if s := k.p.references[name]; s != nil {
				in = source{s.document, name}
			}
		}
		if in.document == nil {
			k.dangling(ref, fmt.Errorf("the $ref %.200q %w", ref, ErrUnknownReference))
			return
		}
		resource = cmp.Or(in.id, noBase.String())
	}
	target, ok := in.find(resource, fragment)
	if _, isObject := target.(object); !ok || !isObject && target != true && target != false {
		k.dangling(ref, fmt.Errorf("the $ref %.200q does not lead to exactly one schema", ref))
		return
	}
	k.n.all = append(k.n.all, k.p.node(in, target))
}

// dangling adds a $ref whose target is unknown. Other registries fetch a URL, or never follow a $ref.
func (k *keywords) dangling(ref string, invalid error) {
	k.n.opaque = append(k.n.opaque, opaque{keyword: "$ref", applies: allTypes, text: ref})
	k.p.invalid = cmp.Or(k.p.invalid, invalid)
}
