package capture

import (
	"bytes"
	"fmt"
	"slices"
)

// IntegerSize is the length of a key or value from Kafka's LongSerializer. From 2^24 on, it begins like a schema ID.
const IntegerSize = 8

// MaxIntegersSize is the greatest length of data that CanBeIntegers.
const MaxIntegersSize = 4 * IntegerSize

// CanBeIntegers reports whether a key or value begins with the magic byte, but looks like one 64-bit integer, or like a few
// integers, as a windowed key does. Such data can decode by chance with the schema whose ID it seems to have.
func CanBeIntegers(data, header []byte) bool {
	if header != nil || len(data) < IntegerSize || len(data) > MaxIntegersSize || len(data)%4 != 0 || data[0] != 0 {
		return false
	}
	// Few integers fill all their bytes, whereas text after a schema ID and a Protobuf message index has no zero byte.
	const afterIndex = 6
	return len(data) == IntegerSize || bytes.IndexByte(data[afterIndex:], 0) >= 0
}

// HasIDOrIsInteger reports whether data has the size of an integer, and also begins like a registry's schema ID.
func HasIDOrIsInteger(data []byte) bool {
	return len(data) == IntegerSize && LikelySchemaID(SchemaID(data, nil), nil)
}

// Endings tells integers from encoded data of their size without a schema. Avro, Protobuf and JSON end with the last byte
// of a varint or with ASCII, whose high bit is clear. Half of all integers have it set.
type Endings struct {
	// Integers says that some data can only be an integer, and Encoded that some can be encoded data.
	Integers, Encoded bool
}

// Add notes a key or value without a schema header.
func (e *Endings) Add(data []byte) {
	if len(data) == IntegerSize {
		canBeEncoded := HasIDOrIsInteger(data) && data[IntegerSize-1] < 0x80
		e.Integers, e.Encoded = e.Integers || !canBeEncoded, e.Encoded || canBeEncoded
	}
}

// Doubt says that a part can be integers as well as data with schema IDs, and how to settle that. It returns nil if there is
// no doubt.
func (m *Metadata) Doubt(topic string, p Part) error {
	switch i := slices.IndexFunc(m.Schemas, func(s Schema) bool { return s.Part == p && s.Doubtful }); {
	case i >= 0:
		return AskFormat(topic, p, "the "+m.Schemas[i].String())
	case m.Parts[p].Unchecked:
		return AskFormat(topic, p, "a schema ID")
	}
	return nil
}

// AskFormat returns the error for a part that can be integers, or have the named schema.
func AskFormat(topic string, p Part, schema string) error {
	return fmt.Errorf("some %ss of topic %s can be integers, or have %s: pass %s if LongSerializer or the like wrote them, or %s if a "+
		"schema registry's serializer did; if both did, capture their time ranges separately",
		p, topic, schema, Declaration{topic, p, Binary}.Flag(), Declaration{topic, p, WithSchema}.Flag())
}
