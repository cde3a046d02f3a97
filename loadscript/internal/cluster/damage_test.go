package cluster

import (
	"math/bits"
	"os"
	"path/filepath"
	"testing"
)

// A copy keeps the bytes that corruptLog then changes: one bit, in the oldest segment with records.
func TestCorruptLogFlipsOneBit(t *testing.T) {
	dir, snapshot := t.TempDir(), t.TempDir()
	if flipped, err := corruptLog(dir); flipped || err != nil {
		t.Errorf("an empty log: flipped %t, %v", flipped, err)
	}
	files := map[string]string{"00.log": "", "01.index": "index", "01.log": "records", "02.log": "more records"}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := copyTree(dir, snapshot); err != nil {
		t.Fatal(err)
	}
	if flipped, err := corruptLog(dir); !flipped || err != nil {
		t.Fatalf("flipped %t, %v", flipped, err)
	}
	for name, content := range files {
		now, _ := os.ReadFile(filepath.Join(dir, name)) // the lengths are compared
		kept, _ := os.ReadFile(filepath.Join(snapshot, name))
		if len(now) != len(content) || string(kept) != content {
			t.Fatalf("%s is %q, and its copy %q", name, now, kept)
		}
		changed := 0
		for i := range now {
			changed += bits.OnesCount8(now[i] ^ content[i])
		}
		if want := map[string]int{"01.log": 1}[name]; changed != want {
			t.Errorf("%d bits of %s have changed, want %d", changed, name, want)
		}
	}
}
