package listen

import (
	"errors"
	"io"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
	"github.com/streambus/streambus/bench/support/benchrun"
)

var _ = benchrun.StorageFlags()

// BenchmarkStorage_Send sends responses of 1 MiB from a cached file with sendfile. The baseline is the same sender through
// memory, as for TLS but without encryption. The client copies the bytes on both sides, which limits the gain.
func BenchmarkStorage_Send(b *testing.B) {
	const size = 1 << 20
	benchrun.Run(b, "cached/response=1MiB", func(s *benchrun.Scope) benchrun.Case {
		file, received := s.TempDir()+"/segment", make([]byte, size)
		benchrun.Check(s, os.WriteFile(file, bare.Payload(size), 0o600))
		load := func(zeroCopy bool) benchrun.Load {
			in, client := pair(s)
			out, err := newSender(in.conn, new(Counters), time.Minute)
			benchrun.Check(s, err)
			if !zeroCopy {
				out.raw = nil
			}
			return func(q *benchrun.Quota) (bare.Run, error) {
				return bare.Round(0, 1, func(_ int, t *bare.Tally, _ *atomic.Bool) (err error) {
					for sent := make(chan error, 1); err == nil && q.Take(1, 0); t.Ops, t.Bytes = t.Ops+1, t.Bytes+size {
						var o Out
						o.Splice(0, openSpan(s, file, size))
						go func() { sent <- out.send(&o) }()
						_, err = io.ReadFull(client, received)
						err = errors.Join(err, <-sent)
					}
					return err
				})
			}
		}
		return benchrun.Case{Load: load(true), Baselines: []benchrun.Baseline{{Name: "copying", Load: load(false)}}}
	})
}
