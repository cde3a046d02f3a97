package inputfile

import (
	"encoding/binary"
	"fmt"
)

// Framed returns the length-prefixed records of a file that decompresses to at most limit bytes:
//
//	4  length n, big endian
//	n  the record
//
// The records are slices of raw unless it is compressed.
func Framed(raw []byte, limit int) (list [][]byte, err error) {
	if raw, err = unpack(raw, limit); err != nil {
		return nil, err
	}
	list, end := appendFrames(nil, raw)
	if end < len(raw) {
		return nil, fmt.Errorf("record %d, at byte %d, has no valid 4-byte big-endian length prefix", len(list)+1, end)
	}
	return list, nil
}

// appendFrames appends the complete records at the start of raw, and returns where they end.
func appendFrames(list [][]byte, raw []byte) (_ [][]byte, end int) {
	for {
		rest := raw[end:]
		if len(rest) < 4 || uint64(binary.BigEndian.Uint32(rest)) > uint64(len(rest)-4) {
			return list, end
		}
		n := int(binary.BigEndian.Uint32(rest))
		list = append(list, rest[4:4+n:4+n])
		end += 4 + n
	}
}
