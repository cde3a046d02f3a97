package commit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/streambus/streambus/engine/disk"
)

// Recovered is the result of Replay.
type Recovered struct {
	End       LSN // every frame below this LSN is intact, or in Skipped
	Frames    int
	Marked    bool      // a mark at End proves that no later frame was flushed
	Torn      bool      // the log ended in a frame that was being written at the crash
	TornBytes int64     // the size of that frame, according to its header
	Skipped   []Skipped // the corruption that Salvage has passed over
}

// Skipped is a corrupt part of the commit log.
type Skipped struct {
	File   string
	Lo, Hi int64 // bytes of the file; empty if the bytes are missing
	Err    error
}

// Replay reads the frames from the checkpoint's LSN on, and calls apply with the entries of each, in order. The entries
// are valid only during the call. Replay only reads, so a caller that acts on them calls SyncFiles first. Errors:
// ErrCorrupt (C2), errors from apply, I/O errors.
func Replay(fs disk.FS, dir string, c *Checkpoint, apply func(LSN, []Entry) error) (Recovered, error) {
	r := replayer{fs: fs, dir: dir, from: c, apply: apply}
	err := r.run()
	return r.Recovered, err
}

// Salvage is Replay for a corrupt commit log. It continues after the corruption, and also applies the intact entries of
// a corrupt frame. Errors: those from apply, I/O errors.
func Salvage(fs disk.FS, dir string, c *Checkpoint, apply func(LSN, []Entry) error) (Recovered, error) {
	r := replayer{fs: fs, dir: dir, from: c, apply: apply, salvage: true}
	err := r.run()
	return r.Recovered, err
}

// SyncFiles makes all frames durable. The last writes of a killed process may be only in the page cache.
func SyncFiles(fs disk.FS, dir string) error {
	l, err := list(fs, dir)
	for _, seq := range l.files {
		var f disk.File
		if f, err = fs.Open(fileName(dir, seq)); err == nil {
			err = errors.Join(f.Sync(), f.Close())
		}
		if err != nil {
			break
		}
	}
	return err
}

// replayer is one pass over the commit log.
type replayer struct {
	Recovered
	fs      disk.FS
	dir     string
	from    *Checkpoint
	apply   func(LSN, []Entry) error
	salvage bool

	replayed  bool
	last      uint64 // sequence of the last file read
	continues bool   // that file ends in a rotation mark
	buf       []byte
	tab       []Entry
}

// corrupt returns the error for a corrupt range of a file, or records it if the pass salvages.
func (r *replayer) corrupt(file string, lo, hi int64, format string, args ...any) error {
	err := fmt.Errorf("%s: %w: %s", file, ErrCorrupt, fmt.Sprintf(format, args...))
	if !r.salvage {
		return err
	}
	r.Skipped = append(r.Skipped, Skipped{file, lo, hi, err})
	return nil
}

func (r *replayer) run() error {
	r.End = r.from.LSN
	l, err := list(r.fs, r.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	if !r.from.Clean && r.from.lacksFile(l.files) {
		if err := r.corrupt(fileName(r.dir, uint64(r.from.File-1)), 0, 0, "the newest file, which the checkpoint names, is missing"); err != nil {
			return err
		}
	}

	for _, seq := range l.files {
		if err := r.file(seq); err != nil {
			return err
		}
	}
	if r.continues {
		return r.corrupt(fileName(r.dir, r.last+1), 0, 0, "the file is missing, but the previous one says that the log continues there")
	}
	return nil
}

// file replays the frames of one file that the checkpoint does not cover.
func (r *replayer) file(seq uint64) error {
	name := fileName(r.dir, seq)
	f, err := r.fs.Open(name)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }() // read-only
	size, err := f.Size()
	if err != nil {
		return err
	}

	// Skip a file that the checkpoint covers completely.
	s := scanner{replayer: r, f: f, name: name}
	ok, err := s.header(seq, size)
	if err != nil || !ok || s.h.end() <= r.End {
		return err
	}

	// From the first file that the checkpoint does not cover, all files must exist and have their full size.
	if r.replayed && seq != r.last+1 {
		if err := r.corrupt(fileName(r.dir, seq-1), 0, 0, "the file is missing"); err != nil {
			return err
		}
	}
	r.replayed = true
	r.last = seq
	r.continues = false
	if size != s.h.size {
		if err := r.corrupt(name, 0, 0, "the file has %d bytes, but its header says %d", size, s.h.size); err != nil {
			return err
		}
	}

	// Apply the frames up to the first invalid one, and then find out whether that is the end of the log or
	// corruption. A clean shutdown leaves nothing to find. Only Salvage repeats the loop.
	s.at = max(r.End, s.h.start)
	for more := true; more; {
		if err := s.frames(); err != nil || r.from.Clean {
			return err
		}
		if more, err = s.lookAhead(); err != nil {
			return err
		}
	}
	return nil
}

// scanner reads one file.
type scanner struct {
	*replayer
	f    disk.File
	h    header
	name string
	at   LSN // the LSN of the next frame
}

