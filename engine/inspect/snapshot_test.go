package inspect_test

import (
	"encoding/binary"
	"hash/crc32"
	"testing"

	"github.com/streambus/streambus/engine/inspect"
)

// The offsets of the group rows depend on the header's segment, which a large snapshot displaces from the read buffer.
func TestGroupOffsetsOfALargeSnapshot(t *testing.T) {
	const segment, groups = 5000, 100_000 // 1.2 MB of groups
	le := binary.LittleEndian

	// The snapshot has no epochs, and its index of 60 bytes has no entries.
	b := make([]byte, 64+60)
	copy(b, "SBRECAP3")
	le.PutUint64(b[24:], segment)
	b = le.AppendUint32(le.AppendUint32(b, 0), groups)
	for i := range uint32(groups) {
		b = le.AppendUint32(le.AppendUint32(le.AppendUint32(b, i), 0), i)
	}
	// It has no producers, transactions or unsealed segments either.
	b = append(b, make([]byte, 4+8+4)...)
	le.PutUint32(b[8:], crc32.Checksum(b[12:], crc32.MakeTable(crc32.Castagnoli)))

	g := inspectPath(t, diskOf(t, map[string][]byte{"/d/recap": b}), "/d/recap", inspect.Options{})
	if len(g.findings) > 0 || g.kinds["group"] != groups {
		t.Fatalf("%d group rows, want %d; findings: %v", g.kinds["group"], groups, g.findings)
	}
	want := int64(segment)
	for _, r := range g.rows {
		if r.Kind != "group" {
			continue
		}
		if got := field(r, "offset"); got != want {
			t.Fatalf("a group has offset %v, want %d", got, want)
		}
		want++
	}
}
