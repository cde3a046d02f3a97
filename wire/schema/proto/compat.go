package proto

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/streambus/streambus/wire/schema/compat"
)

// Reads returns why f cannot read all data written with writer. Messages correspond by their name within the package,
// and fields by number. Imported messages are compared where a field uses them.
func (f *File) Reads(c *compat.Check, writer *File) []compat.Reason {
	if r, w := f.descriptor.Package(), writer.descriptor.Package(); r != w {
		return c.Fail("PACKAGE_CHANGED", c.Changed("the package", `"`+r+`"`, `"`+w+`"`), "keep the package, or use a new subject")
	}
	m := &comparison{Check: c, seen: map[[2]protoreflect.MessageDescriptor]bool{}}
	m.declarations(f.descriptor.Messages(), writer.descriptor.Messages())
	for i := 0; i < len(m.pending) && !c.Exhausted(); i++ {
		r, w := m.pending[i][0], m.pending[i][1]
		m.reasons = c.Add(m.reasons, localName(w, f), m.message(r, w))
	}
	return m.reasons
}

func localName(m protoreflect.MessageDescriptor, f *File) string {
	return strings.TrimPrefix(string(m.FullName()), string(f.descriptor.Package())+".")
}

func ownLocalName(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}

type comparison struct {
	*compat.Check
	seen    map[[2]protoreflect.MessageDescriptor]bool
	pending [][2]protoreflect.MessageDescriptor // the reader's and the writer's
	reasons []compat.Reason
}

func (c *comparison) enqueue(reader, writer protoreflect.MessageDescriptor) {
	if pair := [2]protoreflect.MessageDescriptor{reader, writer}; !c.seen[pair] && c.Spend(compat.MemoSteps) {
		c.seen[pair], c.pending = true, append(c.pending, pair)
	}
}

// declarations pairs the messages of a file or message, and those nested in them.
func (c *comparison) declarations(readers, writers protoreflect.MessageDescriptors) {
	for i := range writers.Len() {
		switch w, r := writers.Get(i), readers.ByName(writers.Get(i).Name()); {
		case w.IsMapEntry():
		case r == nil:
			c.reasons = c.Add(c.reasons, ownLocalName(w), c.Fail("MESSAGE_REMOVED", c.Pick("the message was removed", "the message is new"),
				c.Pick("keep the message", "declare it in an imported file, or use a BACKWARD level")))
		default:
			c.enqueue(r, w)
			c.declarations(r.Messages(), w.Messages())
		}
	}
}

func (c *comparison) message(reader, writer protoreflect.MessageDescriptor) (reasons []compat.Reason) {
	c.Spend(1 + reader.Fields().Len() + writer.Fields().Len())
	surviving := survivingOneofs(reader, writer)
	for i := range writer.Fields().Len() {
		w := writer.Fields().Get(i)
		r, name := reader.Fields().ByNumber(w.Number()), string(w.Name())
		if o := oneof(w); r == nil && surviving[o] {
			reasons = c.Add(reasons, name, c.Fail("ONEOF_FIELD_REMOVED",
				fmt.Sprintf(c.Pick("field %d was removed from the oneof %s", "field %d is new in the oneof %s"), w.Number(), o.Name()),
				c.Pick("keep the field, and mark it deprecated", "add it outside the oneof, or use a BACKWARD level")))
		}
		if r != nil {
			reasons = c.Add(reasons, name, c.field(r, w))
		} else if w.Cardinality() == protoreflect.Required {
			reasons = c.Add(reasons, name, c.required("REQUIRED_FIELD_REMOVED", c.Forward))
		}
	}
	for i := range reader.Fields().Len() {
		if r := reader.Fields().Get(i); r.Cardinality() == protoreflect.Required && writer.Fields().ByNumber(r.Number()) == nil {
			reasons = c.Add(reasons, string(r.Name()), c.required("REQUIRED_FIELD_ADDED", !c.Forward))
		}
	}
	for i := range reader.Oneofs().Len() {
		if o := reader.Oneofs().Get(i); !o.IsSynthetic() {
			reasons = c.Add(reasons, string(o.Name()), c.exclusive(o, writer))
		}
	}
	return reasons
}

// survivingOneofs returns the writer's oneofs of which the reader has the name or a member.
func survivingOneofs(reader, writer protoreflect.MessageDescriptor) map[protoreflect.OneofDescriptor]bool {
	surviving := map[protoreflect.OneofDescriptor]bool{}
	for i := range writer.Fields().Len() {
		w := writer.Fields().Get(i)
		if o := oneof(w); o != nil && (reader.Oneofs().ByName(o.Name()) != nil || reader.Fields().ByNumber(w.Number()) != nil) {
			surviving[o] = true
		}
	}
	return surviving
}

