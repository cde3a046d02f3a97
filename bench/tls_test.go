package bench

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/internal/benchrun"
)

// tlsSettings creates a certificate in dir, and returns the settings of a broker with a plaintext and a TLS listener.
func tlsSettings(b testing.TB, dir, plain, secure string) []string {
	b.Helper()
	dir = filepath.Join(dir, "certs")
	if out, err := exec.Command(program(b), "tls", "init", dir).CombinedOutput(); err != nil {
		b.Fatalf("tls init: %v\n%s", err, out)
	}
	return []string{"listeners=PLAINTEXT://" + plain + ",SSL://" + secure,
		"tls.cert.file=" + filepath.Join(dir, "server.pem"), "tls.key.file=" + filepath.Join(dir, "server.key")}
}

// BenchmarkTLS_Produce sends the same batches to one broker in interleaved TLS and plaintext rounds. x-plaintext-CPU is
// the broker's TLS cost. The client's TLS work is not counted, but shares the machine's cores.
func BenchmarkTLS_Produce(b *testing.B) {
	for _, records := range []int{1, 16} {
		benchrun.Run(b, setup{}.name("batch=%dKiB/partitions=10", records), func(s *benchrun.Scope) benchrun.Case {
			p := producers{n: 1, partitions: 10, records: records, bytes: 1 << 10, inFlight: 64}
			return besidePlaintext(s, setup{tls: true}.withTopic(s, 10), p.to)
		})
	}
}

// BenchmarkTLS_Consume reads a 256 MB topic from the page cache in interleaved TLS and plaintext rounds. Plaintext uses
// sendfile; TLS has to copy through user space.
func BenchmarkTLS_Consume(b *testing.B) {
	benchrun.Run(b, setup{}.name("batch=16KiB/partitions=10"), func(s *benchrun.Scope) benchrun.Case {
		server := setup{tls: true}.withTopic(s, 10)
		fill(s, server.Addr, 10, 16, scaled(backlogBytes))
		return besidePlaintext(s, server, consumers{1, 10, 1 << 20}.from)
	})
}

func besidePlaintext(b testing.TB, s *server, load func(b testing.TB, addr string) benchrun.Load) benchrun.Case {
	c := s.measured(b, load(b, s.secure))
	c.Baselines = []benchrun.Baseline{{Name: "plaintext", Load: s.timed(load(b, s.Addr))}}
	return c
}
