package schema

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
)

// The record headers that can name the schema of a key or value in place of its first bytes.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// GUID identifies a schema across registries and contexts.
type GUID [16]byte

// String returns the GUID in the notation of a UUID.
func (g GUID) String() string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", g[:4], g[4:6], g[6:8], g[8:10], g[10:])
}

// ParseGUID is the inverse of GUID.String. The hyphens are optional.
func ParseGUID(text string) (GUID, error) {
	b, err := hex.DecodeString(strings.ReplaceAll(text, "-", ""))
	if err != nil || len(b) != len(GUID{}) {
		return GUID{}, fmt.Errorf("%.50q is not a GUID", text)
	}
	return GUID(b), nil
}

// Frame is a key or value in Confluent's wire format. A prefix names its schema:
//
//	| 0 | schema ID, 4 bytes, big endian | Protobuf only: message indexes |
//	| 1 | schema GUID, 16 bytes          | Protobuf only: message indexes |
//
// The prefix is either in front of the body, or the value of a record header.
type Frame struct {
	ID     uint32 // unless ByGUID
	GUID   GUID
	ByGUID bool

	rest     []byte // what follows the ID or GUID
	body     []byte // if inHeader
	inHeader bool
}

// String returns the ID or GUID.
func (f Frame) String() string {
	if f.ByGUID {
		return f.GUID.String()
	}
	return fmt.Sprint(f.ID)
}

// ErrNoFrame reports a key or value that does not name a schema.
var ErrNoFrame = errors.New("the data does not start with a magic byte and a schema ID")

// ReadFrame finds the schema of a key or value. header is the value of the record's last KeyHeader or ValueHeader, or
// nil; it takes precedence. The frame refers to both slices. ReadFrame does not allocate.
func ReadFrame(data, header []byte) (Frame, error) {
	var f Frame
	if header != nil {
		f.inHeader, f.body, data = true, data, header
	}
	switch {
	case len(data) >= 5 && data[0] == 0:
		f.ID, f.rest = binary.BigEndian.Uint32(data[1:]), data[5:]
	case len(data) >= 17 && data[0] == 1:
		f.ByGUID, f.GUID, f.rest = true, GUID(data[1:17]), data[17:]
	default:
		return Frame{}, ErrNoFrame
	}
	return f, nil
}

var errIndexes = errors.New("the Protobuf message indexes after the schema ID are invalid")

// split returns the message indexes and the body. No indexes mean the first message.
func (f Frame) split(t Type) (indexes []int, body []byte, err error) {
	rest := f.rest
	if t == Protobuf && len(rest) > 0 {
		count, n := binary.Varint(rest)
		if n <= 0 || count < 0 || count > MaxDepth {
			return nil, nil, errIndexes
		}
		for rest = rest[n:]; count > 0; count-- {
			index, n := binary.Varint(rest)
			if n <= 0 || index < 0 || index > MaxText {
				return nil, nil, errIndexes
			}
			indexes, rest = append(indexes, int(index)), rest[n:]
		}
	}
	if f.inHeader {
		return indexes, f.body, nil
	}
	return indexes, rest, nil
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
