package proto

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

const (
	maxName   = 512     // bytes of a full name; the compiler repeats it for everything inside
	maxTokens = 250_000 // the compiler needs several hundred bytes for each
)

var errLongName = fmt.Errorf("a name is longer than %d bytes, including its package and enclosing messages", maxName)

// checkText bounds what the compiler will need for text, which need not be valid.
func checkText(text string) error {
	depth, count := 0, 0
	for len(text) > 0 {
		n := 1
		switch c := text[0]; {
		case c <= ' ':
			count--
		case strings.HasPrefix(text, "//"):
			n = through(text, 2, "\n")
		case strings.HasPrefix(text, "/*"):
			n = through(text, 2, "*/")
		case c == '"' || c == '\'':
			for ; n < len(text) && text[n] != c && text[n] != '\n'; n++ {
				if text[n] == '\\' {
					n++
				}
			}
			n++
		case isNameByte(c):
			for n < len(text) && isNameByte(text[n]) {
				n++
			}
			if count += strings.Count(text[:n], "."); n > maxName {
				return errLongName
			}
		case strings.IndexByte("{[(<", c) >= 0:
			if depth++; depth > limit.Depth {
				return limit.ErrDepth
			}
		case strings.IndexByte("}])>", c) >= 0:
			depth = max(depth-1, 0)
		}
		if text, count = text[min(n, len(text)):], count+1; count > maxTokens {
			return fmt.Errorf("the schema has more than %d tokens: split it with references", maxTokens)
		}
	}
	return nil
}

// through returns the length of text up to and including the first end at or after from.
func through(text string, from int, end string) int {
	if i := strings.Index(text[from:], end); i >= 0 {
		return from + i + len(end)
	}
	return len(text)
}

func isNameByte(c byte) bool {
	return c == '_' || c == '.' || c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z'
}

// checkNames bounds the full names of the scopes in d, and the depth of its option names, each part of which stands for
// a nested message.
func checkNames(d *descriptorpb.FileDescriptorProto) (err error) {
	var visit func(m protoreflect.Message, scope int)
	visit = func(m protoreflect.Message, scope int) {
		switch v := m.Interface().(type) {
		case *descriptorpb.UninterpretedOption:
			if len(v.Name) > limit.Depth {
				err = limit.ErrDepth
			}
			return
		case interface{ GetName() string }:
			if m.Interface() != proto.Message(d) {
				scope += 1 + len(v.GetName())
			}
		}
		if scope > maxName {
			err = errLongName
		}
		eachChild(m, func(child protoreflect.Message) bool { visit(child, scope); return err == nil })
	}
	visit(d.ProtoReflect(), len(d.GetPackage()))
	return err
}

// eachChild calls f for the messages directly inside m, until it returns false.
func eachChild(m protoreflect.Message, f func(protoreflect.Message) bool) {
	more := true
	m.Range(func(field protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case field.Message() == nil || field.IsMap() && field.MapValue().Message() == nil:
		case field.IsMap():
			v.Map().Range(func(_ protoreflect.MapKey, v protoreflect.Value) bool { more = f(v.Message()); return more })
		case field.IsList():
			for i := 0; more && i < v.List().Len(); i++ {
				more = f(v.List().Get(i).Message())
			}
		default:
			more = f(v.Message())
		}
		return more
	})
}

// budget bounds the memory and time for decoding one record. Two bytes can stand for a message with many fields.
type budget struct{ steps int }

func newBudget(size int) *budget { return &budget{min(1<<16+64*size, 4<<20)} }

// extensions finds the extensions of a message.
type extensions = protoregistry.ExtensionTypeResolver

// unmarshal decodes b into m, if the budget covers it. It drops unknown fields, unless types is nil.
func (u *budget) unmarshal(b []byte, m proto.Message, types extensions) error {
	options := proto.UnmarshalOptions{AllowPartial: true, DiscardUnknown: true, Resolver: types}
	if types == nil {
		options.DiscardUnknown, options.Resolver = false, &protoregistry.Types{}
	}
	if !u.charge(b, m.ProtoReflect().Descriptor(), options.Resolver, 0) {
		return limit.ErrValue
	}
	return options.Unmarshal(b, m)
}

// charge spends the steps for decoding b and printing it. It leaves malformed data to the decoder.
func (u *budget) charge(b []byte, m protoreflect.MessageDescriptor, types extensions, depth int) bool {
	u.steps -= 8
	if m.ParentFile().Path() != "google/protobuf/descriptor.proto" { // whose fields are printed only if present
		for i := range m.Fields().Len() { // the JSON has the absent fields too
			u.steps -= 1 + len(m.Fields().Get(i).Name())/16
		}
	}
	for len(b) > 0 && u.steps >= 0 {
		number, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			break
		}
		size := protowire.ConsumeFieldValue(number, kind, b[n:])
		if size < 0 {
			break
		}
		value := b[n : n+size]
		b, u.steps = b[n+size:], u.steps-1
		field := m.Fields().ByNumber(number)
		if field == nil && m.ExtensionRanges().Has(number) {
			if x, err := types.FindExtensionByNumber(m.FullName(), number); err == nil {
				field = x.TypeDescriptor()
				u.steps -= len(field.FullName()) / 16
			}
		}
		if kind == protowire.BytesType {
			value, _ = protowire.ConsumeBytes(value)
		}
		switch {
		case field == nil || field.Kind() == protoreflect.StringKind || field.Kind() == protoreflect.BytesKind:
			u.steps -= len(value) / 64
		case field.Enum() != nil: // each byte can become a name
			u.steps -= 16 * len(value)
		case field.Message() == nil:
			u.steps -= len(value) / 2
		case depth >= limit.Depth || !u.charge(value, field.Message(), types, depth+1):
			return false
		}
	}
	return u.steps >= 0
}
