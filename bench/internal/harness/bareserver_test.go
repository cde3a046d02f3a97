//go:build linux

package harness

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/engine/disk"
)

func TestBareServerStoresBeforeItAcknowledges(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	const fileBytes = 2 * disk.PageSize
	dir := t.TempDir()
	s, err := StartBare(dir, "127.0.0.1:0", fileBytes, "", 3)
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	check(err)
	defer func() { check(s.Close()) }()
	for i := range 3 { // the third frame overwrites the first
		c, err := Dial(s.Addr)
		check(err)
		defer c.Close()
		requests := Prebuilt("t", i, batchOf(1))
		_, err = c.Write(requests())
		check(err)
		_, err = c.Frame()
		check(err)
		followers, err := filepath.Glob(filepath.Join(dir, "*", "device"))
		check(err)
		for _, name := range []string{s.file.Name(), followers[0], followers[1]} {
			stored, err := os.ReadFile(name)
			if err != nil || len(stored) != fileBytes || !bytes.HasPrefix(stored[i%2*disk.PageSize:], requests()[4:]) {
				t.Errorf("frame %d is not in its page of %s, which has %d bytes (%v)", i, name, len(stored), err)
			}
		}
		if got, err := ReadBare(c, 300<<10); err != nil || got.Bytes != 300<<10 {
			t.Errorf("a read returned %d bytes (%v)", got.Bytes, err)
		}
	}
}
