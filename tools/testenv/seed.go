package testenv

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"
)

// fixedSeed is the seed of every random test in the per-commit tiers.
const fixedSeed = 1

// Seed returns the seed of a random test: the value of its flag if that is not 0, or else TEST_SEED, or else a fixed
// seed, or a fresh one in a nightly run. The test must log the seed, so that a failure can be replayed.
func Seed(flag uint64) uint64 {
	switch given := os.Getenv("TEST_SEED"); {
	case flag != 0:
		return flag
	case given != "":
		seed, err := strconv.ParseUint(given, 10, 64)
		if err != nil {
			panic(fmt.Sprintf("TEST_SEED must be a whole number, not %q", given))
		}
		return seed
	case Nightly():
		return rand.Uint64()>>1 | 1
	}
	return fixedSeed
}

// Rand returns a seeded generator, and logs how to replay the test.
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	rng, _ := RandAndSeed(t)
	return rng
}

// RandAndSeed is Rand for a test that also seeds something else.
func RandAndSeed(t testing.TB) (*rand.Rand, uint64) {
	t.Helper()
	seed := Seed(0)
	if _, benchmark := t.(*testing.B); !benchmark { // A benchmark's log is printed even if it passes.
		t.Logf("to repeat this test, set TEST_SEED=%d", seed)
	}
	return rand.New(rand.NewPCG(seed, 0)), seed
}
