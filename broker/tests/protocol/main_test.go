package protocol

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

func TestMain(m *testing.M) { harness.Main(m, raceTests...) }

// raceTests are the scenarios that every change runs under the race detector.
var raceTests = []func(*testing.T){
	TestResponsesInOrderAndNoneWaitsForAnother, TestShutdownCompletesParkedRequests, TestQuotaThrottlesProducer,
	TestProduceAndConsume, TestIdempotence, TestRetentionDeletes, TestDeleteTopicsRules,
	TestGroupSharesPartitionsAndKeepsOffsets, TestSchemasAPI, TestSchemasOnStaleBroker,
}