// header reads the file's header. Salvage derives a corrupt one from the first frame; ok is false if there is none.
func (s *scanner) header(seq uint64, size int64) (ok bool, err error) {
	why := "the header is truncated"
	if err := s.read(0, fileHeader); err == nil {
		s.h, err = parseHeader(s.buf)
		switch {
		case errors.Is(err, ErrCorrupt):
			why = "the header is invalid"
		case err != nil:
			return false, fmt.Errorf("%s: %w", s.name, err)
		case s.h.sequence != seq:
			why = fmt.Sprintf("the header belongs to file %d", s.h.sequence)
		default:
			return true, nil
		}
	} else if !isShort(err) {
		return false, fmt.Errorf("%s: %w", s.name, err)
	}
	if err := s.corrupt(s.name, 0, min(size, fileHeader), "%s", why); err != nil {
		return false, err
	}

	// Only Salvage gets here. The first frame repeats the file's generation, and its LSN is the file's start.
	if err := s.read(disk.PageSize, frameHeader); err != nil {
		return false, endOfFile(err)
	}
	s.h = header{sequence: seq, size: size, generation: binary.LittleEndian.Uint64(s.buf[8:]), start: LSN(binary.LittleEndian.Uint64(s.buf[16:]))}
	_, ok = parseFrame(s.buf, s.h.generation, s.h.start)
	return ok, nil
}

// frames applies frames up to the first invalid frame or mark.
func (s *scanner) frames() error {
	for s.at < s.h.end() {
		f, entries, ok, err := s.frame()
		if err != nil || !ok {
			return err
		}

		// A frame states how far the log was durable when it was written. If replay has not got that far, flushed
		// frames are missing (C2).
		if f.durable > s.End {
			err := s.corrupt(s.name, 0, 0, "the frame or mark at LSN %d says that everything below LSN %d was flushed, but the log is readable only up to LSN %d",
				f.lsn, f.durable, s.End)
			if err != nil {
				return err
			}
			s.End = f.durable
		}

		if f.mark() {
			s.continues = f.rotate
			s.Marked = !f.rotate
			return nil
		}

		if err := s.confirm(f, entries); err != nil {
			return err
		}
		if err := s.apply(f.lsn, entries); errors.Is(err, ErrTorn) {
			return nil // lookAhead reports it
		} else if err != nil {
			return err
		}
		s.Frames++
		s.at, s.End = f.end(), f.end()
		s.Marked = false
	}
	return nil
}

// confirm sets Unconfirmed in the placed entries of a frame, unless the header of a frame or mark follows it (C7).
func (s *scanner) confirm(f frame, entries []Entry) error {
	if !slices.ContainsFunc(entries, func(e Entry) bool { return e.Placed }) {
		return nil
	}
	var b [frameHeader]byte
	if err := endOfFile(disk.ReadFull(s.f, b[:], s.h.position(f.end()))); err != nil {
		return err
	}
	if next, ok := parseFrame(b[:], s.h.generation, f.end()); ok && next.durable == f.end() {
		return nil
	}
	for i := range entries {
		entries[i].Unconfirmed = entries[i].Placed
	}
	return nil
}

// frame reads the frame at s.at. ok is false if there is no intact frame.
func (s *scanner) frame() (f frame, entries []Entry, ok bool, err error) {
	pos := s.h.position(s.at)
	if err := s.read(pos, frameHeader); err != nil {
		return f, nil, false, endOfFile(err)
	}
	f, ok = parseFrame(s.buf, s.h.generation, s.at)
	switch {
	case !ok || pos+f.size() > s.h.size:
		return f, nil, false, nil
	case f.mark():
		return f, nil, true, nil
	}
	if err := s.read(pos, int(f.size())); err != nil {
		return f, nil, false, endOfFile(err)
	}
	s.tab, ok = parseEntries(s.tab[:0], s.buf, f)
	return f, s.tab, ok, nil
}

func (s *scanner) read(pos int64, n int) error {
	if cap(s.buf) < n {
		s.buf = make([]byte, n)
	}
	s.buf = s.buf[:n]
	return disk.ReadFull(s.f, s.buf, pos)
}

// endOfFile turns a file that is too short into "no frame here".
func endOfFile(err error) error {
	if isShort(err) {
		return nil
	}
	return err
}

// lookAhead searches the rest of the file for a frame header or mark of this generation. Neither is written before the
// previous frame is flushed (C1, C6), so finding one after an invalid frame proves corruption (C2). more reports that
// Salvage has moved on to it.
func (s *scanner) lookAhead() (more bool, err error) {
	const step = 1 << 20
	begin := s.h.position(s.at)
	var torn frame
	for pos := begin; pos < s.h.size; pos += step {
		n := int(min(step, s.h.size-pos))
		if err := s.read(pos, n); err != nil {
			return false, endOfFile(err)
		}
		for i := 0; i+frameHeader <= n; i += disk.PageSize {
			at := s.at + LSN(pos-begin) + LSN(i)
			switch f, ok := parseFrame(s.buf[i:], s.h.generation, at); {
			case !ok:
			case at == s.at:
				torn = f
			case f.durable > s.at:
				return true, s.skipTo(at)
			}
		}
	}

	if !torn.mark() {
		s.Torn, s.TornBytes = true, torn.size()
	}
	return false, nil
}

// skipTo reports the corrupt frames below an LSN. Salvage applies what is intact of the first, and continues at the LSN.
func (s *scanner) skipTo(next LSN) error {
	lo, hi := s.h.position(s.at), s.h.position(next)
	err := s.corrupt(s.name, lo, hi, "the frame at LSN %d (byte %d) is invalid, but the frame at LSN %d says that it was flushed", s.at, lo, next)
	if err == nil {
		err = s.read(lo, frameHeader)
	}
	if err != nil {
		return err
	}

	if f, ok := parseFrame(s.buf, s.h.generation, s.at); ok && f.size() <= hi-lo {
		if err := s.read(lo, int(f.size())); err != nil {
			return err
		}
		s.tab, _ = parseEntries(s.tab[:0], s.buf, f)
		if err := s.apply(s.at, s.tab); err != nil {
			return err
		}
	}
	s.Frames++
	s.at, s.End = next, next
	return nil
}

func isShort(err error) bool { return errors.Is(err, errUnexpectedEOF) }
