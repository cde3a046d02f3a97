package inspect

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"maps"
	"strings"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
)

var le = binary.LittleEndian

// The checkpoint format; see engine/internal/commit/checkpoint.go and amendment.go.
const (
	checkpointMagic  = "SBCHKPT3"
	checkpointHeader = 40
	logStateSize     = 72
	chainSize        = 12
	maxName          = 255
)

// checkpointState is the content of a checkpoint.
type checkpointState struct {
	lsn    uint64
	next   uint64 // log id
	clean  bool
	file   uint32 // sequence of the newest commit log file in use, plus 1; 0 if there is none
	logs   map[uint64]*logState
	marked bool // it has an amendment
}

// logState is one log as of the checkpoint.
type logState struct {
	id          uint64
	name        string
	start, end  batch.Offset
	segment     batch.Offset
	position    int64
	lsn         uint64
	truncations uint32
	unlogged    bool
	truncating  bool
	compacted   bool
	placing     bool
	cleaned     batch.Offset
	prefixes    uint32
	rolled      map[batch.Offset]uint32 // the prefix sums of earlier segments that are not sealed
	initialSync bool                    // a replica in initial sync
}

// checkpoint reads a checkpoint file, with its amendment. k is nil if it is invalid. k lists the logs only if keep
// is set.
func (r checkpoints) checkpoint(name string, keep bool) (k *checkpointState, err error) {
	w, err := r.open(name)
	if err != nil {
		return nil, err
	}
	defer w.close()

	k = &checkpointState{logs: map[uint64]*logState{}}
	good, n, err := r.checkpointHeader(w, k)
	if err != nil || n < 0 {
		return nil, err
	}

	pos := int64(checkpointHeader)
	for i := range n {
		s, size, bad, err := r.checkpointLog(w, pos)
		if err != nil {
			return nil, err
		}
		if bad != "" {
			return nil, r.corrupt(at(name, pos, w.size), "log %d of %d: %s; `streambus log repair` rebuilds it", i, n, bad)
		}
		if keep && len(k.logs) >= MaxLogs {
			return nil, fmt.Errorf("%s lists more than %d logs, too many to verify together; verify their directories one by one", name, MaxLogs)
		}
		if keep {
			k.logs[s.id] = s
		}
		if r.show() {
			if err := r.row(name, "log", s.fields(pos)...); err != nil {
				return nil, err
			}
		}
		pos += size
	}

	// The mark of an amendment is one byte after the last log.
	if k.marked {
		pos++
	}
	if pos != w.size {
		good = false
		err = r.corrupt(at(name, pos, w.size), "%d bytes after the last of %d logs", w.size-pos, n)
	}
	if !good {
		return nil, err
	}
	if k.marked {
		return r.amend(name+commit.AmendmentSuffix, k, keep)
	}
	return k, err
}

// amend reads the amendment of a checkpoint, and returns the result of both, or nil if it is invalid.
func (r checkpoints) amend(name string, k *checkpointState, keep bool) (*checkpointState, error) {
	newer, err := r.checkpoint(name, keep)
	switch {
	case isMissing(err):
		return nil, r.corrupt(at(name, 0, 0), "missing, but the checkpoint needs it; `streambus log repair` rebuilds it")
	case newer == nil:
		return nil, err
	case newer.lsn != k.lsn || newer.next != k.next || newer.file != k.file:
		return nil, r.corrupt(at(name, 0, 0), "it amends another checkpoint; `streambus log repair` rebuilds it")
	}
	maps.Copy(k.logs, newer.logs)
	return k, err
}

// checkpointHeader reads and prints the header. n is negative if the rest cannot be read.
func (r checkpoints) checkpointHeader(w *window, k *checkpointState) (good bool, n int64, err error) {
	h, err := w.bytes(0, int(min(checkpointHeader, w.size)))
	if err != nil {
		return false, -1, r.unreadable(w, 0, err)
	}
	if len(h) < checkpointHeader || string(h[:8]) != checkpointMagic {
		return false, -1, r.corrupt(at(w.name, 0, w.size),
			"not a checkpoint: it does not begin with %q; `streambus log repair` rebuilds it", checkpointMagic)
	}

	crc := le.Uint32(h[8:])
	n = int64(le.Uint32(h[12:]))
	k.lsn, k.next, k.clean, k.file = le.Uint64(h[16:]), le.Uint64(h[24:]), le.Uint32(h[32:])&1 != 0, le.Uint32(h[36:])
	rest, err := w.crc(12, w.size)
	if err != nil {
		return false, -1, r.unreadable(w, 0, err)
	}
	got := crc32.Update(rest, castagnoli, []byte(checkpointMagic))

	// If the checksum matches without the last byte, that byte is the mark of an amendment.
	if got != crc && w.size > checkpointHeader {
		if rest, err = w.crc(12, w.size-1); err != nil {
			return false, -1, r.unreadable(w, 0, err)
		}
		k.marked = crc32.Update(rest, castagnoli, []byte(checkpointMagic)) == crc
	}
	good = got == crc || k.marked
	if !good {
		if err := r.corrupt(at(w.name, 0, w.size),
			"checksum is %s, but the header says %s; `streambus log repair` rebuilds it", hex32(got),
			hex32(crc)); err != nil {
			return false, -1, err
		}
	}

	if r.show() {
		err = r.row(w.name, "checkpoint", Field{"at", int64(0)}, Field{"size", w.size}, Field{"crc", hex32(crc)},
			Field{"state", state(good)},
			Field{"logs", n}, Field{"lsn", k.lsn}, Field{"nextLog", k.next}, Field{"clean", k.clean}, Field{"file", int64(k.file)})
	}
	return good, n, err
}

