package proto

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// Message returns the message with the given name, which need not include the package, and its indexes in the file's
// descriptor. The empty name means the first message.
func (f *File) Message(name string) (*Message, []int, error) {
	if name == "" {
		m, err := f.MessageAt(nil)
		return m, []int{0}, err
	}
	for _, full := range []string{name, string(f.descriptor.Package()) + "." + name} {
		t, err := f.types.FindMessageByName(protoreflect.FullName(full))
		if err != nil || t.Descriptor().ParentFile() != f.descriptor {
			continue
		}
		var indexes []int
		for d := protoreflect.Descriptor(t.Descriptor()); d.Parent() != nil; d = d.Parent() {
			indexes = append(indexes, d.Index())
		}
		slices.Reverse(indexes)
		return &Message{t.Descriptor(), f.types}, indexes, nil
	}
	return nil, nil, fmt.Errorf("the schema declares no message %q", name)
}

// MessageAt returns the message that a record's indexes select; none select the first. Serializers count the messages
// of the descriptor, including those that the compiler adds for maps. An index of such a message must come from a
// serializer that counts the messages of the text, and selects the next declared one.
func (f *File) MessageAt(indexes []int) (*Message, error) {
	if len(indexes) == 0 {
		indexes = []int{0}
	}
	var m protoreflect.MessageDescriptor
	for n, messages := 0, f.descriptor.Messages(); n < len(indexes); n, messages = n+1, m.Messages() {
		i := indexes[n]
		if i < messages.Len() && messages.Get(i).IsMapEntry() {
			i = declared(messages, i)
		}
		if i >= messages.Len() {
			return nil, fmt.Errorf("the schema has no message with the indexes %v", indexes)
		}
		m = messages.Get(i)
	}
	return &Message{m, f.types}, nil
}

// declared returns the position of the nth message that is not a map entry, or the number of messages.
func declared(messages protoreflect.MessageDescriptors, n int) int {
	for i := range messages.Len() {
		if !messages.Get(i).IsMapEntry() {
			n--
			if n < 0 {
				return i
			}
		}
	}
	return messages.Len()
}

// Name returns the message's full name.
func (m *Message) Name() string { return string(m.descriptor.FullName()) }

// Decode appends the JSON for a binary-encoded message to dst, in Protobuf's JSON mapping with the field names of the
// schema and with default values. On error it returns dst unchanged.
func (m *Message) Decode(dst, body []byte) (out []byte, err error) {
	out = dst
	defer recoverAs(&err)
	v, budget := dynamicpb.NewMessage(m.descriptor), newBudget(len(body))
	if err := budget.unmarshal(body, v, m.types); err != nil {
		return dst, err
	}
	if err := m.chargeAny(budget, v, 0); err != nil {
		return dst, err
	}
	options := protojson.MarshalOptions{Resolver: m.types, UseProtoNames: true, EmitDefaultValues: true, AllowPartial: true}
	document, err := options.Marshal(v)
	if err != nil {
		return dst, err
	}
	if len(document) > limit.Value {
		return dst, limit.ErrValue
	}
	buf := bytes.NewBuffer(dst)
	if err := json.Compact(buf, document); err != nil { // protojson varies its whitespace on purpose
		return dst, err
	}
	return buf.Bytes(), nil
}

const anyName = "google.protobuf.Any"

// chargeAny charges for the messages packed in google.protobuf.Any values, which protojson decodes without a limit.
func (m *Message) chargeAny(budget *budget, v protoreflect.Message, depth int) (err error) {
	if depth > limit.Depth {
		return limit.ErrValue
	}
	if fields := v.Descriptor().Fields(); v.Descriptor().FullName() == anyName {
		url, packed := v.Get(fields.ByNumber(1)).String(), v.Get(fields.ByNumber(2)).Bytes()
		if url == "" {
			return nil
		}
		t, err := m.types.FindMessageByURL(url)
		if err != nil {
			return fmt.Errorf("an Any holds a %.200q, which the schema does not import", url)
		}
		v = t.New()
		if err := budget.unmarshal(packed, v.Interface(), m.types); err != nil {
			return err
		}
		return m.chargeAny(budget, v, depth+1)
	}
	eachChild(v, func(child protoreflect.Message) bool {
		err = m.chargeAny(budget, child, depth+1)
		return err == nil
	})
	return err
}
