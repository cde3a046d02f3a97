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

// log.meta identifies a log. It is little-endian:
//
//	 0  8  magic "SBLOG001"
//	 8  4  crc   CRC-32C of bytes [12, 24)
//	12  4  zero
//	16  8  id    never reused in this data directory
const (
	MetaFile  = "log.meta"
	metaMagic = "SBLOG001"
	metaSize  = 24
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writeMeta writes log.meta. The caller syncs the directory before renaming it to the log's name.
func (f Dir) writeMeta(id uint64) error {
	b := append([]byte(metaMagic), make([]byte, metaSize-8)...)
	binary.LittleEndian.PutUint64(b[16:], id)
	binary.LittleEndian.PutUint32(b[8:], crc32.Checksum(b[12:], castagnoli))
	file, err := f.FS.Create(path.Join(f.Path, MetaFile))
	if err != nil {
		return err
	}
	if err = file.WriteVec([][]byte{b}, 0); err == nil {
		err = file.Sync()
	}
	return errors.Join(err, file.Close())
}

func parseMeta(b []byte) (id uint64, ok bool) {
	if len(b) != metaSize || string(b[:8]) != metaMagic || crc32.Checksum(b[12:], castagnoli) != binary.LittleEndian.Uint32(b[8:]) {
		return 0, false
	}
	return binary.LittleEndian.Uint64(b[16:]), true
}

// ID returns the log's ID. Errors: ErrCorrupt if log.meta is missing or invalid, I/O errors.
func (f Dir) ID() (uint64, error) {
	name := path.Join(f.Path, MetaFile)
	file, err := f.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, fmt.Errorf("%w: %s has no %s", fault.ErrCorrupt, f.Path, MetaFile)
	} else if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }() // read-only
	b := make([]byte, metaSize)
	if err := disk.ReadFull(file, b, 0); err != nil {
		return 0, fmt.Errorf("%w: %s: %w", fault.ErrCorrupt, name, err)
	}
	id, ok := parseMeta(b)
	if !ok {
		return 0, fmt.Errorf("%w: %s is invalid", fault.ErrCorrupt, name)
	}
	return id, nil
}

// Make creates the directory of an empty log that starts at offset from. Everything but the directory's own name is
// durable.
func (f Dir) Make(id uint64, from batch.Offset) error {
	if err := f.FS.MkdirAll(f.Path); err != nil {
		return err
	}
	if err := f.writeMeta(id); err != nil {
		return err
	}
	first, err := f.FS.Create(f.File(from))
	if err == nil {
		err = first.Close()
	}
	if err != nil {
		return err
	}
	return f.Sync()
}

// RewriteMeta replaces an invalid log.meta, and keeps the old file as log.meta.damaged.
func (f Dir) RewriteMeta(id uint64) error {
	name := path.Join(f.Path, MetaFile)
	if err := f.FS.Rename(name, name+".damaged"); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := f.writeMeta(id); err != nil {
		return err
	}
	return f.Sync()
}
