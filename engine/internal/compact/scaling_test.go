package compact

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

// BenchmarkKeys compacts a log in which each key occurs twice, with the broker's default limit on the map and with
// Kafka's, until all of it is clean. It reports CPU time, which should be about the same per key for all sizes.
func BenchmarkKeys(b *testing.B) {
	testenv.Heavy(b)
	for _, keys := range []int{1_000_000, 10_000_000} {
		for _, mib := range []int{1024, 128} {
			b.Run(fmt.Sprintf("keys=%d/map=%dMiB", keys, mib), func(b *testing.B) {
				var log []batch.Batch
				for base := 0; base < 2*keys; base += 1000 {
					s := spec{base: batch.Offset(base)}
					for i := range 1000 {
						s.records = append(s.records, rec{ms: 1000, key: fmt.Appendf(nil, "%08d", (base+i)%keys), value: []byte("v")})
					}
					log = append(log, pack(b, s))
				}
				rounds, begin := 0, cpuTime(b)
				for b.Loop() {
					rounds = cleanAll(b, log, batch.Offset(2*keys), MapBytes(mib<<20, 1, false))
				}
				b.ReportMetric(float64(cpuTime(b)-begin)/float64(b.N*keys), "cpu-ns/key")
				b.ReportMetric(float64(rounds), "rounds")
			})
		}
	}
}

// cleanAll runs rounds, each with a new Cleaner, until the log is clean up to end.
func cleanAll(b *testing.B, log []batch.Batch, end batch.Offset, mapBytes int) (rounds int) {
	for start := batch.Offset(0); start < end; rounds++ {
		c := newCleaner(b, mapBytes, DefaultRecordsLimit)
		err := c.Begin(Round{Start: start, End: end})
		for i, more := 0, true; err == nil && more && i < len(log); i++ {
			more, err = c.Map(log[i])
		}
		var kept []batch.Batch
		var out []byte
		for i := 0; err == nil && i < len(log); i++ {
			if log[i].BaseOffset() >= c.Mapped() {
				kept = append(kept, log[i])
			} else if out, _, err = c.Clean(out[:0], log[i]); len(out) > 0 {
				kept = append(kept, append(batch.Batch(nil), out...))
			}
		}
		if err != nil {
			b.Fatal(err)
		}
		log, start = kept, c.Mapped()
	}
	return rounds
}

func cpuTime(b *testing.B) time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		b.Fatal(err)
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
