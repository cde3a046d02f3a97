package proto

import (
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/streambus/streambus/internal/shape"
)

// Shape describes documents that Append accepts.
func (m *Message) Shape() *shape.Shape { return shapes{}.message(m.descriptor) }

// shapes holds the shape of each message, so that a recursive one refers to itself.
type shapes map[protoreflect.FullName]*shape.Shape

// wellKnownShapes are the types that have a JSON form of their own, and the fields whose range is only in their
// documentation.
var wellKnownShapes = map[protoreflect.FullName]*shape.Shape{
	"google.protobuf.Timestamp": shape.Timestamp,
	"google.protobuf.Duration":  shape.Matching(`[1-9]\d{0,2}s`),
	"google.protobuf.FieldMask": shape.Word,
	"google.protobuf.Struct":    shape.MapOf(shape.Word, shape.Word),
	"google.protobuf.Value":     shape.Word,
	"google.protobuf.ListValue": shape.ArrayOf(shape.Word),
	"google.protobuf.NullValue": shape.Null,
	"google.protobuf.Any":       {Kind: shape.Unsupported, Reason: "google.protobuf.Any does not say which message it holds"},

	"google.type.Date.year":           shape.Range(2020, 2025, 0),
	"google.type.Date.month":          shape.Range(1, 12, 0),
	"google.type.Date.day":            shape.Range(1, 28, 0),
	"google.type.TimeOfDay.hours":     shape.Range(0, 23, 0),
	"google.type.TimeOfDay.minutes":   shape.Range(0, 59, 0),
	"google.type.TimeOfDay.seconds":   shape.Range(0, 59, 0),
	"google.type.LatLng.latitude":     shape.Range(-900_000, 900_000, 4),
	"google.type.LatLng.longitude":    shape.Range(-1_800_000, 1_800_000, 4),
	"google.type.Money.currency_code": shape.OneOf(`"EUR"`, `"JPY"`, `"USD"`),
	"google.type.Money.units":         shape.Int,
	"google.type.Decimal.value":       shape.Matching(`[1-9]\d{0,2}\.\d\d`),

	"confluent.type.Decimal.value":     shape.Matching(`A[A-Za-z0-9]{3}`), // three bytes, below 2^18
	"confluent.type.Decimal.precision": shape.OneOf("6"),
	"confluent.type.Decimal.scale":     shape.OneOf("2"),
}

func (known shapes) message(d protoreflect.MessageDescriptor) *shape.Shape {
	name, fields := d.FullName(), d.Fields()
	switch {
	case wellKnownShapes[name] != nil:
		return wellKnownShapes[name]
	case known[name] != nil:
		return known[name]
	case d.ParentFile().Path() == "google/protobuf/wrappers.proto" && fields.Len() == 1:
		return known.element(fields.Get(0))
	}
	s := &shape.Shape{Kind: shape.Object}
	known[name] = s
	for i := range fields.Len() {
		f := fields.Get(i)
		field := shape.Field{Name: f.TextName(), Alias: f.JSONName(), Shape: known.field(f),
			Optional: f.HasPresence() && f.Cardinality() != protoreflect.Required}
		if oneof := f.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
			field.OneOf = 1 + oneof.Index()
		}
		s.Fields = append(s.Fields, field)
	}
	return s
}

func (known shapes) field(f protoreflect.FieldDescriptor) *shape.Shape {
	switch {
	case wellKnownShapes[f.FullName()] != nil:
		return wellKnownShapes[f.FullName()]
	case f.IsList():
		return shape.ArrayOf(known.element(f))
	case !f.IsMap():
		return known.element(f)
	}
	keys := shape.Matching(`[1-9]\d{0,3}`)
	switch f.MapKey().Kind() {
	case protoreflect.StringKind:
		keys = shape.Word
	case protoreflect.BoolKind:
		keys = shape.OneOf(`"false"`, `"true"`)
	}
	return shape.MapOf(keys, known.element(f.MapValue()))
}

// element returns the shape of one value of a field.
func (known shapes) element(f protoreflect.FieldDescriptor) *shape.Shape {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return known.message(f.Message())
	case protoreflect.EnumKind:
		return enumShape(f.Enum())
	case protoreflect.BoolKind:
		return shape.Bool
	case protoreflect.StringKind:
		return shape.Word
	case protoreflect.BytesKind:
		return shape.Base64
	case protoreflect.FloatKind, protoreflect.DoubleKind:
		return shape.Float
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Uint64Kind, protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind:
		return shape.Long
	}
	return shape.Int
}

// enumShape leaves out a first value that by convention means "not set".
func enumShape(d protoreflect.EnumDescriptor) *shape.Shape {
	if s := wellKnownShapes[d.FullName()]; s != nil {
		return s
	}
	s, values := shape.OneOf(), d.Values()
	for i := range values.Len() {
		name := string(values.Get(i).Name())
		if i > 0 || values.Len() == 1 || !strings.HasSuffix(name, "UNSPECIFIED") {
			s.Literals = append(s.Literals, strconv.Quote(name))
		}
	}
	return s
}
