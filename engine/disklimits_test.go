package engine

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// The load is 1.6 MB/s on 20 logs, and the disk is said to have 2 MB/s.
func TestDiskLimitsMakeLogsTakeTurns(t *testing.T) {
	for _, writeOnce := range []int64{0, -1} {
		synctest.Test(t, func(t *testing.T) {
			mem := disk.NewMem()
			o := smallOptions(mem, "/d")
			o.CommitFileBytes, o.LargeCacheBytes, o.WriteOnceBytes = 1<<20, 16<<20, writeOnce
			e := mustOpen(t, o)
			e.SetDiskLimits(DiskLimits{BytesPerSecond: 2e6, IOPS: 200})
			logs, sent := make([]*Log, 20), make([][]byte, 20)
			for i := range logs {
				logs[i] = mustLog(t, e, fmt.Sprint("t-", i), LogOptions{})
			}
			for n := range 700 {
				b := makeBatch(fmt.Sprint(n, strings.Repeat("x", 16_000)), 1, 0)
				at, err := logs[n%20].Append(batch.Batch(bytes.Clone(b)), 3, nil)
				must(t, err)
				b.Stamp(at.Base, 3)
				sent[n%20] = append(sent[n%20], b...)
				time.Sleep(10 * time.Millisecond)
			}
			s := e.Stats()
			once := float64(s.DirectBytes+s.BufferedOnceBytes) / float64(s.Logged.Bytes)
			if writeOnce < 0 && (once > 0 || s.Disk.Interval > 0) || writeOnce == 0 && (once < 0.85 || s.Disk.Interval == 0) {
				t.Errorf("WriteOnceBytes=%d: %.2f of the bytes were written once, %+v", writeOnce, once, s.Disk)
			}
			if need := s.Disk.NeededBytesPerSecond; need < 3.7e6 || need > 4.3e6 || s.Decisions.WriteTwiceLimit != 900_000 {
				t.Errorf("%+v, %+v", s.Disk, s.Decisions)
			}
			time.Sleep(10 * time.Second)
			if s := e.DiskStatus(); s != (DiskStatus{Limits: DiskLimits{2e6, 200}}) {
				t.Errorf("when idle: %+v", s)
			}
			crashed := mem.Crash(rand.New(rand.NewPCG(1, 74)), 0.5)
			_ = e.Close()
			e = mustOpen(t, smallOptions(crashed, "/d"))
			for i, want := range sent {
				if got, err := readBytes(mustLog(t, e, fmt.Sprint("t-", i), LogOptions{}), 0, 1<<20); err != nil || !bytes.Equal(got, want) {
					t.Fatalf("log %d has %d bytes of %d: %v", i, len(got), len(want), err)
				}
			}
			must(t, e.Close())
		})
	}
}
