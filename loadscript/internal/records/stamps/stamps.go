// Package stamps encodes the stamp that identifies a generated record when it is consumed. Decode(Encode(x)) = x, and
// Decode detects any change to a stamped record's key, value or stamp.
package stamps

import (
	"encoding/binary"
	"hash/crc32"
)

// Stamp identifies a record. It is stored at the start of the value or, if the value is shorter than Size or must
// not be overwritten (JSON, text, lines of a file), in a record header named Header.
//
//	 0   4  magic "LSb1"
//	 4   4  CRC-32C of [8, 48), then the key, then the rest of the value (all of it when the stamp is in a header)
//	 8   8  run id (one per scenario of a run)
//	16   8  intended send time, nanoseconds since 1970
//	24   8  sequence, per (producer, partition), from 0
//	32   4  producer id, unique in the run
//	36   4  partition
//	40   4  key length; 0xffffffff = no key
//	44   4  value length, stamp included when it is in the value; 0xffffffff = no value (a tombstone)
//	48
//
// All integers are big endian. CRC-32C is hardware-accelerated in the standard library (17 to 27 GB/s) and detects
// every burst of up to 32 bits; xxh3 would be no faster at these sizes and needs a dependency. The checksum covers
// length and position, so a misplaced batch cannot pass for another. It is computed per record before the client builds
// its batch, so a broker that recomputes batch checksums cannot hide corruption.
type Stamp struct {
	RunID      uint64
	IntendedNs int64 // nanoseconds since 1970
	Sequence   int64
	Producer   uint32
	Partition  int32
}

// Size is the size of an encoded stamp in bytes. Records on disk carry it: never change it without a new magic.
const Size = 48

// Header is the record header that carries the stamp if the value cannot.
const Header = "loadscript"

const (
	stampMagic = 0x4c536231 // "LSb1"
	noKey      = 0xffffffff
	noValue    = 0xffffffff
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Encode writes the stamp to header (Size bytes) or, if header is nil, over the start of value, which must be long
// enough. In both cases the checksum covers the key and value, but no other headers.
func Encode(s Stamp, key, value, header []byte) {
	dst, rest := header, value
	if header == nil {
		dst, rest = value[:Size], value[Size:]
	}
	keyLen := uint32(len(key))
	if key == nil {
		keyLen = noKey
	}
	binary.BigEndian.PutUint32(dst[0:], stampMagic)
	binary.BigEndian.PutUint64(dst[8:], s.RunID)
	binary.BigEndian.PutUint64(dst[16:], uint64(s.IntendedNs))
	binary.BigEndian.PutUint64(dst[24:], uint64(s.Sequence))
	binary.BigEndian.PutUint32(dst[32:], s.Producer)
	binary.BigEndian.PutUint32(dst[36:], uint32(s.Partition))
	binary.BigEndian.PutUint32(dst[40:], keyLen)
	binary.BigEndian.PutUint32(dst[44:], valueLength(value))
	binary.BigEndian.PutUint32(dst[4:], checksum(dst, key, rest))
}

// valueLength distinguishes a tombstone from an empty value, since confusing them wrongly deletes or keeps a key.
func valueLength(value []byte) uint32 {
	if value == nil {
		return noValue
	}
	return uint32(len(value))
}

func checksum(stamp, key, rest []byte) uint32 {
	sum := crc32.Update(0, castagnoli, stamp[8:Size])
	sum = crc32.Update(sum, castagnoli, key)
	return crc32.Update(sum, castagnoli, rest)
}

// Condition is the result of checking a record's stamp.
type Condition int

// The conditions of a consumed record.
const (
	Intact  Condition = iota // stamped and unchanged
	Damaged                  // stamped, but the key, value or stamp is corrupt
	Unknown                  // no stamp: a foreign record, or its magic is corrupt
)

// Decode reads a record's stamp. header is the value of the Header header, or nil. Decode does not retain the
// slices. For Damaged, the returned stamp may be wrong.
func Decode(key, value, header []byte) (Stamp, Condition) {
	src, rest := header, value
	if header == nil {
		if len(value) < Size {
			return Stamp{}, Unknown
		}
		src, rest = value[:Size], value[Size:]
	}
	if len(src) != Size || binary.BigEndian.Uint32(src) != stampMagic {
		return Stamp{}, Unknown
	}
	s := Stamp{
		RunID:      binary.BigEndian.Uint64(src[8:]),
		IntendedNs: int64(binary.BigEndian.Uint64(src[16:])),
		Sequence:   int64(binary.BigEndian.Uint64(src[24:])),
		Producer:   binary.BigEndian.Uint32(src[32:]),
		Partition:  int32(binary.BigEndian.Uint32(src[36:])),
	}
	keyLen := binary.BigEndian.Uint32(src[40:])
	sameKey := keyLen == uint32(len(key)) || (keyLen == noKey && len(key) == 0)
	sameSize := binary.BigEndian.Uint32(src[44:]) == valueLength(value)
	if !sameKey || !sameSize || binary.BigEndian.Uint32(src[4:]) != checksum(src, key, rest) {
		return s, Damaged
	}
	return s, Intact
}
