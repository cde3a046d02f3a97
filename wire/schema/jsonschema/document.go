// Package jsonschema parses and compares JSON Schemas of the drafts 4, 6, 7, 2019-09 and 2020-12, and validates
// documents. A schema that names no known draft is read as draft 7.
//
// Parsing and comparing are bounded and safe for a broker. Validation is a library's and has no work limit, so it is
// for command-line tools.
package jsonschema

import (
	"errors"
	"fmt"
	"net/url"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

type object = map[string]any

// identity tells the objects of a parsed document apart.
func identity(o object) unsafe.Pointer { return reflect.ValueOf(o).UnsafePointer() }

// document is the JSON of one schema, with an index of the places that a $ref can name.
type document struct {
	value   any
	draft   int
	id      string
	targets map[string]object           // by URL; that of an anchor has a fragment
	bases   map[unsafe.Pointer]*url.URL // of the objects with a $ref
	refs    []string                    // each $ref as written
}

const maxURL = 1000

var drafts = map[string]int{"draft-04": 4, "draft-06": 6, "draft-07": 7, "2019-09": 2019, "2020-12": 2020}

// schemaMaps are the keywords whose values map names to schemas, and dataKeywords those whose values are not schemas.
var (
	schemaMaps = map[string]bool{"properties": true, "patternProperties": true, "definitions": true, "$defs": true,
		"dependencies": true, "dependentSchemas": true}
	dataKeywords = map[string]bool{"enum": true, "const": true, "default": true, "examples": true}
)

func parseDocument(text []byte) (*document, error) {
	v, err := jsontext.Parse(text)
	if err != nil {
		return nil, err
	}
	d := &document{value: v, draft: 7, targets: map[string]object{}, bases: map[unsafe.Pointer]*url.URL{}}
	if _, ok := v.(bool); ok {
		return d, nil
	}
	root, ok := v.(object)
	if !ok {
		return nil, errors.New("a JSON Schema is an object, true or false")
	}
	declared, _ := root["$schema"].(string)
	for name, draft := range drafts {
		if strings.HasSuffix(strings.TrimSuffix(declared, "#"), name+"/schema") {
			d.draft = draft
		}
	}
	d.targets[noBase.String()] = root
	return d, d.index(root, noBase, 0)
}

// noBase is the URL of a document without an $id.
var noBase = &url.URL{Scheme: "schema", Path: "/"}

// join resolves a reference against base, and returns the result without its fragment.
func join(base *url.URL, reference string) (resolved *url.URL, fragment string, err error) {
	reference, fragment, _ = strings.Cut(reference, "#")
	if unescaped, err := url.PathUnescape(fragment); err == nil {
		fragment = unescaped
	}
	if reference == "" {
		return base, fragment, nil
	}
	if resolved, err = base.Parse(reference); err != nil || len(resolved.String()) > maxURL {
		return nil, "", fmt.Errorf("%.100q is not a URL of at most %d bytes", reference, maxURL)
	}
	return resolved, fragment, nil
}

func (d *document) index(v any, base *url.URL, depth int) error {
	if list, ok := v.([]any); ok {
		for _, item := range list {
			if err := d.index(item, base, depth); err != nil {
				return err
			}
		}
	}
	o, ok := v.(object)
	if !ok {
		return nil
	}
	if depth > limit.Depth {
		return limit.ErrDepth
	}
	base, err := d.identify(o, base, depth == 0)
	if err != nil {
		return err
	}
	for key, child := range o {
		if schemas, ok := child.(object); ok && schemaMaps[key] {
			list := make([]any, 0, len(schemas))
			for _, s := range schemas {
				list = append(list, s)
			}
			child = list
		}
		if !dataKeywords[key] {
			if err := d.index(child, base, depth+1); err != nil {
				return err
			}
		}
	}
	return nil
}

// identify records an object's $id, anchors and $ref, and returns the base URL of what is inside it.
func (d *document) identify(o object, base *url.URL, isRoot bool) (*url.URL, error) {
	key := "$id"
	if d.draft == 4 {
		key = "id"
	}
	anchors := []any{o["$anchor"], o["$dynamicAnchor"]}
	if id, ok := o[key].(string); ok && (d.draft >= 2019 || o["$ref"] == nil || isRoot) {
		inner, fragment, err := join(base, id)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		if inner != base {
			d.name(inner.String(), o)
		}
		base, anchors = inner, append(anchors, fragment)
		if isRoot {
			d.id = base.String()
		}
	}
	for _, v := range anchors {
		if anchor, _ := v.(string); anchor != "" && anchor[0] != '/' {
			d.name(base.String()+"#"+anchor, o)
		}
	}
	for _, key := range refKeywords {
		if ref, ok := o[key].(string); ok {
			d.bases[identity(o)], d.refs = base, append(d.refs, ref)
		}
	}
	return base, nil
}

// name records the target of a URL. Generators repeat IDs, so a duplicate is an error only for a $ref that uses it.
func (d *document) name(address string, o object) {
	if other, ok := d.targets[address]; ok && identity(other) != identity(o) {
		o = nil
	}
	d.targets[address] = o
}

// refKeywords refer to another schema. The dynamic ones are read like $ref, which is what they mean unless a schema
// overrides the anchor of one that it references.
var refKeywords = []string{"$ref", "$recursiveRef", "$dynamicRef"}

// find returns the value at a fragment of the resource with the given URL.
func (d *document) find(resource, fragment string) (v any, ok bool) {
	if fragment != "" && fragment[0] != '/' {
		return d.targets[resource+"#"+fragment], d.targets[resource+"#"+fragment] != nil
	}
	v, ok = d.targets[resource], d.targets[resource] != nil
	if resource == d.id || resource == noBase.String() {
		v, ok = d.value, true
	}
	for _, step := range strings.Split(fragment, "/")[1:] {
		switch parent := v.(type) {
		case object:
			v, ok = parent[strings.ReplaceAll(strings.ReplaceAll(step, "~1", "/"), "~0", "~")]
		case []any:
			i, err := strconv.Atoi(step)
			if ok = err == nil && i >= 0 && i < len(parent); ok {
				v = parent[i]
			}
		default:
			return nil, false
		}
		if !ok {
			return nil, false
		}
	}
	return v, ok
}

// Imports returns the other documents that the $refs of a schema name, as written.
func Imports(text []byte) ([]string, error) {
	d, err := parseDocument(text)
	if err != nil {
		return nil, err
	}
	var names []string
	base, _, _ := join(noBase, d.id)
	for _, ref := range d.refs {
		name, _, _ := strings.Cut(ref, "#")
		resolved, _, err := join(base, name)
		if err != nil {
			return nil, err
		}
		if _, local := d.targets[resolved.String()]; !local && name != "" && !isMetaschema(name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

func isMetaschema(address string) bool {
	_, rest, _ := strings.Cut(address, "://")
	return strings.HasPrefix(rest, "json-schema.org/")
}

// sibling returns the name of a document that the document named from refers to by a relative path.
func sibling(from, relative string) string {
	if base, err := url.Parse(from); err == nil && base.IsAbs() {
		if resolved, err := base.Parse(relative); err == nil {
			return resolved.String()
		}
	}
	return path.Join(path.Dir(from), relative)
}
