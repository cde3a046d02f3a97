package broker_test

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

func TestMain(m *testing.M) { harness.Main(m, raceTests...) }

// raceTests are the scenarios that every change runs under the race detector. Together they should start each of a
// broker's goroutines beside those that it shares state with: add one with a new subsystem.
var raceTests = []func(*testing.T){
	// Connections, security and shutdown
	TestResponsesInOrderAndNoneWaitsForAnother, TestShutdownCompletesParkedRequests, TestScrapesDuringClose,
	TestCertificateFilesAreReloaded, TestReauthenticationPerMechanism, TestACLsAuthorizeClients, TestQuotaThrottlesProducer,

	// Topics and records
	TestProduceAndConsume, TestIdempotence, TestRetentionDeletes, TestDeleteTopicsRules, TestFailedDisk,
	TestMirrorCompactedTail,

	// Coordinators
	TestTransactions, TestExactlyOnce, TestGroupSharesPartitionsAndKeepsOffsets, TestKIP848ConsumerGroup,
	TestBothProtocolsInOneGroup, TestGroupRequestsArePipelined, TestShareFetch, TestSharePowerCut, TestShareFailover,

	// The cluster
	TestThreeBrokers, TestControllerIsReplaced, TestSessionTimeoutFailsOver, TestReplicationDuringLeaderFlush,
	TestOverlappingReassignments, TestCorruptReplicaIsRepaired, TestNearestReplica, TestConcurrentTopicSettingChanges,
	TestConcurrentOffsetsTopicCreation,

	// Tiered storage and backups, the schema registry, the console
	TestTieredCluster, TestBackupCollection, TestSchemasAPI, TestSchemasOnStaleBroker, TestConsoleInCluster,
	TestConsoleSearchInCluster, TestConsoleClients,
}
