package seal

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Corruption is a byte range of one file that does not match the seal or cannot be read.
type Corruption struct {
	Path   string
	Lo, Hi int64 // bytes [Lo, Hi); whole blocks in a .log
	// Offsets [First, Next) include every affected record; see Locate. Both are NoOffset if the file is not the .log.
	First, Next batch.Offset
	Err         error // wraps ErrCorrupt or the read error
}

// Verify checks a sealed segment's files against its seal, in 1 MiB steps, and reports every corrupt range, in order
// for each file. It changes nothing and trusts only checksummed bytes. If the seal itself is corrupt, it reports only
// that; Build can then verify the batches and write a new one. limit throttles the reads.
//
// Errors: fs.ErrNotExist if there is no seal, errors from limit, and I/O errors. Unreadable data counts as
// corruption.
func Verify(d disk.FS, dir string, base batch.Offset, limit Limiter, report func(Corruption)) error {
	v := verifier{d: d, dir: dir, base: base, limit: limit, report: report}
	indexed, err := v.sideFiles()
	if err != nil || v.table == nil {
		return err
	}
	return v.log(indexed)
}

// VerifySideFiles is Verify without the .log, for a segment that is open: its reads verify that.
func VerifySideFiles(d disk.FS, dir string, base batch.Offset, limit Limiter, report func(Corruption)) error {
	v := verifier{d: d, dir: dir, base: base, limit: limit, report: report}
	_, err := v.sideFiles()
	return err
}

// sideFiles checks the seal and, if that is intact, the indexes. indexed is as for indexes.
func (v *verifier) sideFiles() (indexed bool, err error) {
	name := Name(v.dir, v.base)
	f, h, err := open(v.d, name, v.base)
	if err == nil {
		v.h = h
		v.table, err = readTable(f, h)
		_ = f.Close() // read-only
	}
	if err != nil {
		return false, v.file(name, 0, err)
	}
	return v.indexes()
}

type verifier struct {
	d      disk.FS
	dir    string
	base   batch.Offset
	limit  Limiter
	report func(Corruption)
	h      Header
	table  Table
	bad    []error // for each block; nil if it is intact
}

// isCorruption reports whether err is a finding rather than a reason to stop.
func isCorruption(err error) bool {
	return errors.Is(err, ErrCorrupt) || errors.Is(err, index.ErrCorrupt) || disk.IsUnreadable(err)
}

// file reports a whole side file as corrupt, or returns err if it is not corruption.
func (v *verifier) file(name string, size int64, err error) error {
	if !isCorruption(err) {
		return err
	}
	v.report(Corruption{Path: name, Lo: 0, Hi: size, First: batch.NoOffset, Next: batch.NoOffset, Err: err})
	return nil
}

// indexes checks the index files. intact reports whether the offset and time indexes are usable.
func (v *verifier) indexes() (intact bool, err error) {
	intact = true
	for _, x := range []struct {
		suffix string
		size   int64
		want   uint32
	}{
		{txn.Suffix, v.h.Aborted.Size(), v.h.Aborted.CRC},
		{index.OffsetSuffix, 8 * int64(v.h.Index.Offsets), v.h.Index.OffsetsCRC},
		{index.TimeSuffix, 12 * int64(v.h.Index.Times), v.h.Index.TimesCRC},
	} {
		if x.suffix == txn.Suffix && x.size == 0 {
			continue // the segment has no .txnindex
		}
		name := file(v.dir, v.base, x.suffix)
		if err := v.sum(name, x.size, x.want); err != nil {
			intact = intact && x.suffix == txn.Suffix
			if err := v.file(name, x.size, err); err != nil {
				return false, err
			}
		}
	}
	return intact, nil
}

