package proto

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	pb "google.golang.org/protobuf/types/descriptorpb"
)

// printer writes a valid descriptor as .proto text that keeps the order of its messages, and so their indexes.
type printer struct {
	strings.Builder
	file     *pb.FileDescriptorProto
	explicit bool // write every type name in full and every map as a repeated message, which is always unambiguous
	indent   int
}

func printFile(d *pb.FileDescriptorProto, explicit bool) string {
	p := &printer{file: d, explicit: explicit}
	if d.GetSyntax() == "editions" {
		p.line("edition = %q;", strings.TrimPrefix(d.GetEdition().String(), "EDITION_"))
	} else {
		p.line("syntax = %q;", cmp.Or(d.GetSyntax(), "proto2"))
	}
	prefix := "."
	if d.GetPackage() != "" {
		p.line("package %s;", d.GetPackage())
		prefix += d.GetPackage() + "."
	}
	p.gap()
	for i, path := range d.Dependency {
		if slices.Contains(d.PublicDependency, int32(i)) {
			p.line("import public %s;", quote(path))
		} else {
			p.line("import %s;", quote(path))
		}
	}
	p.gap()
	p.optionLines(d.Options)
	p.body(&pb.DescriptorProto{NestedType: d.MessageType, EnumType: d.EnumType, Extension: d.Extension}, prefix)
	for _, s := range d.Service {
		p.block("service "+s.GetName(), s.Options, func() {
			for _, m := range s.Method {
				stream := map[bool]string{true: "stream "}
				p.block(fmt.Sprintf("rpc %s(%s%s) returns (%s%s)", m.GetName(), stream[m.GetClientStreaming()],
					p.typeName(m.GetInputType()), stream[m.GetServerStreaming()], p.typeName(m.GetOutputType())), m.Options, func() {})
			}
		})
	}
	return strings.TrimRight(p.String(), "\n") + "\n"
}

func (p *printer) line(format string, args ...any) {
	fmt.Fprintf(p, strings.Repeat("  ", p.indent)+format+"\n", args...)
}

// gap separates declarations at the top level.
func (p *printer) gap() {
	if p.indent == 0 && !strings.HasSuffix(p.String(), "\n\n") {
		p.WriteByte('\n')
	}
}

func (p *printer) block(head string, options proto.Message, body func()) {
	p.gap()
	p.line("%s {", head)
	p.indent++
	p.optionLines(options)
	body()
	p.indent--
	p.line("}")
}

// scope is a message or file that is being printed.
type scope struct {
	*pb.DescriptorProto
	prefix   string         // of the full names in it
	implicit map[string]int // position of each nested message that a map or group field declares, by full name
	next     int            // the first nested message that has not been printed
}

func (p *printer) newScope(m *pb.DescriptorProto, prefix string) *scope {
	s := &scope{DescriptorProto: m, prefix: prefix, implicit: map[string]int{}}
	groups := map[string]bool{}
	for _, f := range slices.Concat(m.Field, m.Extension) {
		if isGroup(f) {
			groups[f.GetTypeName()] = true
		}
	}
	// Java counts the messages of the text, other clients those of the descriptor. For both to agree, an entry that
	// precedes a declared message must be declared too.
	last := !p.explicit
	for i, nested := range slices.Backward(m.NestedType) {
		last = last && nested.Options.GetMapEntry()
		if name := prefix + nested.GetName(); last || groups[name] {
			s.implicit[name] = i
		}
	}
	return s
}

func isGroup(f *pb.FieldDescriptorProto) bool {
	return f.GetType() == pb.FieldDescriptorProto_TYPE_GROUP
}

// declare prints the declared messages before position end.
func (p *printer) declare(s *scope, end int) {
	for ; s.next < end; s.next++ {
		m := s.NestedType[s.next]
		if _, implicit := s.implicit[s.prefix+m.GetName()]; !implicit {
			p.block("message "+m.GetName(), m.Options, func() { p.body(m, s.prefix+m.GetName()+".") })
		}
	}
}