func (c *comparison) required(code string, added bool) []compat.Reason {
	if added {
		return c.Fail(code, "the field is new and required", "make it optional")
	}
	return c.Fail(code, "the field was required and was removed", "keep the field")
}

// oneof returns the oneof that declares a field, or nil.
func oneof(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// exclusive checks that the writer cannot set two fields of the reader's oneof, of which the reader would keep one.
func (c *comparison) exclusive(o protoreflect.OneofDescriptor, writer protoreflect.MessageDescriptor) []compat.Reason {
	code := "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
	if writer.Oneofs().ByName(o.Name()) != nil {
		code = "FIELD_MOVED_TO_EXISTING_ONEOF"
	}
	var first protoreflect.FieldDescriptor
	for i := range o.Fields().Len() {
		switch w := writer.Fields().ByNumber(o.Fields().Get(i).Number()); {
		case w == nil:
		case first != nil && (oneof(w) == nil || oneof(w) != oneof(first)):
			return c.Fail(code, fmt.Sprintf(c.Pick("%s was moved into a oneof with other fields", "%s was moved out of the oneof"),
				w.Name()), "leave the field where it was, and add a new one")
		default:
			first = w
		}
	}
	return nil
}

// wireGroups maps each scalar type to the group of types that can read each other's values.
var wireGroups = map[protoreflect.Kind]string{
	protoreflect.Int32Kind: "int", protoreflect.Int64Kind: "int", protoreflect.Uint32Kind: "int",
	protoreflect.Uint64Kind: "int", protoreflect.BoolKind: "int", protoreflect.EnumKind: "int",
	protoreflect.Sint32Kind: "sint", protoreflect.Sint64Kind: "sint",
	protoreflect.Fixed32Kind: "fixed32", protoreflect.Sfixed32Kind: "fixed32",
	protoreflect.Fixed64Kind: "fixed64", protoreflect.Sfixed64Kind: "fixed64",
	protoreflect.FloatKind: "float", protoreflect.DoubleKind: "double",
	protoreflect.StringKind: "bytes", protoreflect.BytesKind: "bytes",
}

func (c *comparison) field(r, w protoreflect.FieldDescriptor) []compat.Reason {
	changed := func(code string) []compat.Reason {
		return c.Fail(code, c.Changed(fmt.Sprintf("the type of field %d", w.Number()), describe(r), describe(w)),
			"keep the type, and put the new type in a field with a new number")
	}
	group := wireGroups[r.Kind()]
	switch {
	case r.IsMap() != w.IsMap(), (r.Message() != nil || w.Message() != nil) && r.Kind() != w.Kind():
		return changed("FIELD_KIND_CHANGED")
	case r.IsMap():
		if found := append(c.field(r.MapKey(), w.MapKey()), c.field(r.MapValue(), w.MapValue())...); len(found) > 0 {
			return changed(found[0].Code)
		}
	case group != wireGroups[w.Kind()]:
		return changed("FIELD_SCALAR_KIND_CHANGED")
	case r.Message() != nil && ownLocalName(r.Message()) != ownLocalName(w.Message()):
		return changed("FIELD_NAMED_TYPE_CHANGED")
	case r.IsList() != w.IsList() && group != "bytes" && group != "" && (w.IsList() || hasLabel(w)):
		return changed("FIELD_NUMERIC_LABEL_CHANGED")
	case r.Cardinality() == protoreflect.Required && w.Cardinality() != protoreflect.Required:
		return c.Fail("REQUIRED_FIELD_ADDED", c.Pick("the field became required", "the field is no longer required"), "keep its label")
	case r.Message() != nil:
		c.enqueue(r.Message(), w.Message())
	}
	return nil
}

// hasLabel reports whether a field is declared optional or required. A list can read any single number, but Confluent's
// registry allows that change only for a field without a label.
func hasLabel(f protoreflect.FieldDescriptor) bool {
	return f.HasOptionalKeyword() || f.Cardinality() == protoreflect.Required
}

func describe(f protoreflect.FieldDescriptor) string {
	name := f.Kind().String()
	switch {
	case f.IsMap():
		return fmt.Sprintf("map<%s, %s>", describe(f.MapKey()), describe(f.MapValue()))
	case f.Message() != nil:
		name = string(f.Message().FullName())
	case f.Enum() != nil:
		name = string(f.Enum().FullName())
	}
	if f.IsList() {
		return "repeated " + name
	}
	return name
}
