package output

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) {
	// Only the checkpoints, the progress and the recorder share state. The other tests render finished results.
	testenv.LimitRace(TestKilledRunLeavesPartialResults, TestLivePageShowsTheProgress, TestPlainProgress,
		TestTerminalProgressRedrawsItself, TestRecorderKeepsWhatWasMeasuredSoFar, TestRecorderOnAFullDisk)
	goleak.VerifyTestMain(m)
}
