package inspect

import (
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/engine/internal/commit"
)

const (
	// maxPasses is the most times that a changing directory is checked.
	maxPasses = 5
	// maxHeld is the most findings of one pass that are buffered (V2).
	maxHeld = 10_000
)

// rechecked runs check on files that a running engine may change. Checkpoints are replaced, files are recycled and the
// commit log advances between reads, so intact files can appear inconsistent. Corruption therefore counts only if two
// consecutive passes agree on it. stamp, if not nil, identifies the state of the files, and an unchanged stamp makes
// the second pass unnecessary.
func (r *run) rechecked(stamp func() (string, error), check func(*run) error) error {
	if !r.o.Verify || r.quiet {
		return check(r)
	}
	if stamp == nil {
		n := 0
		stamp = func() (string, error) { n++; return strconv.Itoa(n), nil }
	}

	var last []Finding
	for n := 1; ; n++ {
		before, err := stamp()
		if err != nil {
			return err
		}

		h := &held{sink: r.sink}
		again := *r
		again.sink = h
		if err := check(&again); err != nil {
			return joinHeld(h, err)
		}

		// The findings stand if there is no corruption, if the previous pass found the same, or if the files have
		// not changed.
		now := h.corruption()
		if h.flushed || len(now) == 0 || slices.Equal(now, last) {
			return h.flush()
		}
		after, err := stamp()
		switch {
		case err != nil:
			return joinHeld(h, err)
		case after == before:
			return h.flush()
		case n == maxPasses:
			h.downgrade(last)
			return h.flush()
		}
		last = now
	}
}

// joinHeld reports the findings made before an error ended the pass.
func joinHeld(h *held, err error) error {
	if perr := h.flush(); perr != nil {
		return perr
	}
	return err
}

// held is a sink that buffers up to maxHeld findings.
type held struct {
	sink    Sink
	all     []Finding
	flushed bool // some findings were forwarded, so the pass cannot be repeated
}

// Row implements Sink.
func (h *held) Row(row Row) error { return h.sink.Row(row) }

// Finding implements Sink.
func (h *held) Finding(f Finding) error {
	h.all = append(h.all, f)
	if len(h.all) < maxHeld {
		return nil
	}
	return h.flush()
}

func (h *held) corruption() (out []Finding) {
	for _, f := range h.all {
		if f.Damage {
			out = append(out, f)
		}
	}
	return out
}

// flush forwards the buffered findings.
func (h *held) flush() error {
	all := h.all
	h.all, h.flushed = nil, true
	for _, f := range all {
		if err := h.sink.Finding(f); err != nil {
			return err
		}
	}
	return nil
}

// downgrade turns corruption that the previous pass did not see into notes.
func (h *held) downgrade(before []Finding) {
	for i, f := range h.all {
		if f.Damage && !slices.Contains(before, f) {
			h.all[i].Damage = false
			h.all[i].What += " (unconfirmed: a running broker kept changing the directory; check again)"
		}
	}
}

// stampOf returns the stamp of a log directory: the checkpoint's header and the file names. Bytes that the checkpoint
// covers never change under the same name.
func (r *run) stampOf(checkpoint, dir string) func() (string, error) {
	return func() (string, error) {
		var b strings.Builder
		b.WriteString(r.markOf(checkpoint))
		entries, err := r.d.ReadDir(dir)
		for _, e := range entries {
			b.WriteString("\n" + e.Name)
		}
		return b.String(), err
	}
}

// markOf identifies a checkpoint and its amendment.
func (r *run) markOf(checkpoint string) string {
	return r.headerOf(checkpoint) + r.headerOf(checkpoint+commit.AmendmentSuffix)
}

// headerOf returns the header and the size of a checkpoint, or "" if they cannot be read.
func (r *run) headerOf(checkpoint string) string {
	w, err := r.quietly().open(checkpoint)
	if err != nil {
		return ""
	}
	defer w.close()
	b := make([]byte, checkpointHeader)
	if err := disk.ReadFull(w.f, b, 0); err != nil {
		return ""
	}
	return string(b) + strconv.FormatInt(w.size, 10)
}