// sum checks the length and checksum of a whole file.
func (v *verifier) sum(name string, want int64, crc uint32) error {
	f, err := v.d.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	} else if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size != want {
		return fmt.Errorf("%w: %s has %d bytes, but the seal says %d", ErrCorrupt, name, size, want)
	}

	pool := buffers.Get().(*[]byte)
	defer buffers.Put(pool)
	var got uint32
	for at := int64(0); at < size; {
		p := (*pool)[:min(step, size-at)]
		if err := v.limit.wait(len(p)); err != nil {
			return err
		}
		if err := readFull(f, p, at); err != nil {
			return err
		}
		got = crc32.Update(got, castagnoli, p)
		at += int64(len(p))
	}
	if got != crc {
		return fmt.Errorf("%w: CRC of %s is %08x, but the seal says %08x", ErrCorrupt, name, got, crc)
	}
	return nil
}

// log checks every block of the .log, and reports.
func (v *verifier) log(indexed bool) error {
	name := file(v.dir, v.base, ".log")
	f, err := v.d.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		v.report(Corruption{Path: name, Hi: v.h.Size, First: v.base, Next: v.h.Next, Err: fmt.Errorf("%w: %w", ErrCorrupt, err)})
		return nil
	} else if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	if err != nil {
		return err
	}
	v.bad = make([]error, v.h.blocks())
	if err := v.blocks(f); err != nil {
		return err
	}
	if slices.ContainsFunc(v.bad, func(err error) bool { return err != nil }) {
		v.ranges(name, f, indexed)
	}
	if size > v.h.Size {
		v.report(Corruption{Path: name, Lo: v.h.Size, Hi: size, First: v.h.Next, Next: v.h.Next,
			Err: fmt.Errorf("%w: %d bytes after the last batch", ErrCorrupt, size-v.h.Size)})
	}
	return nil
}

// blocks compares every block with the table, and records the failures in v.bad.
func (v *verifier) blocks(f disk.File) error {
	pool := buffers.Get().(*[]byte)
	defer buffers.Put(pool)
	for at := int64(0); at < v.h.Size; at += step {
		p := (*pool)[:min(step, v.h.Size-at)]
		if err := v.limit.wait(len(p)); err != nil {
			return err
		}
		err := readFull(f, p, at)
		if err != nil && !isCorruption(err) {
			return err
		}

		for i := 0; i < len(p); i += BlockSize {
			block, pos := p[i:min(i+BlockSize, len(p))], at+int64(i)
			// If the large read has failed, read each block alone to find the unreadable ones.
			if err != nil {
				if one := readFull(f, block, pos); one != nil {
					if !isCorruption(one) {
						return one
					}
					v.bad[pos/BlockSize] = one
					continue
				}
			}
			if want, got := v.table.Sum(pos/BlockSize), crc32.Checksum(block, castagnoli); got != want {
				v.bad[pos/BlockSize] = fmt.Errorf("%w: block CRC is %08x, but the seal says %08x", ErrCorrupt, got, want)
			}
		}
	}
	return nil
}

// ranges reports the runs of bad blocks.
func (v *verifier) ranges(name string, f disk.File, indexed bool) {
	var x *index.Files
	if indexed {
		var err error
		x, err = index.Open(v.d, v.dir, v.base, index.Bounds{Size: v.h.Size, Next: v.h.Next, Sums: &v.h.Index})
		if err != nil {
			x = nil // the reported offsets are only less precise
		}
	}
	l := locator{f: f, h: v.h, x: x, good: func(block int64) bool { return v.bad[block] == nil }}
	for i := 0; i < len(v.bad); i++ {
		if v.bad[i] == nil {
			continue
		}
		from := i
		for i+1 < len(v.bad) && v.bad[i+1] != nil {
			i++
		}
		lo, hi := int64(from)*BlockSize, min(int64(i+1)*BlockSize, v.h.Size)
		first, next, _, _ := l.locate(lo, hi)
		v.report(Corruption{Path: name, Lo: lo, Hi: hi, First: first, Next: next,
			Err: fmt.Errorf("%s at byte %d: %w", name, lo, v.bad[from])})
	}
	if x != nil {
		_ = x.Close() // read-only
	}
}
