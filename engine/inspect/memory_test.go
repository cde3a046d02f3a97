package inspect_test

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/inspect"
)

// TestMemoryIsBounded checks V2 for a 200 MiB batch in a sparse file, and for impossible counts.
func TestMemoryIsBounded(t *testing.T) {
	dir := t.TempDir()
	huge := filepath.Join(dir, "00000000000000000000.log")
	h := make([]byte, batch.HeaderSize)
	binary.BigEndian.PutUint32(h[8:], 200<<20-batch.Overhead)
	h[16] = 2
	must(t, os.WriteFile(huge, h, 0o600))
	must(t, os.Truncate(huge, 200<<20))
	snapshot := filepath.Join(dir, "recap")
	b := append([]byte("SBRECAP1"), make([]byte, 93)...)
	for i := range 93 {
		b[8+i] = 0xff
	}
	must(t, os.WriteFile(snapshot, b, 0o600))
	for _, name := range []string{huge, snapshot} {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		g := inspectPath(t, disk.OS{}, name, inspect.Options{Records: true})
		runtime.ReadMemStats(&after)
		if n := after.TotalAlloc - before.TotalAlloc; n > 8<<20 {
			t.Errorf("%s: %d MiB were allocated", name, n>>20)
		}
		if len(g.corruption()) == 0 {
			t.Errorf("%s: no corruption reported", name)
		}
	}
}
