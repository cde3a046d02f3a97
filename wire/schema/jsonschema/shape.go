package jsonschema

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	validator "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/streambus/streambus/internal/shape"
)

// Shape describes documents that satisfy the schema, including its formats. Each shape stands for all the subschemas
// that apply to one value. It merges their simple keywords, has a choice for each combinator, and leaves the rest, such
// as "not", to the validator.
func (s *Schema) Shape() (*shape.Shape, error) {
	compiled, err := s.compile(true)
	if err != nil {
		return nil, err
	}
	b := shapeBuilder{known: map[string]*shape.Shape{}, ids: map[*validator.Schema]int{}}
	root := b.of(compiled)
	for i := 0; i < len(b.queue); i++ { // breadth first, so that maxShapes cuts off only the deepest values
		b.queue[i]()
	}
	return root, nil
}

const (
	maxShapes   = 50_000
	maxBranches = 3 // combinators that are expanded for one value; their choices multiply
)

type shapeBuilder struct {
	known map[string]*shape.Shape
	ids   map[*validator.Schema]int
	queue []func() // each fills in one shape
}

// conjunction is the schemas that one value must satisfy, closed under $ref and allOf.
type conjunction []*validator.Schema

func (c conjunction) with(schemas ...*validator.Schema) conjunction {
	c = slices.Clip(c)
	for _, s := range schemas {
		if s == nil || slices.Contains(c, s) {
			continue
		}
		c = append(c, s).with(s.Ref, s.RecursiveRef).with(s.AllOf...)
		if s.DynamicRef != nil {
			c = c.with(s.DynamicRef.Ref)
		}
	}
	return c
}

func (c conjunction) allows(v any) bool {
	return !slices.ContainsFunc(c, func(s *validator.Schema) bool { return s.Validate(v) != nil })
}

// check makes the validator check the shape's values, for the sake of the keyword.
func (c conjunction) check(s *shape.Shape, keyword string) *shape.Shape {
	s.Reason = fmt.Sprintf("no generated value satisfies %q%s", keyword, c.location())
	s.Accepts = func(value []byte) bool {
		v, err := validator.UnmarshalJSON(bytes.NewReader(value))
		return err == nil && c.allows(v)
	}
	return s
}

func (c conjunction) location() string {
	if len(c) == 0 {
		return ""
	}
	return fmt.Sprintf(" at %.200s", strings.TrimPrefix(c[0].Location, rootURL))
}

func (c conjunction) refuse(kind shape.Kind, format string, args ...any) *shape.Shape {
	return &shape.Shape{Kind: kind, Reason: fmt.Sprintf(format, args...) + c.location()}
}

func (b *shapeBuilder) of(schemas ...*validator.Schema) *shape.Shape {
	return b.shape(conjunction{}.with(schemas...), 0, false)
}

// shape returns the shape of c, which is filled in later. The first expanded combinators, and all conditions if
// decided is set, have already contributed a branch to c.
func (b *shapeBuilder) shape(c conjunction, expanded int, decided bool) *shape.Shape {
	ids := make([]int, len(c))
	for i, s := range c {
		if b.ids[s] == 0 {
			b.ids[s] = len(b.ids) + 1
		}
		ids[i] = b.ids[s]
	}
	key := fmt.Sprint(ids, expanded, decided)
	if s := b.known[key]; s != nil {
		return s
	}
	if len(b.known) >= maxShapes {
		return c.refuse(shape.Unsupported, "the schema has more than %d combinations of subschemas", maxShapes)
	}
	s := &shape.Shape{}
	b.known[key] = s
	b.queue = append(b.queue, func() { *s = *b.build(c, expanded, decided) })
	return s
}

// combinator is an anyOf or a oneOf.
type combinator struct {
	keyword  string
	branches []*validator.Schema
}

func (c conjunction) combinators() (list []combinator) {
	for _, s := range c {
		if len(s.AnyOf) > 0 {
			list = append(list, combinator{"anyOf", s.AnyOf})
		}
		if len(s.OneOf) > 0 {
			list = append(list, combinator{"oneOf", s.OneOf})
		}
	}
	return list
}

