package registryclient

import (
	"fmt"

	"github.com/streambus/streambus/wire/schema"
)

// Import is a schema that another one references, directly or not.
type Import struct {
	// Name is what the referring schema calls it.
	Name string
	// Version has a Subject that names its context.
	Version Version
}

type versionKey struct {
	subject string
	version int
}

// Imports fetches all that v references, and returns each import after its own imports. A reference without a context
// belongs to the context of the schema that has it, so v.Subject must name the context of v.
func Imports(v Version, fetch func(subject string, version int) (Version, error)) ([]Import, error) {
	var imports []Import
	// The entry of a version is nil while its own references are being fetched.
	fetched := map[versionKey]*Version{}
	listed := map[Reference]bool{}
	var visit func(from Version) error
	visit = func(from Version) error {
		for _, ref := range from.References {
			ref.Subject = ref.Qualified(from.Subject)
			key := versionKey{ref.Subject, ref.Version}
			known, visited := fetched[key]
			if known == nil && (visited || len(fetched) >= schema.MaxReferences) {
				return fmt.Errorf("the schema's references form a cycle, or there are more than %d", schema.MaxReferences)
			}
			if !visited {
				fetched[key] = nil
				inner, err := fetch(ref.Subject, ref.Version)
				inner.Subject, inner.Version = ref.Subject, ref.Version
				if err == nil {
					err = visit(inner)
				}
				if err != nil {
					return fmt.Errorf("reference %.100q: %w", ref.Name, err)
				}
				fetched[key] = &inner
			}
			if !listed[ref] {
				listed[ref] = true
				imports = append(imports, Import{ref.Name, *fetched[key]})
			}
		}
		return nil
	}
	err := visit(v)
	return imports, err
}

// Parse parses v, given the result of Imports.
func Parse(v Version, imports []Import) (*schema.Schema, error) {
	parsed := map[versionKey]*schema.Schema{}
	parse := func(v Version) (*schema.Schema, error) {
		var references []schema.Reference
		for _, ref := range v.References {
			key := versionKey{ref.Qualified(v.Subject), ref.Version}
			references = append(references, schema.Reference{Name: ref.Name, Schema: parsed[key]})
		}
		return schema.ParseStored(v.Type, v.Schema, references...)
	}
	for _, i := range imports {
		key := versionKey{i.Version.Subject, i.Version.Version}
		if parsed[key] != nil {
			continue
		}
		s, err := parse(i.Version)
		if err != nil {
			return nil, fmt.Errorf("reference %.100q: %w", i.Name, err)
		}
		parsed[key] = s
	}
	return parse(v)
}
