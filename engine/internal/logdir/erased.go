package logdir

import (
	"errors"
	"fmt"
	"path"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/erased"
)

// ErasedFile holds a log's erased.Record.
const ErasedFile = "erased"

// ReadErased reads the log's record. Errors: erased.ErrCorrupt, fs.ErrNotExist, I/O errors.
func (f Dir) ReadErased() (erased.File, error) {
	b, err := disk.ReadFile(f.FS, path.Join(f.Path, ErasedFile), erased.MaxBytes)
	if errors.Is(err, disk.ErrOversized) || disk.IsUnreadable(err) {
		return erased.File{}, fmt.Errorf("%w: %w", erased.ErrCorrupt, err)
	} else if err != nil {
		return erased.File{}, err
	}
	return erased.Parse(b)
}

// WriteErased durably replaces the log's record.
func (f Dir) WriteErased(record erased.File) error {
	if err := disk.ReplaceFile(f.FS, path.Join(f.Path, ErasedFile), record.Encode()); err != nil {
		return err
	}
	return f.Sync()
}
