package search

import (
	"encoding/binary"
	"hash/crc32"
)

// KeyPartitions returns the partitions to which the default partitioners send a key: murmur2 in Java and franz-go, and
// CRC-32 in librdkafka. They are only the likeliest places, since partition counts and partitioners change.
func KeyPartitions(key []byte, partitions int) []int32 {
	n := uint32(partitions)
	return []int32{int32(murmur2(key) & 0x7fffffff % n), int32(crc32.ChecksumIEEE(key) % n)}
}

// murmur2 is MurmurHash2 with Kafka's seed.
func murmur2(b []byte) uint32 {
	const seed, m = 0x9747b28c, 0x5bd1e995
	h := seed ^ uint32(len(b))
	for ; len(b) >= 4; b = b[4:] {
		k := binary.LittleEndian.Uint32(b) * m
		h = h*m ^ (k^k>>24)*m
	}
	if len(b) > 0 {
		var tail [4]byte
		copy(tail[:], b)
		h = (h ^ binary.LittleEndian.Uint32(tail[:])) * m
	}
	h = (h ^ h>>13) * m
	return h ^ h>>15
}
