package proto

import (
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/streambus/streambus/internal/shape"
)

// Members implements shape.Layout for the documents that Decode writes.
func (m *Message) Members(path []string) (members []shape.Member, open bool) {
	return membersAt(m.descriptor, path)
}

// Members implements shape.Layout for the records of any message that the file declares.
func (f *File) Members(path []string) (members []shape.Member, open bool) {
	for queue := []protoreflect.MessageDescriptors{f.descriptor.Messages()}; len(queue) > 0; queue = queue[1:] {
		for i := range queue[0].Len() {
			if d := queue[0].Get(i); !d.IsMapEntry() {
				more, isOpen := membersAt(d, path)
				members, open, queue = append(members, more...), open || isOpen, append(queue, d.Messages())
			}
		}
	}
	return members, open
}

// membersAt is Members for a message. d is nil for a scalar.
func membersAt(d protoreflect.MessageDescriptor, path []string) (members []shape.Member, open bool) {
	switch {
	case d == nil || d.ParentFile().Path() == "google/protobuf/wrappers.proto":
		return nil, false
	case d.IsMapEntry() && len(path) == 0:
		return nil, true
	case d.IsMapEntry():
		return membersAt(d.Fields().ByName("value").Message(), path[1:])
	}
	switch d.FullName() { // these types have a JSON form of their own
	case "google.protobuf.Timestamp", "google.protobuf.Duration", "google.protobuf.FieldMask":
		return nil, false
	case "google.protobuf.Any", "google.protobuf.Struct", "google.protobuf.Value", "google.protobuf.ListValue":
		return nil, true
	}

	fields := d.Fields()
	if len(path) > 0 {
		if f := fields.ByTextName(path[0]); f != nil {
			return membersAt(f.Message(), path[1:])
		}
		return nil, false
	}
	for i := range fields.Len() {
		f := fields.Get(i)
		members = append(members, shape.Member{Name: f.TextName(), Alias: f.JSONName(), Defaulted: !f.HasPresence()})
	}
	return members, false
}
