package testenv

import (
	"os"
	"testing"
)

// Heavy skips a benchmark that takes long, or needs gigabytes or other programs, so that `go test -bench=. ./...`
// stays short. BENCH_ALL=1 runs it, and the make targets of the suites set that.
func Heavy(b *testing.B) {
	b.Helper()
	if os.Getenv("BENCH_ALL") == "" {
		b.Skip("a heavy benchmark: run its make target, or set BENCH_ALL=1")
	}
}
