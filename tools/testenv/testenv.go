// Package testenv tells a test which tier it runs in, and provides what the tiers share: seeds, sizes, built programs
// and polling.
//
//	make test           in-process tests with fixed seeds and small sizes; they need nothing but Go
//	make test-e2e       tests in files tagged e2e: real processes, disks, a browser, the guides
//	make test-nightly   both tiers with TEST_NIGHTLY=1: fresh seeds and large sizes
//
// Only tests import this package.
package testenv

import (
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/backoff"
)

// Nightly reports whether this is a long run with fresh seeds.
func Nightly() bool { return os.Getenv("TEST_NIGHTLY") != "" }

// Size returns quick in the per-commit tiers and nightly in a long run.
func Size[T any](quick, nightly T) T {
	if Nightly() {
		return nightly
	}
	return quick
}

// Rounds is Size for the number of rounds of a random test. The race detector makes each several times slower, so it
// gets a quarter.
func Rounds(quick, nightly int) int {
	if Race {
		return Size(quick, nightly) / 4
	}
	return Size(quick, nightly)
}

// Stride is the step of a test that repeats itself for each operation of a history. The per-commit race run takes a sample,
// since `make test` covers every operation.
func Stride() int64 {
	if Race && !Nightly() {
		return 5
	}
	return 1
}

// SkipSlowRace skips a test in the per-commit race run, if it is expensive there and other tests have its concurrency.
func SkipSlowRace(t testing.TB) {
	t.Helper()
	if Race && !Nightly() {
		t.Skip("too slow under the race detector; the nightly race run has it")
	}
}

// fixedSeed is the seed of every random test in the per-commit tiers.
const fixedSeed = 1

// Seed returns the seed of a random test: the value of its flag if that is not 0, otherwise a fixed seed, or a fresh
// one in a nightly run. The test must log the seed, so that a failure can be replayed.
func Seed(flag uint64) uint64 {
	switch {
	case flag != 0:
		return flag
	case Nightly():
		return rand.Uint64()>>1 | 1
	}
	return fixedSeed
}

// hangTimeout only turns a hang into a failure. No test may depend on its value.
const hangTimeout = 2 * time.Minute

// Eventually polls until cond is true. It fails the test if that never happens; what names the awaited event in the
// failure.
func Eventually(t testing.TB, what string, cond func() bool) {
	t.Helper()
	deadline := time.Now().Add(hangTimeout)
	for pause := time.Millisecond; !cond(); pause = backoff.Next(pause, 0, 50*time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting until %s", what)
		}
		time.Sleep(pause)
	}
}
