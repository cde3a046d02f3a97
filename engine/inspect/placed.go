package inspect

import (
	"bytes"
	"fmt"
	"path"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/internal/commit"
	"github.com/streambus/streambus/engine/internal/recovery"
)

// checkPlaced checks the entry of a placed batch, whose payload at pos is the batch's header.
func (c *commitFile) checkPlaced(e *entry, pos, end int64) (bad string, err error) {
	if e.size != batch.HeaderSize || e.size > end-pos || e.position < 0 {
		return fmt.Sprintf("invalid placed entry: header of %d bytes with %d remaining, segment position %d", e.size,
			end-pos, e.position), nil
	}
	h, err := c.window.bytes(pos, batch.HeaderSize)
	if err != nil {
		return "", err
	}
	if got := crcOf(h); got != e.crc {
		return fmt.Sprintf("CRC of the batch header is %s, but the table says %s", hex32(got), hex32(e.crc)), nil
	}
	if _, err := batch.SizeOf(h); err != nil {
		return err.Error(), nil
	}
	return "", nil
}

// placed checks that a batch which recovery takes from a frame is in its segment, which has its only copy.
func (v *verifier) placed(f frame, e entry) error {
	if e.kind != kindPlaced || v.plan == nil {
		return nil
	}
	l := v.plan.Log(e.log)
	if l == nil || l.Verdict == recovery.Remove || !v.plan.Replays(l, commit.LSN(f.lsn), e.next) {
		return nil
	}
	name := segmentPath(path.Join(v.dir, l.Dir), e.segment)
	bad, err := v.checkSegment(name, e)
	if bad == "" || err != nil {
		return err
	}
	return v.corrupt(at(name, e.position, e.position+e.size).offsets(e.base, e.next),
		"%s, although the frame at LSN %d says that it was flushed; restore the file from a backup", bad, f.lsn)
}

// checkSegment returns the reason why a segment does not hold the batch of a placed entry, or "" if it does.
func (v *verifier) checkSegment(name string, e entry) (bad string, err error) {
	w, err := v.open(name)
	if isMissing(err) {
		return "the segment is missing", nil
	} else if err != nil {
		return "", err
	}
	defer w.close()
	if e.position > w.size-e.size {
		return "the file ends before the end of a batch", nil
	}
	w.size = e.position + e.size // so that the window reads no further
	h, err := w.bytes(e.position, batch.HeaderSize)
	if err != nil {
		return "", err
	}
	if !bytes.Equal(h, e.header) {
		return "the header of a batch differs from its copy in the commit log", nil
	}
	got, err := w.crc(e.position+batchCRCFrom, w.size)
	if err == nil && got != e.header.CRC() {
		bad = fmt.Sprintf("CRC of a batch is %s, want %s", hex32(got), hex32(e.header.CRC()))
	}
	return bad, err
}
