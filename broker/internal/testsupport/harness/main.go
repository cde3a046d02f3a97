package harness

import (
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"go.uber.org/goleak"
)

// Main is the TestMain of a package that starts brokers. It runs many tests at a time, and fails if a goroutine outlives
// them.
//
// raceTests are the package's scenarios that every change runs under the race detector. Those of all packages together
// should start each of a broker's goroutines beside those that it shares state with: add one with a new subsystem.
func Main(m *testing.M, raceTests ...func(*testing.T)) {
	if testenv.Race { // the tests are then CPU-bound and would starve each other
		testenv.SetParallel(6)
	} else {
		testenv.SetParallel(16)
	}
	testenv.LimitRace(raceTests...)
	goleak.VerifyTestMain(m)
}
