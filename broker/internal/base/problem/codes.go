package problem

import "slices"

// The codes of a broker that does not serve clients. Only /readyz has them.
const (
	Starting          = "starting"
	Recovering        = "recovering"
	WaitingForBrokers = "waiting_for_brokers"
	Draining          = "draining"
	DiskFailed        = "disk_failed"
	DiskUnwritable    = "disk_unwritable"
	CatchingUp        = "catching_up"
	Isolated          = "isolated"
)

// The codes that both /readyz and the admin client get.
const (
	CertificateExpired      = "certificate_expired"
	CertificateReloadFailed = "certificate_reload_failed"
	SigningKeysMissing      = "signing_keys_missing"
	SigningKeysStale        = "signing_keys_stale"
	ReplicasDiffer          = "replicas_differ"
	Restoring               = "restoring"
	ReplicaConflict         = "replica_conflict"
	ReplicaCorrupt          = "replica_corrupt"
	ReplicaNeedsSpace       = "replica_needs_space"
	LeaderUnreadable        = "leader_unreadable"
	RecordsSetAside         = "records_set_aside"
	SetAside                = "set_aside"
	ClockSkew               = "clock_skew"
	RetentionWaits          = "retention_waits"
	DiskLimited             = "disk_limited"
	CapacityExhausted       = "capacity_exhausted"
	Demoted                 = "demoted"
	FlappingLeader          = "flapping_leader"
	SlowBroker              = "slow_broker"
	BucketCheckFailed       = "bucket_check_failed"
)

// The codes that only /readyz has. The admin client has its own sources for them.
const (
	ReplacedCATrusted    = "replaced_ca_trusted"
	NoController         = "no_controller"
	DiskHangs            = "disk_hangs"
	DiskFull             = "disk_full"
	FilesExhausted       = "files_exhausted"
	PartitionsOffline    = "partitions_offline"
	RecordsDamaged       = "records_damaged"
	BucketDetached       = "bucket_detached"
	BucketObjectsMissing = "bucket_objects_missing"
	BucketFailing        = "bucket_failing"
)

var (
	notServing = []string{
		Starting, Recovering, WaitingForBrokers, Draining, DiskFailed, DiskUnwritable, CatchingUp, Isolated,
	}
	forAdmin = []string{
		CertificateExpired, CertificateReloadFailed, SigningKeysMissing, SigningKeysStale, ReplicasDiffer, Restoring,
		ReplicaConflict, ReplicaCorrupt, ReplicaNeedsSpace, LeaderUnreadable, RecordsSetAside, SetAside, ClockSkew,
		RetentionWaits, DiskLimited, CapacityExhausted, Demoted, FlappingLeader, SlowBroker, BucketCheckFailed,
	}
	forProbes = []string{
		ReplacedCATrusted, NoController, DiskHangs, DiskFull, FilesExhausted, PartitionsOffline, RecordsDamaged,
		BucketDetached, BucketObjectsMissing, BucketFailing,
	}
)

// Codes lists all codes, in the order in which a broker reports them.
var Codes = slices.Concat(notServing, forAdmin, forProbes)

// Unready reports whether a problem takes the broker out of service. For any other, that would also cut off its healthy
// partitions and the requests that fix the problem. Signing keys are missing only since a start, so that problem stops a rolling
// restart at its first broker, whereas a shared certificate expires on all brokers at once.
func (p Problem) Unready() bool {
	return slices.Contains(notServing, p.Code) || p.Code == SigningKeysMissing
}

// ForAdmin reports whether the admin client gets the problem.
func (p Problem) ForAdmin() bool { return slices.Contains(forAdmin, p.Code) }

// Reporter is a component that can have problems.
type Reporter interface {
	// Problems lists the current ones. It must not wait for the disk or the network.
	Problems() []Problem
}
