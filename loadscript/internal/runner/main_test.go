package runner

import (
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/tools/testenv"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(8)
	// Each kind of flow, and each way in which a run ends.
	testenv.LimitRace(TestEveryKindOfFlow, TestRunWithGroup, TestRunReadsBackWithoutConsumer, TestConcurrentScenarios,
		TestFullSpeedKeepsItsWindow, TestFindMaxRate, TestTransactionsAreCommitted, TestProcessing, TestRepliesAreCounted,
		TestShareGroupFinishesEveryRecord, TestWatchedGroup, TestRebalanceFault, TestLatencyFault,
		TestSegmentsShareClosedModels, TestBrokerDiesUnderLoad, TestInterruptStillVerifies, TestAbortStopsTheLoad)
	goleak.VerifyTestMain(m)
}