// before prints the declared messages that must precede the message that one of the fields declares.
func (p *printer) before(s *scope, fields ...*pb.FieldDescriptorProto) {
	for _, f := range fields {
		if i, ok := s.implicit[f.GetTypeName()]; ok {
			p.declare(s, i)
			return
		}
	}
}

func (p *printer) body(m *pb.DescriptorProto, prefix string) {
	s := p.newScope(m, prefix)
	for fields := m.Field; len(fields) > 0; {
		f, n := fields[0], 1
		if f.OneofIndex == nil || f.GetProto3Optional() {
			p.before(s, f)
			p.field(s, f)
		} else {
			for n < len(fields) && fields[n].OneofIndex != nil && *fields[n].OneofIndex == *f.OneofIndex {
				n++
			}
			p.before(s, fields[:n]...)
			p.block("oneof "+m.OneofDecl[*f.OneofIndex].GetName(), m.OneofDecl[*f.OneofIndex].Options, func() {
				for _, f := range fields[:n] {
					p.field(s, f)
				}
			})
		}
		fields = fields[n:]
	}
	if !slices.ContainsFunc(m.Extension, isGroup) {
		p.declare(s, len(m.NestedType))
	}
	for _, f := range m.Extension {
		p.before(s, f)
		p.block("extend "+p.typeName(f.GetExtendee()), nil, func() { p.field(s, f) })
	}
	p.declare(s, len(m.NestedType))
	for _, e := range m.EnumType {
		p.block("enum "+e.GetName(), e.Options, func() {
			for _, v := range e.Value {
				p.line("%s = %d%s;", v.GetName(), v.GetNumber(), brackets(p.options(v.Options)))
			}
			for _, r := range e.ReservedRange {
				p.line("reserved %s;", span(r.GetStart(), r.GetEnd()))
			}
			p.reservedNames(e.ReservedName)
		})
	}
	for _, r := range m.ExtensionRange {
		p.line("extensions %s%s;", span(r.GetStart(), r.GetEnd()-1), brackets(p.options(r.Options)))
	}
	for _, r := range m.ReservedRange {
		p.line("reserved %s;", span(r.GetStart(), r.GetEnd()-1))
	}
	p.reservedNames(m.ReservedName)
}

func span(first, last int32) string {
	if first == last {
		return fmt.Sprint(first)
	}
	return fmt.Sprintf("%d to %d", first, last)
}

func (p *printer) reservedNames(names []string) {
	for _, name := range names {
		if p.file.GetSyntax() != "editions" {
			name = quote(name)
		}
		p.line("reserved %s;", name)
	}
}

func (p *printer) field(s *scope, f *pb.FieldDescriptorProto) {
	var label string
	proto2 := cmp.Or(p.file.GetSyntax(), "proto2") == "proto2"
	if f.GetLabel() != pb.FieldDescriptorProto_LABEL_OPTIONAL || f.GetProto3Optional() || proto2 && f.OneofIndex == nil {
		label = strings.ToLower(strings.TrimPrefix(f.GetLabel().String(), "LABEL_")) + " "
	}
	var options []string
	if value := f.GetDefaultValue(); f.DefaultValue != nil {
		switch f.GetType() {
		case pb.FieldDescriptorProto_TYPE_STRING:
			value = quote(value)
		case pb.FieldDescriptorProto_TYPE_BYTES: // already escaped
			value = `"` + value + `"`
		}
		options = append(options, "default = "+value)
	}
	if hasOwnJSONName(f) {
		options = append(options, "json_name = "+quote(f.GetJsonName()))
	}
	rest := fmt.Sprintf(" = %d%s", f.GetNumber(), brackets(append(options, p.options(f.Options)...)))
	i, implicit := s.implicit[f.GetTypeName()]
	switch {
	case implicit && s.NestedType[i].Options.GetMapEntry() && len(s.NestedType[i].Field) == 2:
		entry := s.NestedType[i].Field
		p.line("map<%s, %s> %s%s;", p.fieldType(entry[0]), p.fieldType(entry[1]), f.GetName(), rest)
	case implicit && i >= s.next:
		group := s.NestedType[i]
		s.next = i + 1
		p.block(label+"group "+group.GetName()+rest, group.Options, func() { p.body(group, f.GetTypeName()+".") })
	default:
		p.line("%s%s %s%s;", label, p.fieldType(f), f.GetName(), rest)
	}
}

