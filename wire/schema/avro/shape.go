package avro

import (
	"encoding/json"
	"math"

	"github.com/streambus/streambus/internal/shape"
)

// Shape describes documents that an encoder of the Plain dialect accepts.
func (s *Schema) Shape() *shape.Shape { return shapes{}.of(s.root) }

// shapes holds the shape of each record, so that a recursive one refers to itself.
type shapes map[*node]*shape.Shape

var primitiveShapes = map[string]*shape.Shape{
	"null": shape.Null, "boolean": shape.Bool, "int": shape.Int, "long": shape.Long, "float": shape.Float,
	"double": shape.Float, "string": shape.Word, "bytes": shape.Word,
}

func (known shapes) of(t *node) *shape.Shape {
	if s := t.logicalShape(); s != nil {
		return s
	}
	switch t.kind {
	case "fixed":
		return &shape.Shape{Kind: shape.Text, Min: int64(t.size), Max: int64(t.size)}
	case "enum":
		if len(t.symbols) == 0 {
			return &shape.Shape{Reason: t.String() + " has no symbols"}
		}
		s := shape.OneOf()
		for _, symbol := range t.symbols {
			quoted, _ := json.Marshal(symbol) // cannot fail: a string
			s.Literals = append(s.Literals, string(quoted))
		}
		return s
	case "array":
		return shape.ArrayOf(known.of(t.items))
	case "map":
		return shape.MapOf(shape.Word, known.of(t.items))
	case "union":
		return known.union(t)
	case "record":
		if known[t] == nil {
			s := &shape.Shape{Kind: shape.Object}
			known[t] = s
			for _, f := range t.fields {
				s.Fields = append(s.Fields, shape.Field{Name: f.name, Shape: known.of(f.of)})
			}
		}
		return known[t]
	}
	return primitiveShapes[t.kind]
}

// union names a branch if an earlier one could take its values.
func (known shapes) union(t *node) *shape.Shape {
	s := &shape.Shape{Kind: shape.Choice, Reason: "the union has no branches"}
	var earlier jsonKinds
	for _, b := range t.branches {
		branch := known.of(b)
		if earlier&b.accepts() != 0 {
			branch = &shape.Shape{Kind: shape.Object, Wrapper: true, Fields: []shape.Field{{Name: b.typeName(), Shape: branch}}}
		}
		earlier |= b.accepts()
		s.Choices = append(s.Choices, branch)
	}
	return s
}

// logicalShape returns the shape of a logical type, or nil.
func (t *node) logicalShape() *shape.Shape {
	switch t.logical {
	case "":
		if t.kind == "string" && t.attributes["logicalType"] == "uuid" {
			return shape.UUID
		}
		return nil
	case "uuid":
		return shape.UUID
	case "date":
		return shape.Date
	case "time-millis", "time-micros":
		return shape.TimeOfDay
	case "big-decimal":
		return shape.Float
	case "decimal":
		decimals := min(t.scale, 6)
		largest := math.Pow10(min(t.precision-t.scale, 3)+decimals) - 1
		if t.kind == "fixed" {
			largest = min(largest, (math.Ldexp(1, 8*min(t.size, 100)-1)-1)/math.Pow10(t.scale-decimals))
		}
		return shape.Range(0, int64(largest), decimals)
	case "duration":
		s := &shape.Shape{Kind: shape.Object}
		for _, part := range durationParts {
			s.Fields = append(s.Fields, shape.Field{Name: part, Shape: shape.Range(0, 11, 0)})
		}
		return s
	}
	return shape.Timestamp
}
