package proto

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Canonical returns bytes that are the same for a file's text and for the descriptors that compilers make of it. The
// order of imports and fields does not count; that of messages does, because records name them by position.
func (f *File) Canonical() []byte { return f.canonical(false) }

// Normal is like Canonical, but the order and grouping of reserved numbers and names do not count either.
func (f *File) Normal() []byte { return f.canonical(true) }

func (f *File) canonical(merge bool) []byte {
	d, _ := f.resolved() // it succeeded when the file was parsed
	if merge {
		mergeReserved(d.MessageType, d.EnumType)
	}
	for _, i := range d.PublicDependency {
		d.Dependency[i] += " public"
	}
	slices.Sort(d.Dependency)
	d.PublicDependency, d.WeakDependency = nil, nil
	normalize(d.ProtoReflect())
	out := marshal(d)
	if f.invalid != nil { // the descriptor lacks what the repair has dropped
		for _, token := range lex(f.text) {
			if token[0] != '/' {
				out = append(append(out, ' '), token...)
			}
		}
	}
	return out
}

func normalize(m protoreflect.Message) {
	if options := m.Descriptor().Fields().ByName("options"); options != nil && isEmpty(m.Get(options).Message()) {
		m.Clear(options)
	}
	switch d := m.Interface().(type) {
	case *descriptorpb.DescriptorProto:
		slices.SortFunc(d.Field, func(a, b *descriptorpb.FieldDescriptorProto) int { return cmp.Compare(*a.Number, *b.Number) })
		oneofs, position := d.OneofDecl, map[int32]int32{}
		d.OneofDecl = nil
		for _, f := range d.Field {
			if f.OneofIndex == nil || f.GetProto3Optional() { // the compiler names the oneof of an optional field
				f.OneofIndex = nil
				continue
			}
			if _, ok := position[*f.OneofIndex]; !ok {
				position[*f.OneofIndex], d.OneofDecl = int32(len(d.OneofDecl)), append(d.OneofDecl, oneofs[*f.OneofIndex])
			}
			f.OneofIndex = new(position[*f.OneofIndex])
		}
	case *descriptorpb.FieldDescriptorProto:
		if !hasOwnJSONName(d) {
			d.JsonName = nil
		}
	}
	eachChild(m, func(child protoreflect.Message) bool {
		if !strings.HasSuffix(string(child.Descriptor().Name()), "Options") {
			normalize(child)
		}
		return true
	})
}

func isEmpty(m protoreflect.Message) bool {
	empty := true
	m.Range(func(protoreflect.FieldDescriptor, protoreflect.Value) bool { empty = false; return false })
	return empty
}

// hasOwnJSONName reports whether a field's JSON name differs from the one that the compiler derives.
func hasOwnJSONName(f *descriptorpb.FieldDescriptorProto) bool {
	if f.JsonName == nil || f.Extendee != nil {
		return false
	}
	return *f.JsonName != camelCase(f.GetName())
}

// camelCase removes the underscores of a name, and capitalizes what follows them.
func camelCase(name string) string {
	words := strings.Split(name, "_")
	for i, w := range words {
		if i > 0 && w != "" {
			words[i] = strings.ToUpper(w[:1]) + w[1:]
		}
	}
	return strings.Join(words, "")
}