func (p *printer) fieldType(f *pb.FieldDescriptorProto) string {
	if f.TypeName != nil {
		return p.typeName(*f.TypeName)
	}
	return strings.ToLower(strings.TrimPrefix(f.GetType().String(), "TYPE_"))
}

func (p *printer) typeName(full string) string {
	if p.explicit {
		return full
	}
	return strings.TrimPrefix(strings.TrimPrefix(full, "."+p.file.GetPackage()+"."), ".")
}

func (p *printer) optionLines(options proto.Message) {
	for _, o := range p.options(options) {
		p.line("option %s;", o)
	}
}

func brackets(options []string) string {
	if len(options) == 0 {
		return ""
	}
	return " [" + strings.Join(options, ", ") + "]"
}

func (p *printer) options(m proto.Message) []string {
	if m == nil {
		return nil
	}
	return p.assignments(m.ProtoReflect(), "(%s)", " = ")
}

// assignments returns the values of m in the order of their numbers, with one assignment for each element of a list or
// map. extension is the format of an extension's name.
func (p *printer) assignments(m protoreflect.Message, extension, operator string) (list []string) {
	fields := map[protoreflect.FieldNumber]protoreflect.FieldDescriptor{}
	m.Range(func(f protoreflect.FieldDescriptor, _ protoreflect.Value) bool { fields[f.Number()] = f; return true })
	for _, number := range slices.Sorted(maps.Keys(fields)) {
		f := fields[number]
		name, v := f.TextName()+operator, m.Get(f)
		if f.IsExtension() {
			full := string(f.FullName())
			if p.explicit && operator == " = " {
				full = "." + full
			}
			name = fmt.Sprintf(extension, full) + operator
		}
		switch start := len(list); {
		case f.IsMap():
			v.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				list = append(list, fmt.Sprintf("%s{key: %s, value: %s}", name, p.value(f.MapKey(), key.Value()),
					p.value(f.MapValue(), v)))
				return true
			})
			slices.Sort(list[start:])
		case f.IsList():
			for i := range v.List().Len() {
				list = append(list, name+p.value(f, v.List().Get(i)))
			}
		default:
			list = append(list, name+p.value(f, v))
		}
	}
	return list
}

func (p *printer) value(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	switch f.Kind() {
	case protoreflect.MessageKind, protoreflect.GroupKind:
		return "{" + strings.Join(p.assignments(v.Message(), "[%s]", ": "), ", ") + "}"
	case protoreflect.StringKind:
		return quote(v.String())
	case protoreflect.BytesKind:
		return quote(string(v.Bytes()))
	case protoreflect.EnumKind:
		if known := f.Enum().Values().ByNumber(v.Enum()); known != nil {
			return string(known.Name())
		}
	}
	return strings.ToLower(strings.TrimPrefix(v.String(), "+")) // also inf and nan
}

func quote(s string) string {
	out, valid := []byte{'"'}, utf8.ValidString(s)
	for _, c := range []byte(s) {
		switch {
		case c == '"' || c == '\\':
			out = append(out, '\\', c)
		case c < ' ' || c == 0x7f || c > 0x7f && !valid:
			out = fmt.Appendf(out, `\%03o`, c)
		default:
			out = append(out, c)
		}
	}
	return string(append(out, '"'))
}
