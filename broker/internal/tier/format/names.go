package format

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/batch"
)

// Stamp makes the name of a partition's object unique, and orders the objects for garbage collection.
//
// A new object's stamp must be above that of the manifest that its own manifest replaces, and not above that of its own.
type Stamp struct {
	Epoch    batch.Epoch // the uploader's leader epoch
	Sequence uint64
	Nonce    uint64 // never 0
}

// Compare orders stamps by epoch and sequence. It ignores the nonce.
func (s Stamp) Compare(o Stamp) int {
	return cmp.Or(cmp.Compare(s.Epoch, o.Epoch), cmp.Compare(s.Sequence, o.Sequence))
}

func (s Stamp) String() string { return string(s.appendTo(nil)) }

func (s Stamp) appendTo(b []byte) []byte {
	b = append(strconv.AppendInt(b, int64(s.Epoch), 10), '-')
	b = append(strconv.AppendUint(b, s.Sequence, 10), '-')
	return appendPadded(b, s.Nonce, 16, 16)
}

// appendPadded appends a number with leading zeros up to a width of at most 20.
func appendPadded(b []byte, n uint64, base, width int) []byte {
	digits := strconv.AppendUint(make([]byte, 0, 20), n, base)
	return append(append(b, "00000000000000000000"[:width-len(digits)]...), digits...)
}

// MarshalText implements encoding.TextMarshaler.
func (s Stamp) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Stamp) UnmarshalText(text []byte) error {
	var ok bool
	if *s, ok = parseStamp(string(text)); !ok {
		return fmt.Errorf("invalid stamp %q", text)
	}
	return nil
}

// The parsers ignore errors, and instead check that the result prints as the input.
func parseStamp(text string) (Stamp, bool) {
	first, rest, _ := strings.Cut(text, "-")
	second, third, _ := strings.Cut(rest, "-")
	epoch, _ := strconv.ParseInt(first, 10, 32)
	sequence, _ := strconv.ParseUint(second, 10, 64)
	nonce, _ := strconv.ParseUint(third, 16, 64)
	s := Stamp{batch.Epoch(epoch), sequence, nonce}
	return s, s.String() == text
}

// The top level of a bucket.
const (
	ClusterName = "cluster.json"
	BrokersDir  = "brokers/"
	BackupsDir  = "backups/"
	TopicsDir   = "topics/"
)

// BrokerName returns the name of the object that a broker's store check leaves.
func BrokerName(node int32) string { return BrokersDir + strconv.Itoa(int(node)) }

// Partition names the objects of a partition.
type Partition struct {
	Topic string // only for people who read a listing; a long one is truncated in names
	ID    [16]byte
	Index int32
}

// maxTopicName keeps a topic's directory below the 255 bytes that file systems allow.
const maxTopicName = 200

// TopicDir returns the directory of all partitions of the topic. The ID is hexadecimal, because file systems may ignore
// case.
func (p Partition) TopicDir() string { return string(p.appendTopicDir(nil)) }

func (p Partition) appendTopicDir(b []byte) []byte {
	b = append(append(b, TopicsDir...), p.Topic[:min(len(p.Topic), maxTopicName)]...)
	return append(hex.AppendEncode(append(b, '-'), p.ID[:]), '/')
}

// Dir returns the directory of the partition's objects.
func (p Partition) Dir() string { return string(p.appendDir(nil)) }

func (p Partition) appendDir(b []byte) []byte {
	return append(strconv.AppendInt(p.appendTopicDir(b), int64(p.Index), 10), '/')
}

// Log returns the name of an object's record batches.
func (p Partition) Log(o Object) string { return Name{p, KindLog, o.Base, o.Stamp}.String() }

// Chunks returns the name of an object's Table.
func (p Partition) Chunks(o Object) string { return Name{p, KindChunks, o.Base, o.Stamp}.String() }

// Manifest returns the name of a Manifest.
func (p Partition) Manifest(s Stamp) string { return Name{p, KindManifest, 0, s}.String() }

// Page returns the name of a Page.
func (p Partition) Page(s Stamp) string { return Name{p, KindPage, 0, s}.String() }

// Kind is the extension of the name of a partition's object.
type Kind string

// The kinds.
const (
	KindLog      Kind = "log"
	KindChunks   Kind = "chunks"
	KindManifest Kind = "manifest"
	KindPage     Kind = "page"
)

// Name is the parsed name of a partition's object.
type Name struct {
	Partition Partition
	Kind      Kind
	Base      batch.Offset // of KindLog and KindChunks
	Stamp     Stamp
}

// String avoids package fmt, because a waiting fetch builds three names for each partition whenever it wakes.
func (n Name) String() string {
	b := n.Partition.appendDir(make([]byte, 0, 256))
	if n.Kind == KindLog || n.Kind == KindChunks {
		b = append(appendPadded(b, uint64(n.Base), 10, 20), '.')
	}
	return string(append(append(n.Stamp.appendTo(b), '.'), n.Kind...))
}

// ParseName parses the name of a partition's object. ok is false for anything that this package would not produce.
func ParseName(name string) (n Name, ok bool) {
	path := strings.Split(name, "/")
	if len(path) != 4 {
		return n, false
	}
	dash := strings.LastIndexByte(path[1], '-')
	id, _ := hex.DecodeString(path[1][dash+1:])
	index, _ := strconv.ParseUint(path[2], 10, 31)
	n.Partition = Partition{Topic: path[1][:max(dash, 0)], Index: int32(index)}
	copy(n.Partition.ID[:], id)

	file := strings.Split(path[3], ".")
	switch n.Kind = Kind(file[len(file)-1]); {
	case len(file) == 3 && (n.Kind == KindLog || n.Kind == KindChunks):
		base, _ := strconv.ParseUint(file[0], 10, 63)
		n.Base = batch.Offset(base)
	case len(file) != 2 || n.Kind != KindManifest && n.Kind != KindPage:
		return n, false
	}
	n.Stamp, _ = parseStamp(file[len(file)-2])
	return n, n.String() == name
}
