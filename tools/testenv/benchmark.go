package testenv

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/internal/tempdir"
)

// A test binary that runs benchmarks keeps its temporary files on a disk, and so do the programs that it starts. The
// flags are not parsed yet.
func init() {
	if slices.ContainsFunc(os.Args, func(arg string) bool { return strings.HasPrefix(arg+"=", "-test.bench=") }) {
		_ = os.Setenv("TMPDIR", tempdir.OnDisk()) // It fails only for an invalid name.
	}
}

// Heavy skips a benchmark that takes long, or needs gigabytes or other programs, so that `go test -bench=. ./...`
// stays short. BENCH_ALL=1 runs it, and the make targets of the suites set that.
func Heavy(b *testing.B) {
	b.Helper()
	if os.Getenv("BENCH_ALL") == "" {
		b.Skip("a heavy benchmark: run its make target, or set BENCH_ALL=1")
	}
}
