package logdir

import (
	"bytes"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

func TestLogMeta(t *testing.T) {
	fsys := disk.NewMem()
	if err := fsys.MkdirAll("/d/t-0"); err != nil {
		t.Fatal(err)
	}
	f := In(fsys, "/d", "t-0")
	if err := f.writeMeta(77); err != nil {
		t.Fatal(err)
	}
	if id, err := f.ID(); id != 77 || err != nil {
		t.Fatal(id, err)
	}
	file, err := fsys.Open("/d/t-0/" + MetaFile)
	if err != nil {
		t.Fatal(err)
	}
	good := make([]byte, metaSize)
	if err := disk.ReadFull(file, good, 0); err != nil {
		t.Fatal(err)
	}
	for i := range good {
		for bit := range 8 {
			bad := bytes.Clone(good)
			bad[i] ^= 1 << bit
			if id, ok := parseMeta(bad); ok {
				t.Errorf("flip of byte %d bit %d: parsed as ID %d", i, bit, id)
			}
		}
	}
}

func FuzzLogMeta(f *testing.F) {
	f.Add([]byte(metaMagic + "0123456789abcdef"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, ok := parseMeta(b); ok && len(b) != metaSize {
			t.Errorf("accepted %d bytes", len(b))
		}
	})
}
