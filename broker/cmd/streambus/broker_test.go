package main

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"github.com/streambus/streambus/engine"
)

func TestEachOnce(t *testing.T) {
	disk := fmt.Errorf("%w: %w", engine.ErrFailed, fs.ErrNotExist)
	err := eachOnce(disk, errors.Join(errors.Join(disk, fs.ErrClosed), fmt.Errorf("%w", disk)))
	if want := disk.Error() + "\n" + fs.ErrClosed.Error(); err.Error() != want || !errors.Is(err, engine.ErrFailed) {
		t.Errorf("%q, want %q", err, want)
	}
	if err := eachOnce(nil, nil); err != nil {
		t.Errorf("nothing is wrong, and it says %v", err)
	}
}
