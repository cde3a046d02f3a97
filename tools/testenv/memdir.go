package testenv

import (
	"testing"

	"github.com/streambus/streambus/internal/testsupport/memdir"
)

// MemDir is like t.TempDir, but on tmpfs if the machine has enough of it. It is for the data directories of brokers
// in tests whose subject is not the disk: on tmpfs, other processes cannot delay an fsync beyond the session timeout.
func MemDir(t testing.TB) string {
	t.Helper()
	return memdir.New(t)
}
