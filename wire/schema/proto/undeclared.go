package proto

import (
	"encoding/binary"
	"fmt"
	"math"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Undeclared describes data of a binary-encoded message that a decoder silently drops or cannot read: an unknown field, a
// value of another type, an overwritten value, or an Any of an unknown type. The text quotes no data. It is empty if the
// message has none, or if body is not a sequence of fields at all.
func (m *Message) Undeclared(body []byte) string {
	for b := body; len(b) > 0; {
		_, _, size := protowire.ConsumeField(b)
		if size < 0 {
			return ""
		}
		b = b[size:]
	}
	return m.undeclaredField(body, m.descriptor, 0)
}

// slot identifies what holds only one value: a singular field, a oneof, or the entry of a map.
type slot struct {
	holder protoreflect.Descriptor
	key    wireValue
}

// wireValue is a scalar in a form that does not depend on its encoding. The zero value is every type's default.
type wireValue struct {
	number uint64
	text   string
}

func (m *Message) undeclaredField(b []byte, d protoreflect.MessageDescriptor, depth int) string {
	filled := map[slot]bool{}
	for rest := b; len(rest) > 0; {
		number, kind, value, size := consumeField(rest)
		field := findField(d, number, m.types)
		switch {
		case size < 0 || depth > limit.Depth:
			return fmt.Sprintf("a malformed %s", d.FullName())
		case field == nil:
			return fmt.Sprintf("the unknown field %d in %s", number, d.FullName())
		case !holds(field, kind, value):
			return fmt.Sprintf("a value of another type in %s", field.FullName())
		}
		rest = rest[size:]

		s := slot{holder: field}
		if field.IsMap() {
			s.key = firstField(value)
		} else if oneof := field.ContainingOneof(); oneof != nil && !oneof.IsSynthetic() {
			s.holder = oneof
		}
		if filled[s] {
			return fmt.Sprintf("a second value of %s", s.holder.FullName())
		}
		filled[s] = !field.IsList()

		inner := field.Message()
		if d.FullName() == anyName && number == 2 && len(value) > 0 {
			packed, err := m.types.FindMessageByURL(firstField(b).text)
			if err != nil {
				return "an Any of a type that is not imported"
			}
			inner = packed.Descriptor()
		}
		if inner == nil {
			continue
		}
		if found := m.undeclaredField(value, inner, depth+1); found != "" {
			return found
		}
	}
	return ""
}

// holds reports whether a field has the wire type of a value, and room for all its bits.
func holds(field protoreflect.FieldDescriptor, kind protowire.Type, value []byte) bool {
	want := wireType(field.Kind())
	isPacked := field.IsList() && kind == protowire.BytesType && want != protowire.StartGroupType
	for want == protowire.VarintType && len(value) > 0 {
		n, size := protowire.ConsumeVarint(value)
		if size < 0 || !fits(n, field.Kind()) {
			return false
		}
		value = value[size:]
	}
	return kind == want || isPacked
}

func wireType(k protoreflect.Kind) protowire.Type {
	switch k {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	}
	return protowire.VarintType
}

// fits reports whether a type keeps all bits of a varint. Encoders write a negative 32-bit integer with 32 or 64 bits.
func fits(n uint64, k protoreflect.Kind) bool {
	switch k {
	case protoreflect.BoolKind:
		return n <= 1
	case protoreflect.Int64Kind, protoreflect.Uint64Kind, protoreflect.Sint64Kind:
		return true
	}
	return n <= math.MaxUint32 || int64(n) == int64(int32(n))
}

// firstField returns field 1 of a message: the key of a map's entry, or the URL of an Any.
func firstField(b []byte) (v wireValue) {
	for len(b) > 0 {
		number, kind, value, size := consumeField(b)
		switch {
		case size < 0:
			return v
		case number != 1:
		case kind == protowire.VarintType:
			v.number, _ = protowire.ConsumeVarint(value)
		case kind == protowire.BytesType:
			v.text = string(value)
		case kind == protowire.Fixed64Type:
			v.number = binary.LittleEndian.Uint64(value)
		case kind == protowire.Fixed32Type:
			v.number = uint64(binary.LittleEndian.Uint32(value))
		}
		b = b[size:]
	}
	return v
}

// consumeField returns the first field of b, whose value lacks its length or its end tag. size is negative if b is malformed.
func consumeField(b []byte) (number protowire.Number, kind protowire.Type, value []byte, size int) {
	number, kind, size = protowire.ConsumeField(b)
	if size < 0 {
		return 0, 0, nil, size
	}
	_, _, tag := protowire.ConsumeTag(b)
	value = b[tag:size]
	switch kind {
	case protowire.BytesType:
		value, _ = protowire.ConsumeBytes(value)
	case protowire.StartGroupType:
		value, _ = protowire.ConsumeGroup(number, value)
	}
	return number, kind, value, size
}

// findField returns the field or the extension with the given number, or nil.
func findField(d protoreflect.MessageDescriptor, number protowire.Number, types extensions) protoreflect.FieldDescriptor {
	field := d.Fields().ByNumber(number)
	if field == nil && d.ExtensionRanges().Has(number) {
		if x, err := types.FindExtensionByNumber(d.FullName(), number); err == nil {
			return x.TypeDescriptor()
		}
	}
	return field
}
