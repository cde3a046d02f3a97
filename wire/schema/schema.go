// Package schema holds what the record formats of a schema registry share: the encoder interface, the limits, and the
// header that names a record's schema. The formats are in the subpackages avro and proto. No package here reads a file
// or uses the network.
//
//	JSON document --Encoder.Append--> body
//	record = | 0 | schema ID, 4 bytes, big endian | Protobuf only: message indexes | body |
package schema

import "encoding/binary"

// Limits on the work for one schema or document.
const (
	MaxDepth = 64       // nesting of types and values
	MaxBytes = 64 << 20 // size of an encoded value
)

// Encoder converts JSON documents to a schema's binary encoding. It is not safe for concurrent use.
type Encoder interface {
	// Append appends the encoding of document to dst. On error it returns dst unchanged.
	Append(dst, document []byte) ([]byte, error)
}

// AppendHeader appends the magic byte and the schema ID of Confluent's wire format.
func AppendHeader(dst []byte, id uint32) []byte {
	return binary.BigEndian.AppendUint32(append(dst, 0), id)
}

// AppendIndexes appends the message indexes that follow the header of a Protobuf record: their count and each index as
// zigzag varints, or a single 0 for the file's first message.
func AppendIndexes(dst []byte, indexes []int) []byte {
	if len(indexes) == 1 && indexes[0] == 0 {
		return append(dst, 0)
	}
	dst = binary.AppendVarint(dst, int64(len(indexes)))
	for _, i := range indexes {
		dst = binary.AppendVarint(dst, int64(i))
	}
	return dst
}
