package gen

import (
	"hash/crc32"
	"hash/fnv"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// Place returns the partition that a flow's hash chooses for a key, which may be nil. hashed is false if the record counts
// as having no key. loadscript partitions records itself, because a stamp's sequence is per (producer, partition) and must
// be known before the record reaches the client.
func Place(flow *plan.Produce, key []byte, partitions int32) (partition int32, hashed bool) {
	// librdkafka's default also spreads the records with an empty key.
	if (key == nil && !flow.HashesNullKeys()) || (len(key) == 0 && flow.Hash == plan.CRC32) {
		return 0, false
	}
	return PartitionBy(flow.Hash, key, partitions), true
}

// PartitionBy returns the partition of a key under a hash.
func PartitionBy(hash plan.Hash, key []byte, partitions int32) int32 {
	switch hash {
	case plan.CRC32, "consistent":
		return int32(crc32.ChecksumIEEE(key) % uint32(partitions))
	case plan.FNV1a, "fnv1a":
		// Sarama takes the absolute value of the signed hash, and librdkafka imitates that.
		partition := int32(fnv1a(key)) % partitions
		return max(partition, -partition)
	}
	return Partition(key, partitions)
}

// Partition returns the partition that Kafka's Java client chooses for a key: murmur2 without the sign bit, modulo the
// partition count.
func Partition(key []byte, partitions int32) int32 {
	return int32(murmur2(key)&0x7fffffff) % partitions
}

func fnv1a(data []byte) uint32 {
	h := fnv.New32a()
	h.Write(data)
	return h.Sum32()
}

// murmur2 is Kafka's variant (org.apache.kafka.common.utils.Utils.murmur2): seed 0x9747b28c, little endian.
func murmur2(data []byte) uint32 {
	const (
		seed = 0x9747b28c
		m    = 0x5bd1e995
		r    = 24
	)
	h := uint32(seed) ^ uint32(len(data))
	for len(data) >= 4 {
		k := uint32(data[0]) | uint32(data[1])<<8 | uint32(data[2])<<16 | uint32(data[3])<<24
		k *= m
		k ^= k >> r
		k *= m
		h *= m
		h ^= k
		data = data[4:]
	}
	switch len(data) {
	case 3:
		h ^= uint32(data[2]) << 16
		fallthrough
	case 2:
		h ^= uint32(data[1]) << 8
		fallthrough
	case 1:
		h ^= uint32(data[0])
		h *= m
	}
	h ^= h >> 13
	h *= m
	h ^= h >> 15
	return h
}