// checkpointLog reads one log entry. bad describes an invalid one.
func (r checkpoints) checkpointLog(w *window, pos int64) (s *logState, size int64, bad string, err error) {
	if w.size-pos < logStateSize {
		return nil, 0, fmt.Sprintf("only %d bytes remain, want at least %d", w.size-pos, logStateSize), nil
	}
	b, err := w.bytes(pos, logStateSize)
	if err != nil {
		return nil, 0, "", err
	}

	flags := le.Uint32(b[52:])
	s = &logState{
		id: le.Uint64(b), start: batch.Offset(le.Uint64(b[8:])), end: batch.Offset(le.Uint64(b[16:])),
		segment:  batch.Offset(le.Uint64(b[24:])),
		position: int64(le.Uint32(b[32:])), lsn: le.Uint64(b[40:]), truncations: le.Uint32(b[48:]),
		unlogged: flags&1 != 0, truncating: flags&2 != 0, compacted: flags&4 != 0,
		cleaned: batch.Offset(le.Uint64(b[56:])), prefixes: le.Uint32(b[64:]), initialSync: flags>>8 != 0, placing: flags&8 != 0,
	}

	n, rolled := int64(le.Uint32(b[36:])), int64(le.Uint32(b[68:]))
	if n > maxName || n+rolled*chainSize > w.size-pos-logStateSize {
		return nil, 0, fmt.Sprintf("name of %d bytes (limit %d) and %d rolled segments, with %d bytes remaining", n,
			maxName, rolled, w.size-pos-logStateSize), nil
	}
	if b, err = w.bytes(pos+logStateSize, int(n)); err != nil {
		return nil, 0, "", err
	}
	s.name, s.rolled = string(b), map[batch.Offset]uint32{}
	for i := range rolled {
		if b, err = w.bytes(pos+logStateSize+n+i*chainSize, chainSize); err != nil {
			return nil, 0, "", err
		}
		s.rolled[batch.Offset(le.Uint64(b))] = le.Uint32(b[8:])
	}
	return s, logStateSize + n + rolled*chainSize, "", nil
}

func (s *logState) fields(pos int64) []Field {
	return []Field{
		{"at", pos}, {"id", s.id}, {"start", int64(s.start)}, {"end", int64(s.end)}, {"segment", int64(s.segment)}, {"position", s.position},
		{"lsn", s.lsn}, {"cuts", int64(s.truncations)}, {"unlogged", s.unlogged}, {"cutting", s.truncating}, {"compacted", s.compacted},
		{"cleaned", int64(s.cleaned)}, {"prefixes", hex32(s.prefixes)}, {"rolled", int64(len(s.rolled))}, {"half", s.initialSync}, {"name", s.name},
	}
}

// The log.meta format; see engine/internal/logdir/meta.go.
const (
	metaMagic = "SBLOG001"
	metaSize  = 24
)

// meta reads a log's ID. ok is false if the file is invalid.
func (r checkpoints) meta(name string) (id uint64, ok bool, err error) {
	w, err := r.open(name)
	if err != nil {
		return 0, false, err
	}
	defer w.close()
	b, err := w.bytes(0, int(min(w.size, metaSize)))
	if err != nil {
		return 0, false, r.unreadable(w, 0, err)
	}
	if w.size != metaSize || string(b[:8]) != metaMagic {
		return 0, false, r.corrupt(at(name, 0, w.size),
			"not a log.meta: want %d bytes that begin with %q; `streambus log repair` rebuilds it", metaSize, metaMagic)
	}
	got, want := crcOf(b[12:]), le.Uint32(b[8:])
	id = le.Uint64(b[16:])
	if got != want {
		if err := r.corrupt(at(name, 0, w.size), "checksum is %s, but the file says %s; `streambus log repair` rebuilds it",
			hex32(got), hex32(want)); err != nil {
			return 0, false, err
		}
	}
	if r.show() {
		err = r.row(name, "meta", Field{"at", int64(0)}, Field{"id", id}, Field{"crc", hex32(want)}, Field{"state", state(got == want)})
	}
	return id, got == want, err
}

// line prints a one-line text file: the lock holder's process ID, or the scrubber's progress.
func (r checkpoints) line(name, kind, field string) error {
	w, err := r.open(name)
	if err != nil {
		return err
	}
	defer w.close()
	b, err := w.bytes(0, int(min(w.size, 64)))
	if err != nil || !r.show() {
		return r.unreadable(w, 0, err)
	}
	text := strings.TrimRight(string(b), "\n")
	return r.row(name, kind, Field{"at", int64(0)}, Field{"size", w.size}, Field{field, text})
}
