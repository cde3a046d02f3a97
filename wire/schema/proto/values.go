package proto

import (
	"iter"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// RawValues returns the values in a binary-encoded message that can be missing from its JSON: those of the fields that
// the schema does not declare, with varints in decimal, and all strings and bytes, which a later field can overwrite.
func (m *Message) RawValues(body []byte) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) { rawValues(body, m.descriptor, 0, yield) }
}

// rawValues ends at malformed data, and reports whether yield wants more. m is nil for an undeclared field, which may or
// may not be a message.
func rawValues(b []byte, m protoreflect.MessageDescriptor, depth int, yield func([]byte) bool) bool {
	more := true
	for more && len(b) > 0 && depth <= limit.Depth {
		number, kind, size := protowire.ConsumeField(b)
		if size < 0 {
			break
		}
		_, _, tag := protowire.ConsumeTag(b)
		value := b[tag:size]
		b = b[size:]
		var field protoreflect.FieldDescriptor
		if m != nil {
			field = m.Fields().ByNumber(number)
		}
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}

		switch {
		case kind == protowire.VarintType && field == nil:
			n, _ := protowire.ConsumeVarint(value)
			more = yield(strconv.AppendInt(nil, int64(n), 10))
		case kind != protowire.BytesType && kind != protowire.StartGroupType:
		case field == nil:
			more = yield(value) && rawValues(value, nil, depth+1, yield)
		case field.Message() != nil:
			more = rawValues(value, field.Message(), depth+1, yield)
		case !field.IsList() || field.Kind() == protoreflect.StringKind || field.Kind() == protoreflect.BytesKind: // not packed numbers
			more = yield(value)
		}
	}
	return more
}
