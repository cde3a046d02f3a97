package jsonschema

import (
	"cmp"
	"maps"
	"math/big"
	"slices"

	validator "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/streambus/streambus/internal/shape"
)

// typed returns the shape of the values of one type.
func (b *shapeBuilder) typed(c conjunction, name string) *shape.Shape {
	switch name {
	case "null":
		return shape.Null
	case "boolean":
		return shape.Bool
	case "integer", "number":
		return c.numbers(name == "integer")
	case "string":
		return c.strings()
	case "array":
		return b.arrays(c)
	}
	return b.objects(c)
}

// limitLength narrows the range of a shape's length.
func limitLength(s *shape.Shape, least, most *int) {
	if least != nil {
		s.Min = max(s.Min, int64(*least))
	}
	if most != nil {
		s.Max = min(s.Max, int64(*most))
	}
}

const hostPattern = `[a-z]{3,8}\.example\.com`

// formatShapes use the names and addresses that are reserved for documentation.
var formatShapes = map[string]*shape.Shape{
	"date-time": shape.Timestamp, "date": shape.Date, "time": shape.Matching(shape.TimeOfDay.Format + "Z"), "uuid": shape.UUID,
	"duration": shape.Matching(`PT[1-9]\d?[HMS]`), "period": shape.Matching(shape.Date.Format + `T00:00:00Z/P1D`),
	"email": shape.Matching(`[a-z]{3,8}@example\.com`), "hostname": shape.Matching(hostPattern),
	"ipv4": shape.Matching(`192\.0\.2\.[1-9]\d?`), "ipv6": shape.Matching(`2001:db8::[1-9a-f][0-9a-f]{3}`),
	"uri": shape.Matching(`https://` + hostPattern + `/[a-z]{3,8}`), "iri": shape.Matching(`https://` + hostPattern),
	"json-pointer": shape.Matching(`(/[a-z]{3,8}){1,3}`), "relative-json-pointer": shape.Matching(`\d/[a-z]{3,8}`),
	"semver": shape.Matching(`\d\.\d\.\d`),
}

func (c conjunction) strings() *shape.Shape {
	text := *shape.Word
	var format, pattern *shape.Shape
	for _, s := range c {
		limitLength(&text, s.MinLength, s.MaxLength)
		if s.Format != nil {
			format = cmp.Or(format, formatShapes[s.Format.Name])
		}
		if _, unknown := s.Pattern.(anyString); unknown {
			return c.refuse(shape.Unsupported, `the "pattern" %.80q is not RE2 syntax, which has no lookarounds or backreferences,`, s.Pattern.String())
		}
		if s.Pattern != nil && pattern == nil {
			pattern = shape.Matching(s.Pattern.String())
			pattern.Min, pattern.Max = text.Min, text.Max
		}
	}
	switch {
	case text.Min > text.Max:
		return c.refuse(shape.Impossible, `"minLength" exceeds "maxLength"`)
	case pattern != nil && format != nil:
		return c.check(&shape.Shape{Kind: shape.Choice, Choices: []*shape.Shape{pattern, format}}, "pattern")
	case pattern != nil:
		return c.check(pattern, "pattern")
	case format != nil && (text.Min > 1 || text.Max < shape.Unbounded):
		return c.check(new(*format), "format")
	}
	return cmp.Or(format, &text)
}

// numbers returns the multiples of a step within the bounds, or some of them near zero if the range is wide.
func (c conjunction) numbers(integers bool) *shape.Shape {
	var lower, upper bound
	var step *big.Rat
	if integers {
		step = big.NewRat(1, 1)
	}
	tighten := func(b *bound, other bound, sign int) {
		if other.value != nil && other.implies(*b, sign) {
			*b = other
		}
	}
	for _, s := range c {
		tighten(&lower, bound{s.Minimum, false}, 1)
		tighten(&lower, bound{s.ExclusiveMinimum, true}, 1)
		tighten(&upper, bound{s.Maximum, false}, -1)
		tighten(&upper, bound{s.ExclusiveMaximum, true}, -1)
		if s.MultipleOf != nil { // the least common multiple
			step = cmp.Or(step, s.MultipleOf)
			ratio := new(big.Rat).Quo(step, s.MultipleOf)
			step = new(big.Rat).Mul(step, new(big.Rat).SetInt(ratio.Denom()))
		}
	}
	if step != nil {
		return c.multiples(step, lower, upper)
	}
	s := c.multiples(big.NewRat(1, 100), lower, upper)
	for scale := int64(1e4); s.Max-s.Min < 9 && scale <= 1e12; scale *= 100 {
		if finer := c.multiples(big.NewRat(1, scale), lower, upper); finer.Kind == shape.Number {
			s = finer
		}
	}
	return s
}

// numberSpan is the most steps between the smallest and the largest generated number.
const numberSpan = 100_000

func (c conjunction) multiples(step *big.Rat, lower, upper bound) *shape.Shape {
	steps := func(b bound, sign int) *big.Int {
		if b.value == nil {
			return new(big.Int).Lsh(big.NewInt(int64(-sign)), 2000) // beyond any number of a schema
		}
		return bound{new(big.Rat).Quo(b.value, step), b.exclusive}.integral(sign).value.Num()
	}
	lo, hi := steps(lower, 1), steps(upper, -1)
	if lo.Cmp(hi) > 0 {
		return c.refuse(shape.Impossible, `no number satisfies "minimum", "maximum" and "multipleOf"`)
	}
	span := big.NewInt(numberSpan)
	switch {
	case new(big.Int).Sub(hi, lo).Cmp(span) <= 0:
	case hi.Sign() <= 0:
		lo.Sub(hi, span)
	default:
		if lo.Sign() < 0 {
			lo.SetInt64(0)
		}
		if end := new(big.Int).Add(lo, span); end.Cmp(hi) < 0 {
			hi = end
		}
	}
	decimals, _ := step.FloatPrec()
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(decimals)), nil)
	unit.Div(unit.Mul(unit, step.Num()), step.Denom())
	if !unit.IsInt64() || !new(big.Int).Mul(lo, unit).IsInt64() || !new(big.Int).Mul(hi, unit).IsInt64() {
		return c.refuse(shape.Unsupported, `"minimum", "maximum" or "multipleOf" needs more than 18 digits`)
	}
	return &shape.Shape{Kind: shape.Number, Min: lo.Int64(), Max: hi.Int64(), Step: unit.Int64(), Decimals: decimals}
}

