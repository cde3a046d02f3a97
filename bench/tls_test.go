package bench

import (
	"crypto/tls"
	"net"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// overTLS is the prefix of TLS addresses.
const overTLS = "tls://"

// dial connects to the broker, with TLS if addr starts with overTLS. It does not verify the certificate.
func dial(addr string) (net.Conn, error) {
	if secure, ok := strings.CutPrefix(addr, overTLS); ok {
		return tls.Dial("tcp", secure, &tls.Config{InsecureSkipVerify: true})
	}
	return net.Dial("tcp", addr)
}

// tlsArgs returns the broker arguments for an additional TLS listener.
func tlsArgs(b *testing.B) []string {
	b.Helper()
	dir := filepath.Join(processDir(b), "certs")
	if out, err := exec.Command(*program, "tls", "init", dir).CombinedOutput(); err != nil {
		b.Fatalf("tls init: %v\n%s", err, out)
	}
	return []string{"--set", "listeners=PLAINTEXT://127.0.0.1:0,SSL://127.0.0.1:0",
		"--set", "tls.cert.file=" + filepath.Join(dir, "server.pem"), "--set", "tls.key.file=" + filepath.Join(dir, "server.key")}
}

// BenchmarkTLS_Produce sends the same batches to one broker in interleaved TLS and plaintext rounds. x-plaintext-CPU is
// the broker's TLS cost. The client's TLS work is not counted, but shares the machine's cores.
func BenchmarkTLS_Produce(b *testing.B) {
	for _, records := range []int{1, 16} {
		b.Run(setup{}.name("batch="+size(records<<10)+"/partitions=10"), func(b *testing.B) {
			server := withTopic(b, setup{tls: true}, 10)
			secure, clear := pumps(1, 10, records, 1<<10, 64)
			for _, p := range clear {
				p.check = produceError // this baseline is a broker
			}
			measure(b, side{server, concurrently(b, server.secure, secure)}, "plaintext",
				side{server, concurrently(b, server.addr, clear)}, nil)
		})
	}
}

// BenchmarkTLS_Consume reads a 256 MB topic from the page cache in interleaved TLS and plaintext rounds. Plaintext uses
// sendfile; TLS has to copy through user space.
func BenchmarkTLS_Consume(b *testing.B) {
	b.Run(setup{}.name("batch=16KiB/partitions=10"), func(b *testing.B) {
		server := withTopic(b, setup{tls: true}, 10)
		fill(b, server.addr, topic, 10, 16, 256_000_000)
		measure(b, side{server, concurrently(b, server.secure, []*reader{newReader(0, 10, 1<<20)})}, "plaintext",
			side{server, concurrently(b, server.addr, []*reader{newReader(0, 10, 1<<20)})}, nil)
	})
}
