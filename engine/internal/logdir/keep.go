package logdir

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/fault"
)

// KeepFile is in the directory of a log that is being set aside, and moves with it. The commit log only says that the log is
// dropped, so without it recovery would delete the files. Opening the log removes it.
//
// It holds a Keep. The file is little-endian, and replaced atomically and durably. Format 5 leaves it empty.
//
//	 0  8  magic      "SBKEEP01"
//	 8  4  crc        CRC-32C of bytes [12, end)
//	12  4  epoch
//	16  8  committed
//	24  8  required
//	32  8  unconfirmed
//	40  4  last epoch
//	44  1  state      bit 7: replaced
//	45  …  log        name
const KeepFile = "log.keep"

const (
	keepMagic      = "SBKEEP01"
	keepHeaderSize = 45
	keepReplaced   = 1 << 7
)

// Keep describes a copy in SetAsideDir.
type Keep struct {
	Log         string
	State       uint8        // an engine.CopyState
	Replaced    bool         // a new log of that name receives the records again
	Committed   batch.Offset // the log knew that its records below it are committed
	Epoch       batch.Epoch  // of the last of those
	Unconfirmed batch.Offset // see engine.Prefix
	LastEpoch   batch.Epoch  // likewise
	Required    batch.Offset // the end that its replacement must reach; 0 once that is complete
}

// Encode returns the file's content.
func (k Keep) Encode() []byte {
	b := binary.LittleEndian.AppendUint32([]byte(keepMagic+"\x00\x00\x00\x00"), uint32(k.Epoch))
	b = binary.LittleEndian.AppendUint64(b, uint64(k.Committed))
	b = binary.LittleEndian.AppendUint64(b, uint64(k.Required))
	b = binary.LittleEndian.AppendUint64(b, uint64(k.Unconfirmed))
	b = binary.LittleEndian.AppendUint32(b, uint32(k.LastEpoch))
	b = append(append(b, k.State), k.Log...)
	if k.Replaced {
		b[44] |= keepReplaced
	}
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	return b
}

// ParseKeep decodes what Encode wrote. It allocates only the name. Error: fault.ErrCorrupt.
func ParseKeep(b []byte) (Keep, error) {
	if len(b) < keepHeaderSize || len(b) > keepHeaderSize+maxName || string(b[:8]) != keepMagic {
		return Keep{}, fmt.Errorf("%w: %s has a wrong magic or length (%d bytes)", fault.ErrCorrupt, KeepFile, len(b))
	}
	if binary.LittleEndian.Uint32(b[8:]) != crc32.Checksum(b[12:], castagnoli) {
		return Keep{}, fmt.Errorf("%w: %s has a wrong checksum", fault.ErrCorrupt, KeepFile)
	}
	return Keep{Log: string(b[keepHeaderSize:]), State: b[44] &^ keepReplaced, Replaced: b[44]&keepReplaced != 0,
		Epoch:       batch.Epoch(binary.LittleEndian.Uint32(b[12:])),
		Unconfirmed: batch.Offset(binary.LittleEndian.Uint64(b[32:])), LastEpoch: batch.Epoch(binary.LittleEndian.Uint32(b[40:])),
		Committed: batch.Offset(binary.LittleEndian.Uint64(b[16:])), Required: batch.Offset(binary.LittleEndian.Uint64(b[24:]))}, nil
}

// Keep durably writes KeepFile, unless the directory has been lost.
func (f Dir) Keep(k Keep) error {
	err := disk.ReplaceFile(f.FS, path.Join(f.Path, KeepFile), k.Encode())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return f.Sync()
}

// Kept reports whether the directory has KeepFile.
func (f Dir) Kept() (bool, error) { return f.Marked(KeepFile) }

// ReadKeep reads KeepFile. ok is false if that is missing or empty. Errors: fault.ErrCorrupt, I/O errors.
func (f Dir) ReadKeep() (k Keep, ok bool, err error) {
	b, err := disk.ReadFile(f.FS, path.Join(f.Path, KeepFile), keepHeaderSize+maxName)
	switch {
	case errors.Is(err, fs.ErrNotExist), err == nil && len(b) == 0:
		return k, false, nil
	case errors.Is(err, disk.ErrOversized), disk.IsUnreadable(err):
		return k, false, fmt.Errorf("%w: %w", fault.ErrCorrupt, err)
	case err != nil:
		return k, false, err
	}
	k, err = ParseKeep(b)
	return k, err == nil, err
}
