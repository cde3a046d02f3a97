package engine

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

func TestRetentionWaitsForTheUpload(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 1000, RetentionBytes: 1, Tiered: true})
	for range 10 { // one batch a segment
		appendAll(t, l, w, makeBatch(strings.Repeat("x", 900), 1, 0))
	}
	r := ReplicaOf(l)
	e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed())
	size := l.SizeBytes() / 10
	if l.StartOffset() != 0 || r.Expired(3*size, 0) != 7 || r.BytesFrom(6) != 4*size || r.BytesFrom(10) != 0 {
		t.Errorf("start %d, expired below %d, %d bytes from offset 6", l.StartOffset(), r.Expired(3*size, 0), r.BytesFrom(6))
	}
	r.SetUploaded(4)
	if e.housekeeper.check(e.vol.SteadyTime(), e.vol.Elapsed()); l.StartOffset() != 4 {
		t.Errorf("with 4 records uploaded the log starts at %d", l.StartOffset())
	}
}

func TestTimestampsOfTrimmedRecords(t *testing.T) {
	e, w := mustOpen(t, smallOptions(disk.NewMem(), "/d")), newWatcher()
	l := mustLog(t, e, "t-0", LogOptions{Observer: w, SegmentBytes: 2000})
	for _, ms := range []int64{30, 10, 20, 25, 40, 50} { // two batches a segment
		var b batch.Builder
		b.Add(time.UnixMilli(ms), nil, make([]byte, 900))
		appendAll(t, l, w, b.Batch())
	}
	r := ReplicaOf(l)
	if err := l.Trim(5); err != nil || r.Deleted() != (Deleted{0, 4, 30}) || !r.TrimmedSince(40) || r.TrimmedSince(41) {
		t.Errorf("deleted %+v; trimmed since 40 and 41 ms: %t, %t; %v", r.Deleted(), r.TrimmedSince(40), r.TrimmedSince(41), err)
	}
	if err := r.Restart(9); err != nil || r.Deleted() != (Deleted{9, 9, -1}) || r.TrimmedSince(0) {
		t.Errorf("after a restart, deleted %+v: %v", r.Deleted(), err)
	}
}

func TestCompactionWaitsForTheUpload(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{Tiered: true})
	for range 200 {
		c.put("again and again", strings.Repeat("x", 100))
	}
	r := ReplicaOf(c.l)
	for _, uploaded := range []batch.Offset{0, 100} {
		r.SetUploaded(uploaded)
		if c.clean(); r.Cleaned() > uploaded || uploaded > 0 && r.Cleaned() == 0 {
			t.Fatalf("with %d records uploaded, compaction reached %d", uploaded, r.Cleaned())
		}
	}
}

func TestCompactionAheadOfTheUploadKeepsTombstones(t *testing.T) {
	c := newCleaning(t, disk.NewMem(), LogOptions{Tiered: true})
	c.put("deleted", "old value")
	c.put("deleted", "")
	r := ReplicaOf(c.l)
	r.SetCompactAhead(true)
	for _, uploaded := range []batch.Offset{0, 1, 1, 2} {
		r.SetUploaded(uploaded)
		c.fill(50)
		c.clean()
		all, err := bytesOf(c.l, 0)
		if err != nil || bytes.Contains(all, []byte("old value")) || bytes.Contains(all, []byte("deleted")) != (uploaded < 2) {
			t.Errorf("with %d records uploaded, the tombstone stays: %t; %v", uploaded, bytes.Contains(all, []byte("deleted")), err)
		}
	}
}
