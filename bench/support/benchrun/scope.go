package benchrun

import (
	"os"
	"testing"
)

// Scope is a benchmark whose cleanups and directories last as long as a Case.
type Scope struct {
	*testing.B
	cleanups []func()
}

// Cleanup registers f to run when the case is discarded, in reverse order.
func (s *Scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

// TempDir returns a new directory, which is removed when the case is discarded.
func (s *Scope) TempDir() string {
	dir, err := os.MkdirTemp("", "streambus-bench-")
	Check(s, err)
	s.Cleanup(func() { Check(s, os.RemoveAll(dir)) })
	return dir
}

func (s *Scope) close() {
	// Deferred calls run even if an earlier one fails the benchmark.
	for _, f := range s.cleanups {
		defer f()
	}
	s.cleanups = nil
}

// Check ends the benchmark if err is not nil.
func Check(tb testing.TB, err error) {
	if err != nil {
		tb.Helper()
		tb.Fatal(err)
	}
}
