package setaside

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
)

func TestExtentIgnoresOnlyPadding(t *testing.T) {
	var b batch.Builder
	b.Add(begin, nil, []byte("a"))
	b.Add(begin, nil, []byte("b"))
	records := []byte(b.Batch())

	for fill, want := range []error{nil, fault.ErrCorrupt} {
		mem, dir := oneCopy(t)
		must(t, disk.ReplaceFile(mem, dir.File(0), slices.Concat(records, bytes.Repeat([]byte{byte(fill)}, 100))))
		if start, all, err := Extent(dir); !errors.Is(err, want) || start != 0 || all.End != 2 {
			t.Errorf("followed by bytes of %d: [%d, %d), %v", fill, start, all.End, err)
		}
	}
}
