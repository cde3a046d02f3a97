package main

import (
	"errors"
	"fmt"
	"io/fs"
	"testing"

	"github.com/streambus/streambus/engine"
)

func TestJoinDistinct(t *testing.T) {
	disk := fmt.Errorf("%w: %w", engine.ErrFailed, fs.ErrNotExist)
	err := joinDistinct(disk, errors.Join(errors.Join(disk, fs.ErrClosed), fmt.Errorf("%w", disk)))
	if want := disk.Error() + "\n" + fs.ErrClosed.Error(); err.Error() != want || !errors.Is(err, engine.ErrFailed) {
		t.Errorf("%q, want %q", err, want)
	}
	if err := joinDistinct(nil, nil); err != nil {
		t.Errorf("got %v, want nil", err)
	}
}
