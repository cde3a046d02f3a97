package capture

// IntegerSize is the length of a key or value from Kafka's LongSerializer. From 2^24 on, it begins like a schema ID.
const IntegerSize = 8

// CanBeIntegers reports whether a key or value begins with the magic byte, but looks like one 64-bit integer, or like a few
// integers, as a windowed key does. Such data can decode by chance with the schema whose ID it seems to have.
func CanBeIntegers(data, header []byte) bool {
	if header != nil || len(data) < IntegerSize || len(data) > 4*IntegerSize || len(data)%4 != 0 || data[0] != 0 {
		return false
	}
	// An integer that follows another begins with a zero unless it is huge, and a timestamp with two. Data after a schema ID has its
	// zeros anywhere, and most often at its end, for fields that are null or empty.
	for i := IntegerSize; i < len(data); i += 4 {
		if data[i] == 0 {
			return true
		}
	}
	followsInt32 := data[4] == 0 && data[5] == 0
	return len(data) == IntegerSize || followsInt32
}

// HasIDOrIsInteger reports whether data has the size of an integer, and also begins like a registry's schema ID.
func HasIDOrIsInteger(data []byte) bool {
	return len(data) == IntegerSize && LikelySchemaID(SchemaID(data, nil), nil)
}

// IDs says whether any key, or any value, of a topic begins like a schema ID.
type IDs struct {
	// Likely says that some such data cannot be integers, and Possible that some can.
	Likely, Possible bool
}

func (ids *IDs) add(data, header []byte) {
	likely := LikelySchemaID(data, header)
	if CanBeIntegers(data, header) {
		ids.Possible = ids.Possible || likely || HasIDOrIsInteger(data)
	} else {
		ids.Likely = ids.Likely || likely
	}
}

// Endings tells integers from encoded data of their size without a schema. Avro, Protobuf and JSON end with ASCII or with a
// varint in its shortest form, and only half of all integers do.
type Endings struct {
	// Encoded counts the data that can be encoded, and integers the other data that begins like a schema ID.
	Encoded, integers int
}

// Add notes a key or value without a schema header.
func (e *Endings) Add(data []byte) {
	if len(data) != IntegerSize || SchemaID(data, nil) == nil {
		return
	}
	previous, last := data[IntegerSize-2], data[IntegerSize-1]
	if HasIDOrIsInteger(data) && last < 0x80 && (last != 0 || previous < 0x80) {
		e.Encoded++
	} else {
		e.integers++
	}
}

// LookEncoded reports whether over 90 % of the data can be encoded, which allows for a few stray records.
func (e *Endings) LookEncoded() bool { return e.Encoded > 9*e.integers }

// AreIntegers reports whether there is such data, and it does not look encoded.
func (e *Endings) AreIntegers() bool { return e.integers > 0 && !e.LookEncoded() }
