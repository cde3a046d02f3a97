package bench

import (
	"os/exec"
	"path/filepath"
	"testing"
)

// tlsSettings creates a certificate in dir, and returns the settings of a broker with a plaintext and a TLS listener.
func tlsSettings(b *testing.B, dir, plain, secure string) []string {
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
		b.Run(setup{}.name("batch="+size(records<<10)+"/partitions=10"), func(b *testing.B) {
			server := withTopic(b, setup{tls: true}, 10)
			producers, _ := pumps(1, 10, records, 1<<10, 64)
			measure(b, side{server, concurrently(b, server.secure, producers)}, "plaintext",
				side{server, concurrently(b, server.Addr, producers)}, nil)
		})
	}
}

// BenchmarkTLS_Consume reads a 256 MB topic from the page cache in interleaved TLS and plaintext rounds. Plaintext uses
// sendfile; TLS has to copy through user space.
func BenchmarkTLS_Consume(b *testing.B) {
	b.Run(setup{}.name("batch=16KiB/partitions=10"), func(b *testing.B) {
		server := withTopic(b, setup{tls: true}, 10)
		fill(b, server.Addr, topic, 10, 16, 256_000_000)
		measure(b, side{server, concurrently(b, server.secure, []*reader{newReader(0, 10, 1<<20)})}, "plaintext",
			side{server, concurrently(b, server.Addr, []*reader{newReader(0, 10, 1<<20)})}, nil)
	})
}
