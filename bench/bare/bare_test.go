//go:build linux

package bare

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestHistogramQuantiles(t *testing.T) {
	seed := testenv.Seed(0)
	rng := rand.New(rand.NewPCG(seed, 0))
	var h, other Histogram
	var all []time.Duration
	for i := range 20_000 {
		d := time.Duration(rng.Uint64() >> (30 + rng.IntN(34)))
		all = append(all, d)
		if i%2 == 0 {
			h.Add(d)
		} else {
			other.Add(d)
		}
	}
	h.Merge(&other)
	slices.Sort(all)
	if h.Count() != uint64(len(all)) {
		t.Fatalf("counted %d of %d", h.Count(), len(all))
	}
	for _, q := range []float64{0, 0.01, 0.5, 0.9, 0.99, 0.999, 1} {
		want := all[min(int(q*float64(len(all))), len(all)-1)]
		if got := h.Quantile(q); got < want || float64(got) > float64(want)*(1+1.0/subBuckets)+1 {
			t.Errorf("seed %d: quantile %v is %d, want %d", seed, q, got, want)
		}
	}
}

func TestHistogramOutOfRange(t *testing.T) {
	var h Histogram
	if h.Quantile(0.5) != 0 {
		t.Error("an empty histogram has a quantile")
	}
	h.Add(-1)
	h.Add(1 << 62)
	if h.Quantile(0) != 0 || h.Quantile(1) < 60*time.Second {
		t.Errorf("got %v and %v", h.Quantile(0), h.Quantile(1))
	}
}

func zeroFile(t *testing.T, size int64) (*File, string) {
	t.Helper()
	name := filepath.Join(t.TempDir(), "zeros")
	f, err := NewFile(name, size)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })
	return f, name
}

func TestWritingProgramsWriteWhatTheyCount(t *testing.T) {
	const writers, size = 5, 1000
	for name, run := range map[string]func(f *File) (Run, error){
		"GroupCommit": func(f *File) (Run, error) { return GroupCommit(f, writers, 3, size, time.Millisecond) },
		"Partitioned": func(f *File) (Run, error) { return Partitioned(f, t.TempDir(), 2, writers, 3, size, time.Millisecond) },
		"SyncLatency": func(f *File) (Run, error) { return SyncLatency(f, time.Millisecond) },
	} {
		t.Run(name, func(t *testing.T) {
			f, path := zeroFile(t, 8<<20)
			r, err := run(f)
			if err != nil {
				t.Fatal(err)
			}
			if r.Ops == 0 || r.Syncs == 0 || r.Latency.Count() != uint64(r.Ops) || r.Elapsed <= 0 || r.Bytes < r.Ops*size {
				t.Errorf("%d ops, %d bytes, %d syncs, %d latencies in %v", r.Ops, r.Bytes, r.Syncs, r.Latency.Count(), r.Elapsed)
			}
			if name == "GroupCommit" && r.Syncs > r.Ops {
				t.Errorf("%d syncs for %d records: no groups", r.Syncs, r.Ops)
			}
			b, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if len(b) != 8<<20 || bytes.Count(b, []byte{0}) == len(b) {
				t.Errorf("%d bytes, of which %d are zero", len(b), bytes.Count(b, []byte{0}))
			}
		})
	}
}

func TestLogsHoldWhatWasAppended(t *testing.T) {
	dir := t.TempDir()
	all, err := newLogs(dir, 1, 0)
	if err != nil {
		t.Fatal(err)
	}
	l, want := all[0], Payload(3*pageSize)
	l.pending = want[pageSize:]
	if err := errors.Join(l.writeBehind(want[:pageSize]), l.writeThrough()); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(l.f.Name()); err != nil || !bytes.HasPrefix(got, want) {
		t.Errorf("the file lacks the appended bytes: %v", err)
	}
	err = all.remove()
	if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
}

func TestAppendLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	r, err := Append(dir, 3, 5000, time.Millisecond)
	if err != nil || r.Ops == 0 || r.Bytes != 5000*r.Ops {
		t.Errorf("%d ops, %d bytes: %v", r.Ops, r.Bytes, err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
	if _, err := Append(dir+"/none", 1, 10, time.Minute); err == nil {
		t.Error("no error for a missing directory")
	}
}

func TestGroupCommitReportsAFailedDisk(t *testing.T) {
	f, _ := zeroFile(t, 1<<20)
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := GroupCommit(f, 4, 2, 100, time.Minute); err == nil {
		t.Error("no error for writes to a closed file")
	}
}

func TestReadingProgramsReadEverything(t *testing.T) {
	dir := t.TempDir()
	var names []string
	total := 0
	for _, size := range []int{100_000, 1 << 20, 8192} {
		name := filepath.Join(dir, string(rune('a'+len(names))))
		if err := os.WriteFile(name, Payload(size), 0o600); err != nil {
			t.Fatal(err)
		}
		names, total = append(names, name), total+size
		if _, err := Drop(name); err != nil {
			t.Fatal(err)
		}
	}
	r, err := Sequential(names, 64<<10)
	if err != nil || r.Bytes != int64(total) {
		t.Errorf("read %d bytes of %d: %v", r.Bytes, total, err)
	}
	r, err = Random(names[1], 3, 50, pageSize, 1)
	if err != nil || r.Ops != 150 || r.Bytes != 150*pageSize {
		t.Errorf("%d reads of %d bytes in all: %v", r.Ops, r.Bytes, err)
	}
	if _, err := Sequential([]string{filepath.Join(dir, "none")}, 4096); err == nil {
		t.Error("a missing file was read")
	}
}

func TestStampChangesEverySector(t *testing.T) {
	a := Payload(4096)
	b := bytes.Clone(a)
	Stamp(b, 0)
	for at := 0; at < len(a); at += 512 {
		if bytes.Equal(a[at:at+512], b[at:at+512]) {
			t.Errorf("sector at %d is the same", at)
		}
	}
	if bytes.Equal(Payload(64), Payload(64)) {
		t.Error("two payloads are identical")
	}
}

func TestScheduleSkipsNoTimeAndIsNeverEarly(t *testing.T) {
	s, err := NewSchedule(time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for i := range 10 {
		if due, err := s.Next(); err != nil || due.Sub(s.begin) != time.Duration(i+1)*time.Millisecond || time.Now().Before(due) {
			t.Fatalf("time %d is %v after the start: %v", i, due.Sub(s.begin), err)
		}
	}
}

func TestMemoryIsBackedInHugePages(t *testing.T) {
	bytes, release, err := KeepBacked(20*HugePage + 1)
	if err != nil || bytes > 20*HugePage || bytes%HugePage != 0 {
		t.Fatalf("%d bytes are backed: %v", bytes, err)
	}
	release()
}

func TestSettleLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	err := Settle(t.Context(), dir, time.Millisecond)
	if left, _ := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left %v, %v", left, err)
	}
}
