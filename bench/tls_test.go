//go:build linux

package bench

import (
	"testing"

	"github.com/streambus/streambus/bench/support/benchrun"
)

// BenchmarkTLS_Produce sends the same batches to two brokers, in interleaved TLS and plaintext rounds. x-plaintext-CPU is
// the broker's TLS cost. The client's TLS work is not counted, but shares the machine's cores.
func BenchmarkTLS_Produce(b *testing.B) {
	for _, records := range []int{1, 16} {
		benchrun.Run(b, setup{}.name("batch=%dKiB/partitions=10", records), func(s *benchrun.Scope) benchrun.Case {
			p := producers{n: 1, partitions: 10, records: records, bytes: 1 << 10, inFlight: 64}
			return besidePlaintext(s, p.to)
		})
	}
}

// BenchmarkTLS_Consume reads a 256 MB topic from the page cache in interleaved TLS and plaintext rounds. Plaintext uses
// sendfile; TLS has to copy through user space.
func BenchmarkTLS_Consume(b *testing.B) {
	benchrun.Run(b, setup{}.name("batch=16KiB/partitions=10"), func(s *benchrun.Scope) benchrun.Case {
		return besidePlaintext(s, func(b testing.TB, addr string) benchrun.Load {
			fill(b, addr, 10, 16, scaled(backlogBytes))
			return consumers{1, 10, 1 << 20}.from(b, addr)
		})
	})
}

func besidePlaintext(s *benchrun.Scope, load func(b testing.TB, addr string) benchrun.Load) benchrun.Case {
	secure, plain := setup{tls: true}.withTopic(s, 10), setup{}.withTopic(s, 10)
	c := secure.measured(s, load(s, secure.Addr))
	c.Baselines = []benchrun.Baseline{{Name: "plaintext", Load: plain.timed(load(s, plain.Addr))}}
	return c
}
