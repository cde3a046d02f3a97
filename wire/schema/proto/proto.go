// Package proto compiles and compares Protobuf schemas, converts between JSON documents and Protobuf's binary encoding,
// and finds the message indexes that identify a message within a registered schema.
package proto

import (
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/streambus/streambus/wire/schema/internal/jsontext"
	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Message is a message type of a descriptor set. It implements schema.Encoder.
type Message struct {
	descriptor protoreflect.MessageDescriptor
	types      *dynamicpb.Types // resolves Any and extensions
}

// Parse finds a message, such as shop.Order, in the output of `protoc --include_imports --descriptor_set_out`.
func Parse(set []byte, message string) (*Message, error) {
	const command = "protoc --include_imports --descriptor_set_out=FILE shop.proto"
	var files descriptorpb.FileDescriptorSet
	if err := proto.Unmarshal(set, &files); err != nil {
		return nil, errors.New("is not a descriptor set: create one with " + command)
	}
	registry, err := protodesc.NewFiles(&files)
	if err != nil {
		return nil, fmt.Errorf("is an invalid or incomplete descriptor set (create it with %s): %w", command, err)
	}
	found, err := registry.FindDescriptorByName(protoreflect.FullName(message))
	if err != nil {
		return nil, fmt.Errorf("has no message %q", message)
	}
	m, ok := found.(protoreflect.MessageDescriptor)
	if !ok {
		return nil, fmt.Errorf("has %q, but it is not a message", message)
	}
	return &Message{m, dynamicpb.NewTypes(registry)}, nil
}

// Append implements schema.Encoder for documents in Protobuf's JSON mapping.
func (m *Message) Append(dst, document []byte) (out []byte, err error) {
	out = dst
	defer recoverAs(&err)
	if jsontext.Depth(document) > 2*limit.Depth { // a list and a message per level
		return dst, limit.ErrValue
	}
	v := dynamicpb.NewMessage(m.descriptor)
	if err := (protojson.UnmarshalOptions{Resolver: m.types}).Unmarshal(document, v); err != nil {
		return dst, err
	}
	// Unmarshal has checked the required fields.
	out, err = proto.MarshalOptions{Deterministic: true, AllowPartial: true}.MarshalAppend(dst, v)
	if err != nil {
		return dst, err
	}
	return out, nil
}

// Indexes returns the message's position in its .proto file, outermost first. It counts only declared messages, not
// those that the compiler adds for maps and groups.
func (m *Message) Indexes() []int {
	var indexes []int
	for d := m.descriptor; ; {
		parent, nested := d.Parent().(protoreflect.MessageDescriptor)
		n := d.Index()
		for i := 0; nested && i < d.Index(); i++ {
			if isSynthetic(parent, parent.Messages().Get(i)) {
				n--
			}
		}
		indexes = append(indexes, n)
		if !nested {
			slices.Reverse(indexes)
			return indexes
		}
		d = parent
	}
}

func isSynthetic(parent, m protoreflect.MessageDescriptor) bool {
	for i := range parent.Fields().Len() {
		if f := parent.Fields().Get(i); f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2 && f.Message() == m {
			return true
		}
	}
	return m.IsMapEntry()
}
