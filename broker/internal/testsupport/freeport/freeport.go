// Package freeport reserves ports for brokers that tests stop and restart.
package freeport

import (
	"testing"

	"github.com/streambus/streambus/internal/ports"
)

// Find reserves n free ports on 127.0.0.1 until the test ends.
func Find(t testing.TB, n int) []int {
	t.Helper()
	r, err := ports.Reserve(n)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Release)
	return r.Numbers
}
