package avro

import (
	"maps"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
)

// definition is the JSON of a named type, and the namespace around it.
type definition struct {
	object    map[string]any
	namespace string
}

// hoisted is the full name of a type whose definition was parsed at an earlier use. It takes the definition's place.
type hoisted string

// collect finds the definitions in a type, so that a name can be used before its definition.
func (p *parser) collect(v any, namespace string) {
	branches, _ := v.([]any)
	for _, b := range branches {
		p.collect(b, namespace)
	}
	o, _ := v.(map[string]any)
	switch kind, _ := o["type"].(string); kind {
	case "array":
		p.collect(o["items"], namespace)
	case "map":
		p.collect(o["values"], namespace)
	case "record", "error", "enum", "fixed":
		d := definition{o, namespace}
		if own, ok := o["namespace"].(string); ok {
			namespace = own
		}
		name, _ := o["name"].(string)
		name = p.fullName(name, namespace)
		if _, known := p.later[name]; !known && shortName(name) != "" {
			p.later[name] = d
		}
		fields, _ := o["fields"].([]any)
		for _, f := range fields {
			if f, ok := f.(map[string]any); ok && kind != "enum" && kind != "fixed" {
				p.collect(f["type"], namespaceOf(name))
			}
		}
	}
}

// hoist parses a later definition at the first use of its name.
func (p *parser) hoist(name string, d definition, depth int) (*node, error) {
	object := maps.Clone(d.object)
	clear(d.object)
	d.object["type"], p.forward = hoisted(name), true
	delete(p.later, name)
	return p.parse(object, d.namespace, depth)
}

// Portable returns the text that s was parsed from in a form that every Avro library parses: without comments, and with
// each type defined at its first use.
func (s *Schema) Portable(text string) []byte {
	if s.forward {
		return s.Canonical()
	}
	return jsontext.BlankComments(text)
}
