// Package avro parses Avro schemas and converts JSON documents to Avro's binary encoding (specification 1.12).
//
// Parsing is lax about names and defaults, as registries are: an invalid default fails only when it is used. As the
// specification requires, an unknown or invalid logical type is ignored.
package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema"
)

// Schema is a parsed schema. It is immutable.
type Schema struct {
	root  *node
	named map[string]*node // the types that this schema's own text defines, by full name
	uses  []*Schema
}

// node is one type. Named types can be recursive.
type node struct {
	kind             string // a primitive, "record", "enum", "array", "map", "union" or "fixed"
	name             string // full name of a record, enum or fixed
	logical          string // empty unless valid for kind
	precision, scale int    // decimal
	fields           []field
	index            map[string]int // position of each field or enum symbol
	items            *node          // array, map
	branches         []*node        // union
	size             int            // fixed
}

type field struct {
	name     string
	of       *node
	fallback []byte // the default as JSON; nil if there is none
}

const maxFixed = 1 << 20

var primitives = []string{"null", "boolean", "int", "long", "float", "double", "bytes", "string"}

// ErrUnknownType reports a type name that neither a schema nor its references define.
var ErrUnknownType = errors.New("unknown type")

// Parse parses the text of an .avsc file. It can use the named types of references, and of the schemas that they use.
func Parse(text []byte, references ...*Schema) (*Schema, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		return nil, err
	}
	if _, err := d.Token(); err != io.EOF {
		return nil, errors.New("there is more than one JSON document")
	}
	p := parser{Schema: &Schema{named: map[string]*node{}}, references: slices.Clone(references)}
	for i := 0; i < len(p.references); i++ {
		for _, s := range p.references[i].uses {
			if !slices.Contains(p.references, s) {
				p.references = append(p.references, s)
			}
		}
	}
	var err error
	if p.root, err = p.parse(v, "", 0); err != nil {
		return nil, err
	}
	return p.Schema, nil
}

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
	references []*Schema
}

func (p *parser) parse(v any, namespace string, depth int) (*node, error) {
	if depth > schema.MaxDepth {
		return nil, fmt.Errorf("types are nested more than %d levels deep", schema.MaxDepth)
	}
	switch v := v.(type) {
	case string:
		return p.resolve(v, namespace)
	case []any:
		t := &node{kind: "union"}
		for _, e := range v {
			branch, err := p.parse(e, namespace, depth+1)
			if err != nil {
				return nil, err
			}
			t.branches = append(t.branches, branch)
		}
		return t, nil
	case map[string]any:
		return p.object(v, namespace, depth)
	case nil:
		return nil, errors.New("a type is missing")
	}
	return nil, fmt.Errorf("%v is not a type", v)
}

func (p *parser) resolve(name, namespace string) (*node, error) {
	if slices.Contains(primitives, name) {
		return &node{kind: name}, nil
	}
	for _, full := range []string{fullName(name, namespace), name} {
		if t := p.named[full]; t != nil {
			return t, nil
		}
		for _, s := range p.references {
			if t := s.named[full]; t != nil {
				if !slices.Contains(p.uses, s) {
					p.uses = append(p.uses, s)
				}
				return t, nil
			}
		}
	}
	return nil, fmt.Errorf("%w %q", ErrUnknownType, name)
}

func fullName(name, namespace string) string {
	if namespace == "" || strings.Contains(name, ".") {
		return name
	}
	return namespace + "." + name
}

// object parses a type that is written as a JSON object.
func (p *parser) object(v map[string]any, namespace string, depth int) (*node, error) {
	kind, _ := v["type"].(string)
	t := &node{kind: kind}
	if ns, ok := v["namespace"].(string); ok {
		namespace = ns
	}
	if name, ok := v["name"].(string); ok && (kind == "record" || kind == "enum" || kind == "fixed") {
		t.name = fullName(name, namespace)
		if i := strings.LastIndexByte(t.name, '.'); i >= 0 {
			namespace = t.name[:i]
		}
		p.named[t.name] = t // before its fields, which can refer to it
	}
	var err error
	switch kind {
	case "record":
		err = p.fields(t, v["fields"], namespace, depth)
	case "enum":
		symbols, _ := v["symbols"].([]any)
		t.index = map[string]int{}
		for i, s := range slices.Backward(symbols) {
			text, _ := s.(string)
			t.index[text] = i
		}
	case "array":
		t.items, err = p.parse(v["items"], namespace, depth+1)
	case "map":
		t.items, err = p.parse(v["values"], namespace, depth+1)
	case "fixed":
		if t.size = natural(v["size"], maxFixed); t.size < 0 {
			return nil, fmt.Errorf("fixed %s: the size must be from 0 to %d, not %v", t.name, maxFixed, v["size"])
		}
	default:
		if !slices.Contains(primitives, kind) { // {"type": {"type": …}} or {"type": "Name"}
			return p.parse(v["type"], namespace, depth+1)
		}
	}
	t.annotate(v)
	return t, err
}

func (p *parser) fields(t *node, list any, namespace string, depth int) error {
	fields, _ := list.([]any)
	t.index = make(map[string]int, len(fields))
	for i, f := range fields {
		attributes, _ := f.(map[string]any)
		name, _ := attributes["name"].(string)
		if name == "" {
			return fmt.Errorf("record %s has a field without a name", t.name)
		}
		if _, ok := t.index[name]; ok {
			return fmt.Errorf("record %s has two fields named %q", t.name, name)
		}
		of, err := p.parse(attributes["type"], namespace, depth+1)
		if err != nil {
			return fmt.Errorf("field %s: %w", name, err)
		}
		var fallback []byte
		if v, ok := attributes["default"]; ok {
			fallback, _ = json.Marshal(v) // cannot fail: v was decoded from JSON
		}
		t.index[name], t.fields = i, append(t.fields, field{name, of, fallback})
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
		names := make([]string, len(t.branches))
		for i, b := range t.branches {
			names[i] = b.String()
		}
		return "one of [" + strings.Join(names, ", ") + "]"
	case t.kind == "fixed":
		return fmt.Sprintf("fixed %s of %d bytes", t.name, t.size)
	}
	return strings.TrimSpace(t.kind + " " + t.name)
}
