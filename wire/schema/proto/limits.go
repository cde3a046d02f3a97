package proto

import (
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

const (
	maxName   = 512 // bytes of a full name; the compiler repeats it for everything inside
	maxTokens = 250_000
	tokenCost = 512 // bytes that the compiler needs for each
	partCost  = 512 // bytes of a linked declaration or option value, without its name
	indexCost = 128 // bytes of an imported top-level name or extension in the importer's index

	// The compiler's work grows with the product of these and the number of fields or options.
	maxOneofPairs      = 16 << 20 // oneofs times fields, summed over the messages; an optional field has a oneof
	maxLookupPairs     = 16 << 20 // see checkTree
	maxExtensionRanges = 100      // of a message
	maxOptions         = 200      // of one declaration
)

var errLongName = fmt.Errorf("a name is longer than %d bytes, including its package and enclosing messages", maxName)

// lex yields the offset and text of each token, including comments. A qualified name is one token. The text need not be
// valid.
func lex(text string) iter.Seq2[int, string] {
	return func(yield func(int, string) bool) {
		for at, n := 0, 0; at < len(text); at += n {
			rest := text[at:]
			n = 1
			switch c := rest[0]; {
			case c <= ' ':
				continue
			case strings.HasPrefix(rest, "//"):
				n = through(rest, 2, "\n")
			case strings.HasPrefix(rest, "/*"):
				n = through(rest, 2, "*/")
			case c == '"' || c == '\'':
				for ; n < len(rest) && rest[n] != c && rest[n] != '\n'; n++ {
					if rest[n] == '\\' {
						n++
					}
				}
				n = min(n+1, len(rest))
			case isNameByte(c):
				for n < len(rest) && isNameByte(rest[n]) {
					n++
				}
			}
			if !yield(at, rest[:n]) {
				return
			}
		}
	}
}

// weight returns how many tokens the compiler makes of one from lex.
func weight(token string) int {
	if isNameByte(token[0]) {
		return 1 + strings.Count(token, ".")
	}
	return 1
}

// Cost returns an upper estimate of the memory for parsing a text or a base64 descriptor, in bytes.
func Cost(text string) int64 {
	if !strings.ContainsAny(text, ";{") { // a descriptor, which is printed and parsed as text
		return 32<<10 + min(256*int64(len(text)), 16*limit.Text+tokenCost*maxTokens)
	}
	tokens := 0
	for _, token := range lex(text) {
		tokens += weight(token)
	}
	return 32<<10 + 16*int64(len(text)) + tokenCost*int64(min(tokens, maxTokens))
}

// ImportCost returns an upper estimate of the memory that a text adds to each file that imports it, in bytes. That file
// holds the linked descriptor, which takes a fraction of what the compiler does.
func ImportCost(text string) int64 {
	if !strings.ContainsAny(text, ";{") {
		return Cost(text)
	}
	var parts, depth, deepest, longest, packageBytes int
	inPackage := false
	for _, token := range lex(text) {
		switch token {
		case "package":
			inPackage = true
		case ";":
			inPackage = false
		case "=", ",", ":", "[", "(", "optional", "option", "import", "reserved", "extensions":
			parts++
		case "{", "<": // a message, or a map's entry with its two fields
			parts, depth = parts+2, depth+1
			if token == "<" {
				parts += 3
			}
			deepest = max(deepest, depth)
		case "}", ">":
			depth = max(depth-1, 0)
		default:
			if inPackage {
				packageBytes += len(token)
			} else if isNameByte(token[0]) {
				longest = max(longest, len(token))
			}
		}
	}
	scope := min(int64(packageBytes)+int64(deepest)*int64(longest+1), maxName) // each full name repeats it
	return 4<<10 + 3*int64(len(text)) + int64(parts)*(partCost+3*scope)
}

// checkText bounds what the compiler will need for text, which need not be valid.
func checkText(text string) error {
	depth, count := 0, 0
	for _, token := range lex(text) {
		switch c := token[0]; {
		case isNameByte(c) && len(token) > maxName:
			return errLongName
		case strings.IndexByte("{[(<", c) >= 0:
			depth++
			if depth > limit.Depth {
				return limit.ErrDepth
			}
		case strings.IndexByte("}])>", c) >= 0:
			depth = max(depth-1, 0)
		}
		if count += weight(token); count > maxTokens {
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

// checkTree bounds the work that the compiler repeats. For each option, each part of its value and each reserved name, it
// can search all members of a message or enum. widest is the most members in an import; the result includes the file's.
func checkTree(tree *ast.FileNode, widest int) (int, error) {
	lookups := 0
	err := ast.Walk(tree, &ast.SimpleVisitor{DoVisitNode: func(node ast.Node) error {
		switch n := node.(type) {
		case *ast.MessageNode, *ast.GroupNode, *ast.EnumNode:
			widest = max(widest, members(n.(ast.CompositeNode)))
		case *ast.FieldReferenceNode, *ast.MessageLiteralNode:
			lookups++
		case *ast.ArrayLiteralNode:
			lookups += len(n.Elements)
		case *ast.ReservedNode:
			lookups += len(n.Names) + len(n.Identifiers)
		case *ast.ExtensionRangeNode: // the options are copied for each range
			if n.Options != nil && (len(n.Ranges)-1)*len(tree.NodeInfo(n.Options).RawText()) > 100 {
				return errors.New("write a separate statement for each extension range that has these options")
			}
		}
		return nil
	}})
	if err == nil && lookups*widest > maxLookupPairs {
		err = errors.New("the schema has too many options and reserved names for the size of its largest message or enum")
	}
	return widest, err
}

// members counts the declarations in a message or enum, including those in its oneofs.
func members(n ast.CompositeNode) (count int) {
	for _, child := range n.Children() {
		if oneof, ok := child.(*ast.OneofNode); ok {
			count += len(oneof.Decls)
		}
	}
	return count + len(n.Children())
}

// checkShape bounds what linking d will need.
func checkShape(d *descriptorpb.FileDescriptorProto) (err error) {
	pairs := 0
	var visit func(m protoreflect.Message, scope int)
	visit = func(m protoreflect.Message, scope int) {
		if named, ok := m.Interface().(interface{ GetName() string }); ok && m.Interface() != proto.Message(d) {
			scope += 1 + len(named.GetName())
		}
		switch v := m.Interface().(type) {
		case *descriptorpb.UninterpretedOption:
			if len(v.Name) > limit.Depth { // each part stands for a nested message
				err = limit.ErrDepth
			}
			return
		case interface {
			GetUninterpretedOption() []*descriptorpb.UninterpretedOption
		}:
			if len(v.GetUninterpretedOption()) > maxOptions {
				err = fmt.Errorf("a declaration has more than %d options", maxOptions)
			}
		case *descriptorpb.DescriptorProto:
			if pairs += len(v.OneofDecl) * len(v.Field); pairs > maxOneofPairs {
				err = errors.New("the messages have too many oneofs and optional fields: split them")
			}
			if len(v.ExtensionRange) > maxExtensionRanges {
				err = fmt.Errorf("a message has more than %d extension ranges", maxExtensionRanges)
			}
		}
		if scope > maxName {
			err = errLongName
		}
		if err == nil {
			eachChild(m, func(child protoreflect.Message) bool { visit(child, scope); return err == nil })
		}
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
		number, _, value, size := consumeField(b)
		if size < 0 {
			break
		}
		b, u.steps = b[size:], u.steps-1
		field := findField(m, number, types)
		if field != nil && field.IsExtension() {
			u.steps -= len(field.FullName()) / 16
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
