package saved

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
	for at := 0; at < len(raw); {
		rest := raw[at:]
		if len(rest) < 4 || uint64(binary.BigEndian.Uint32(rest)) > uint64(len(rest)-4) {
			return nil, fmt.Errorf("record %d, at byte %d, has no valid 4-byte big-endian length prefix", len(list)+1, at)
		}
		n := int(binary.BigEndian.Uint32(rest))
		list = append(list, rest[4:4+n:4+n])
		at += 4 + n
	}
	return list, nil
}
