package content

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/wire/schema"
)

// An Encoding relates text to bytes.
type Encoding string

// The encodings. The integers are big-endian, as Java's IntegerSerializer and LongSerializer write them.
const (
	Text  Encoding = "text"
	Hex   Encoding = "hex"
	Int32 Encoding = "int32"
	Int64 Encoding = "int64"
	UUID  Encoding = "uuid" // 16 bytes
)

// IsText reports whether b is UTF-8 without the control characters that only binary data has.
func IsText(b []byte) bool {
	return utf8.Valid(b) && !bytes.ContainsFunc(b, func(r rune) bool { return r < '\t' || '\r' < r && r < ' ' && r != 0x1b })
}

// Key appends the text of a binary key that has the size of an integer or a UUID, and names its encoding. For any other
// key it returns dst and "". Nothing records which serializer wrote a key, so this is a guess, but it loses nothing (T1).
func Key(dst, key []byte) ([]byte, Encoding) {
	switch n := len(key); {
	case n != 4 && n != 8 && n != 16, IsText(key):
		return dst, ""
	case n == 4:
		return strconv.AppendInt(dst, int64(int32(binary.BigEndian.Uint32(key))), 10), Int32
	case n == 8:
		return strconv.AppendInt(dst, int64(binary.BigEndian.Uint64(key)), 10), Int64
	}
	return append(dst, schema.GUID(key).String()...), UUID
}

// Parse returns the bytes that text stands for.
func (e Encoding) Parse(text string) ([]byte, error) {
	switch trimmed := strings.TrimSpace(text); e {
	case Text:
		return append([]byte{}, text...), nil
	case Hex:
		b, err := hex.DecodeString(strings.Join(strings.Fields(text), ""))
		if err != nil {
			return nil, errors.New("it must be pairs of hexadecimal digits")
		}
		return b, nil
	case Int32, Int64:
		size := 8
		if e == Int32 {
			size = 4
		}
		n, err := strconv.ParseInt(trimmed, 10, 8*size)
		if err != nil {
			return nil, fmt.Errorf("it must be a whole number that fits in %d bits", 8*size)
		}
		return binary.BigEndian.AppendUint64(nil, uint64(n))[8-size:], nil
	case UUID:
		id, err := schema.ParseGUID(strings.Trim(trimmed, `"`))
		if err != nil {
			return nil, errors.New("it must be a UUID")
		}
		return id[:], nil
	}
	return nil, fmt.Errorf("the encoding %.20q is unknown: use text, hex, int32, int64 or uuid", string(e))
}
