// Package format defines the objects in a bucket. It does no I/O.
//
//	cluster.json                        Cluster: the format version and the cluster ID
//	brokers/<node>                      written by each broker's store check
//	backups/<number>-<nonce>-<time>.meta
//	                                    Backup: the metadata image, with each partition's manifest stamp
//	topics/<name>-<topic ID>/<partition>/
//	    <base offset>.<stamp>.log       record batches and nothing else: a Kafka segment
//	    <base offset>.<stamp>.chunks    Table: the chunks of that object, and its aborted transactions
//	    <stamp>.manifest                Manifest: the partition's objects and leader epochs
//	    <stamp>.page                    Page: older entries of manifests
//
// Known, a broker's checkpoint in its data directory, has the same envelope as a manifest.
//
// Checksums form a chain. A manifest has its own, and holds those of its pages. An entry of either holds the checksum of
// the object's table, which holds those of the chunks. They are all CRC-32C.
//
// # Invariants
//
//	F1  A decoder returns only values that are internally consistent, and allocates in proportion to its input.
//	F2  A decoder rejects any change to the bytes, and the valid bytes of another object, with ErrCorrupt.
//	F3  A decoder rejects a later format version with ErrVersion.
package format

import (
	"errors"
	"fmt"
	"hash/crc32"
)

// Version is the format version that this release reads and writes.
const Version = 1

var (
	// ErrCorrupt means that an object fails its checksum or is inconsistent.
	ErrCorrupt = errors.New("corrupt object")
	// ErrVersion means that a later release wrote the object.
	ErrVersion = errors.New("unknown object format; upgrade StreamBus")
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func checksum(b []byte) uint32 { return crc32.Checksum(b, castagnoli) }

func corrupt(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrCorrupt, fmt.Sprintf(format, args...))
}