func (b *shapeBuilder) build(c conjunction, expanded int, decided bool) *shape.Shape {
	if s := c.enumerated(); s != nil {
		return s
	}
	choice := &shape.Shape{Kind: shape.Choice}
	combinators := c.combinators()[expanded:]
	if len(combinators) > 0 && expanded < maxBranches {
		for _, branch := range combinators[0].branches {
			choice.Choices = append(choice.Choices, b.shape(c.with(branch), expanded+1, decided))
		}
		if combinators[0].keyword == "oneOf" {
			return c.check(choice, "oneOf")
		}
		return choice
	}
	for _, s := range c { // a choice takes the branch of one condition, and leaves the others to chance
		if s.If != nil && !decided {
			choice.Choices = append(choice.Choices, b.shape(c.with(s.If, s.Then), expanded, true), b.shape(c.with(s.Else), expanded, true))
		}
	}
	if len(choice.Choices) > 0 {
		return choice
	}
	for _, name := range c.types() {
		choice.Choices = append(choice.Choices, b.typed(c, name))
	}
	choice.Reason = "no type satisfies the schema" + c.location()
	if len(combinators) > 0 {
		return c.check(choice, combinators[0].keyword)
	}
	if keyword := c.unmerged(); keyword != "" {
		return c.check(choice, keyword)
	}
	return choice
}

// enumerated returns the shape of an enum, a const or the schema false, and otherwise nil.
func (c conjunction) enumerated() *shape.Shape {
	for _, s := range c {
		var values []any
		switch {
		case s.Bool != nil && !*s.Bool:
			return c.refuse(shape.Impossible, "the schema is false")
		case s.Const != nil:
			values = []any{*s.Const}
		case s.Enum != nil:
			values = s.Enum.Values
		default:
			continue
		}
		literals := shape.OneOf()
		for _, v := range values {
			if text, err := json.Marshal(v); err == nil && c.allows(v) {
				literals.Literals = append(literals.Literals, string(text))
			}
		}
		if len(literals.Literals) == 0 {
			return c.refuse(shape.Impossible, `no value of "enum" or "const" satisfies the other keywords`)
		}
		return literals
	}
	return nil
}

// unmerged returns a keyword that the shape of a type does not fully express, or "".
func (c conjunction) unmerged() string {
	for _, s := range c {
		switch {
		case s.Not != nil:
			return "not"
		case s.If != nil:
			return "if"
		case s.Contains != nil:
			return "contains"
		case len(s.Dependencies)+len(s.DependentRequired)+len(s.DependentSchemas) > 0:
			return "dependencies"
		case s.MinProperties != nil:
			return "minProperties"
		case s.MaxProperties != nil:
			return "maxProperties"
		case s.PropertyNames != nil:
			return "propertyNames"
		case len(s.PatternProperties) > 0:
			return "patternProperties"
		case s.UnevaluatedProperties != nil:
			return "unevaluatedProperties"
		case s.UnevaluatedItems != nil:
			return "unevaluatedItems"
		}
	}
	return ""
}

// types returns the types to generate: those that all schemas allow or, if none names any, those that their keywords
// suggest.
func (c conjunction) types() []string {
	names := []string{"null", "boolean", "integer", "number", "string", "array", "object"}
	var suggested []string
	declared := false
	for _, s := range c {
		if s.Types != nil {
			allowed := s.Types.ToStrings()
			if slices.Contains(allowed, "number") {
				allowed = append(allowed, "integer")
			}
			names, declared = slices.DeleteFunc(names, func(name string) bool { return !slices.Contains(allowed, name) }), true
		}
		switch {
		case len(s.Properties)+len(s.Required)+len(s.PatternProperties) > 0 || s.AdditionalProperties != nil:
			suggested = []string{"object"}
		case s.Items != nil || s.Items2020 != nil || s.PrefixItems != nil || s.Contains != nil:
			suggested = []string{"array"}
		case s.Minimum != nil || s.Maximum != nil || s.MultipleOf != nil:
			suggested = []string{"number"}
		}
	}
	switch {
	case slices.Contains(names, "number") && declared:
		return slices.DeleteFunc(names, func(name string) bool { return name == "integer" })
	case declared:
		return names
	case suggested != nil:
		return suggested
	case c.unmerged() == "not":
		return names
	}
	return []string{"string"}
}
