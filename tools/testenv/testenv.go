// Package testenv tells a test which tier it runs in, and provides what the tiers share: seeds, sizes, built programs
// and polling.
//
//	make test           in-process tests that pass at any machine speed, with -short; they need nothing but Go
//	make test FULL=1    all in-process tests, with fixed seeds and the sizes that CI uses
//	make test-e2e       tests in files tagged e2e: real processes, disks, a browser, the guides
//	make test-nightly   all of them with TEST_NIGHTLY=1: fresh seeds and large sizes
//
// Only tests import this package.
package testenv

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/internal/backoff"
)

// Nightly reports whether this is a long run with fresh seeds.
func Nightly() bool { return os.Getenv("TEST_NIGHTLY") != "" }

// Short reports whether this is a plain `make test`. The race run also passes -short, but is a tier of CI. Unlike
// testing.Short, it works before the flags are parsed, so it can set their defaults.
func Short() bool {
	return !Race && !Nightly() && (slices.Contains(os.Args, "-test.short=true") || slices.Contains(os.Args, "-test.short"))
}

// RealTime leaves a test to `make test FULL=1`, because it waits for real timers, or a starved machine can fail it.
func RealTime(t testing.TB) {
	t.Helper()
	if Short() {
		t.Skip("needs real time; FULL=1 runs it")
	}
}

// Slow leaves an expensive test to `make test FULL=1`. Cheaper tests must cover its subsystem.
func Slow(t testing.TB) {
	t.Helper()
	if Short() {
		t.Skip("slow; FULL=1 runs it")
	}
}

// Size returns quick in the per-commit tiers and nightly in a long run.
func Size[T any](quick, nightly T) T {
	if Nightly() {
		return nightly
	}
	return quick
}

// sampled reports whether TEST_SAMPLE asks for the part of a full run that fits the time limit of .ci/run.
func sampled() bool { return os.Getenv("TEST_SAMPLE") != "" && !Nightly() }

// Costly is Slow for a test that takes about ten seconds of CPU time or more, with what it compiles. TEST_SAMPLE also
// skips it.
func Costly(t testing.TB) {
	t.Helper()
	Slow(t)
	if sampled() {
		t.Skip("costly; .ci/run --all runs it")
	}
}

// Sample is Size for the number of rounds of a random test. A short run gets a quarter, and so does one with TEST_SAMPLE.
func Sample(quick, nightly int) int {
	if Short() || sampled() {
		return max(quick/4, 1)
	}
	return Size(quick, nightly)
}

// Rounds is Sample with a quarter also for the race detector, which makes each round several times slower.
func Rounds(quick, nightly int) int {
	if Race {
		return Size(quick, nightly) / 4
	}
	return Sample(quick, nightly)
}

// Stride is the step of a test that repeats itself for each operation of a history. A short run, one with TEST_SAMPLE and
// the per-commit race run take a sample, since `make test FULL=1` covers every operation.
func Stride() int64 {
	if Short() || sampled() || Race && !Nightly() {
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