// never is the schema false.
var never = &validator.Schema{Bool: new(false), Location: rootURL + "#"}

// restSchema converts the value of additionalItems or additionalProperties.
func restSchema(v any) *validator.Schema {
	if v == false {
		return never
	}
	s, _ := v.(*validator.Schema)
	return s
}

// itemSchemas returns the schemas of an array's first items, and that of the others.
func itemSchemas(s *validator.Schema) ([]*validator.Schema, *validator.Schema) {
	switch items := s.Items.(type) {
	case []*validator.Schema:
		return items, restSchema(s.AdditionalItems)
	case *validator.Schema:
		return nil, items
	}
	return s.PrefixItems, s.Items2020
}

func (b *shapeBuilder) arrays(c conjunction) *shape.Shape {
	array, positions := shape.ArrayOf(nil), 0
	var contained []*validator.Schema
	for _, s := range c {
		limitLength(array, s.MinItems, s.MaxItems)
		prefix, _ := itemSchemas(s)
		array.Unique, positions = array.Unique || s.UniqueItems, max(positions, len(prefix))
		for n := 0; s.Contains != nil && n < min(*cmp.Or(s.MinContains, new(1)), 100); n++ {
			contained = append(contained, s.Contains)
		}
	}
	at := func(i int, also *validator.Schema) *shape.Shape {
		var schemas []*validator.Schema
		for _, s := range c {
			prefix, item := itemSchemas(s)
			if i < len(prefix) {
				item = prefix[i]
			}
			schemas = append(schemas, item)
		}
		return b.of(append(schemas, also)...)
	}
	for i := range positions {
		array.Prefix = append(array.Prefix, at(i, nil))
	}
	for _, s := range contained {
		array.Prefix = append(array.Prefix, at(positions, s))
		array.Min = max(array.Min, int64(len(array.Prefix)))
	}
	if array.Min > array.Max {
		return c.refuse(shape.Impossible, `"maxItems" is below "minItems", or leaves no room for "contains"`)
	}
	array.Items, array.Reason = at(positions, nil), `too few different values satisfy "uniqueItems"`+c.location()
	return array
}

// member returns the schemas of the property with the given name. A nil name stands for one that no keyword matches.
func (c conjunction) member(name *string) (schemas []*validator.Schema) {
	for _, s := range c {
		before := len(schemas)
		if name != nil && s.Properties[*name] != nil {
			schemas = append(schemas, s.Properties[*name])
		}
		for _, re := range sortedPatterns(s) {
			if name != nil && re.MatchString(*name) {
				schemas = append(schemas, s.PatternProperties[re])
			}
		}
		if len(schemas) == before {
			schemas = append(schemas, restSchema(s.AdditionalProperties))
		}
	}
	return schemas
}

func sortedPatterns(s *validator.Schema) []validator.Regexp {
	return slices.SortedFunc(maps.Keys(s.PatternProperties), func(a, b validator.Regexp) int { return cmp.Compare(a.String(), b.String()) })
}

// objects has the declared properties. It adds others only to a map, which declares none, or to reach minProperties.
func (b *shapeBuilder) objects(c conjunction) *shape.Shape {
	required := map[string]bool{} // has all declared properties
	count := shape.MapOf(nil, nil)
	for _, s := range c {
		for name := range s.Properties {
			required[name] = false
		}
		limitLength(count, s.MinProperties, s.MaxProperties)
	}
	var require func(names []string)
	require = func(names []string) {
		for _, name := range names {
			if required[name] {
				continue
			}
			required[name] = true
			for _, s := range c {
				dependent, _ := s.Dependencies[name].([]string)
				require(slices.Concat(dependent, s.DependentRequired[name]))
			}
		}
	}
	for _, s := range c {
		require(s.Required)
	}
	object := &shape.Shape{Kind: shape.Object, Reason: `too few different names satisfy "minProperties"` + c.location()}
	for _, name := range slices.Sorted(maps.Keys(required)) {
		object.Fields = append(object.Fields, shape.Field{Name: name, Shape: b.of(c.member(&name)...), Optional: !required[name]})
	}
	object.Min = max(count.Min-int64(len(required)), 0)
	object.Max = object.Min
	if len(required) == 0 {
		object.Max = count.Max
	}
	if object.Max > 0 {
		object.Keys, object.Items = b.undeclared(c)
	}
	return object
}

// undeclared returns the names and values of properties that the schemas do not list.
func (b *shapeBuilder) undeclared(c conjunction) (names, values *shape.Shape) {
	var nameSchemas []*validator.Schema
	for _, s := range c {
		for _, re := range sortedPatterns(s) {
			if _, unknown := re.(anyString); !unknown {
				return shape.Matching(re.String()), b.of(s.PatternProperties[re])
			}
		}
		nameSchemas = append(nameSchemas, s.PropertyNames)
	}
	return b.of(nameSchemas...), b.of(c.member(nil)...)
}
