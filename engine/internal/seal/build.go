package seal

import (
	"fmt"
	"hash/crc32"
	"io"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/index"
	"github.com/streambus/streambus/engine/internal/txn"
)

// Source describes the .log to seal. It must be synced (L1) and immutable.
type Source struct {
	Dir      string
	Base     batch.Offset
	Log      io.ReaderAt
	Size     int64         // bytes of the .log, below 2^31
	Interval int64         // index interval in bytes; below 1 it is index.DefaultInterval
	LogID    uint64        // the log's ID
	End      batch.Offset  // first offset of the segment that follows
	Aborted  []txn.Aborted // the transactions whose abort markers it holds
	Limit    Limiter       // may be nil
	Draft    *Draft        // if not nil, covers all Size bytes and replaces reading them
	// Accept, if not nil, validates the header after the scan. If it fails, Build installs no files and returns its
	// error.
	Accept func(Header) error
}

// Build reads the .log once in 1 MiB steps and verifies every batch, unless it has a Draft. It then syncs and installs
// the .index, .timeindex, .txnindex (if not empty) and, last, the .seal. The caller must sync the directory. Existing
// files are replaced, and existing mappings stay valid.
//
// Errors: ErrCorrupt if the .log is not a sequence of valid batches below End (quarantine it), errors from Accept or
// the Limiter, I/O errors. On error no new seal is installed, and an old seal does not validate the new indexes
// (Header.Index and Aborted).
func Build(d disk.FS, s Source) (Header, error) {
	log := file(s.Dir, s.Base, ".log")
	w, err := index.Create(d, s.Dir, s.Base)
	if err != nil {
		return Header{}, err
	}

	var all scanned
	if s.Draft != nil {
		all, err = s.Draft.scan(s, w)
	} else {
		all, err = scan(s, w)
	}
	var h Header
	if err == nil {
		h, err = all.header()
	}
	if err == nil && s.Accept != nil {
		err = s.Accept(h)
	}
	if err != nil {
		w.Abort()
		return Header{}, fmt.Errorf("%s: %w", log, err)
	}

	// The seal holds the checksums of the other side files, so it is installed last (L1).
	if h.Index, err = w.Commit(all.tracker); err != nil {
		return Header{}, err
	}
	if h.Aborted, err = txn.WriteFile(d, s.Dir, s.Base, s.Aborted); err != nil {
		return Header{}, err
	}
	h.tableCRC = crc32.Checksum(all.sums.table, castagnoli)
	if err := disk.ReplaceFile(d, Name(s.Dir, s.Base), h.append(nil), all.sums.table); err != nil {
		return Header{}, err
	}
	return h, nil
}

// scanned is the result of scanning a .log.
type scanned struct {
	h       Header
	tracker *index.Tracker
	sums    *summer
}

// header returns the header without the checksums of the side files.
func (x scanned) header() (Header, error) {
	h := x.h
	if h.Next > h.End {
		return h, fmt.Errorf("%w: the segment ends at offset %d, but the next one begins at %d", ErrCorrupt, h.Next, h.End)
	}
	x.sums.end()
	h.Newest = x.tracker.Newest()
	h.firstCRC, h.lastCRC = x.sums.endCRCs()
	return h, nil
}

// count adds the next batch to the header.
func (h *Header) count(b batch.Batch) {
	h.Next = b.NextOffset()
	h.Prefix = b.PrefixSum(h.Prefix)
	h.Batches++
}

// scan reads all batches.
func scan(s Source, w *index.Writer) (scanned, error) {
	in := newStream(s.Log, s.Size, s.Limit)
	defer in.close()
	t := index.NewTracker(s.Interval)
	h := Header{Base: s.Base, Next: s.Base, Size: s.Size, End: s.End, Log: s.LogID}
	for in.at < in.size {
		b, err := in.next(s.Base, h.Next)
		if err != nil {
			return scanned{}, err
		}
		if p, due := t.Observe(b, in.at); due {
			if err := w.Add(p); err != nil {
				return scanned{}, err
			}
		}
		h.count(b)
		in.skip(len(b))
	}
	return scanned{h, &t, &in.sums}, nil
}
