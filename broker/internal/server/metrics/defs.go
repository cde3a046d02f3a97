package metrics

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Kind is the type of a metric.
type Kind string

// The kinds of metrics.
const (
	Counter   Kind = "counter"
	Gauge     Kind = "gauge"
	Histogram Kind = "histogram"
)

// Def describes one metric.
type Def struct {
	Name   string
	Kind   Kind
	Labels []string
	Help   string

	desc *prometheus.Desc
}

func def(name string, kind Kind, help string, labels ...string) *Def {
	return &Def{name, kind, labels, help, prometheus.NewDesc(name, help, labels, nil)}
}

// Native lists StreamBus's metrics, served at /metrics with those of the Go runtime and the process. Callers must not
// modify it.
var Native = []*Def{
	def("streambus_build_info", Gauge, "Always 1; the labels give the StreamBus and Go versions.", "version", "go"),
	def("streambus_up_state", Gauge,
		"1 for the broker's current state, 0 for the others: starting, recovering, ready, draining, failed.", "state"),
	def("streambus_ready", Gauge, "1 when the broker serves requests: recovery is complete and shutdown has not begun."),

	def("streambus_requests_total", Counter, "Requests received.", "api"),
	def("streambus_request_errors_total", Counter,
		"Error codes returned: one for each topic, partition or group that failed in a request.", "api", "code"),
	def("streambus_requests_in_flight", Gauge, "Requests received and awaiting a response.", "api"),
	def("streambus_request_seconds", Histogram,
		"Request latency, from the request's last byte until the response is built. Includes waiting for the flush (Produce), for data (Fetch) and for members (JoinGroup).", "api"),
	def("streambus_produce_phase_seconds", Histogram,
		"Time of successful produce requests in four consecutive phases: queue, flush, replication, response. Omits acks=0 and duplicates.", "phase"),
	def("streambus_requests_malformed_total", Counter,
		"Requests that caused their connection to be closed: they could not be decoded, or failed with acks=0, which has no response."),
	def("streambus_requests_unanswered_total", Counter, "Requests whose connection closed before the response."),

	def("streambus_denied_total", Counter,
		"Operations denied by ACLs. The audit lines in the broker's log name the principal.", "resource", "operation"),
	def("streambus_logins_total", Counter,
		"Authentication attempts, by result: done or failed. The broker's log gives the reason. UNIX is the socket in the data directory; mTLS is counted in streambus_tls_handshakes_total.",
		"listener", "mechanism", "result"),

	def("streambus_schema_subjects", Gauge,
		"Subjects in the schema registry, including soft-deleted ones. 0 until this broker has loaded the registry."),
	def("streambus_schema_versions", Gauge, "Schema versions, including soft-deleted ones."),
	def("streambus_schema_bytes", Gauge, "Estimated memory of the stored schemas."),
	def("streambus_schema_limit_bytes", Gauge, "The value of streambus_schema_bytes at which registration stops."),
	def("streambus_schema_skipped_records", Gauge,
		"Records of _schemas that the registry ignores, because they are unreadable or give one ID to different schemas."),
	def("streambus_schema_rejected_batches_total", Counter, "Batches rejected with INVALID_RECORD by topics with schema validation."),

	def("streambus_connections", Gauge, "Open connections."),
	def("streambus_connections_limit", Gauge, "Connection limit: max.connections, or what the open-file limit allows."),
	def("streambus_connections_accepted_total", Counter, "Connections accepted."),
	def("streambus_connections_refused_total", Counter, "Connections rejected because of a connection limit or during shutdown."),
	def("streambus_connection_panics_total", Counter,
		"Panics recovered in a client connection or an inter-broker request. Each is a bug and is logged with its stack."),
	def("streambus_received_bytes_total", Counter, "Bytes of requests received."),
	def("streambus_sent_bytes_total", Counter, "Bytes of responses sent: from memory, or by sendfile from files.", "from"),
	def("streambus_request_memory_bytes", Gauge, "Memory held by requests in flight."),
	def("streambus_request_memory_limit_bytes", Gauge,
		"Request memory limit: queued.max.request.bytes, or half of the available memory. At the limit the broker stops reading from connections."),
	def("streambus_request_memory_waiting", Gauge, "Connections waiting for request memory."),
	def("streambus_socket_memory_bytes", Gauge, "Memory in the kernel's send and receive buffers of client connections."),
	def("streambus_socket_memory_limit_bytes", Gauge, "Socket memory above which stalled consumers are reset: an eighth of the broker's memory limit."),
	def("streambus_response_memory_bytes", Gauge, "Memory reserved for decoded requests and unsent responses."),
	def("streambus_response_memory_limit_bytes", Gauge, "Response memory limit: a quarter of the broker's memory limit, at most 4 GiB."),
	def("streambus_response_memory_waiting", Gauge, "Requests waiting for response memory."),
	def("streambus_response_memory_refusals_total", Counter,
		"Requests refused because they need too much response memory, waited 30 s for it, or found too many others waiting."),
	def("streambus_response_memory_evictions_total", Counter,
		"Unsent responses whose connections were closed because other requests needed their memory."),
	def("streambus_tls_handshakes_total", Counter, "TLS handshakes, by result: done or failed.", "listener", "result"),
	def("streambus_tls_certificate_expiry_timestamp_seconds", Gauge,
		"Certificate expiry as Unix time: of the listener's certificate (server), and the earliest among its issuers and the trusted CAs (ca).",
		"listener", "role"),
	def("streambus_tls_certificate_lifetime_seconds", Gauge,
		"The length of the validity period of the certificates in streambus_tls_certificate_expiry_timestamp_seconds.", "listener", "role"),
	def("streambus_tls_reload_failed", Gauge,
		"1 when a listener's certificate files have changed and cannot be loaded; the previous certificate stays in use.", "listener"),
	def("streambus_tls_certificate_expired", Gauge,
		"1 when a listener's handshakes fail because its certificate, one of its issuers, or every trusted CA has expired.", "listener"),
	def("streambus_tls_replaced_ca_expiry_timestamp_seconds", Gauge,
		"When the inter-broker listener stops trusting a replaced CA, as Unix time; 0 if a listener trusts none.", "listener"),
	def("streambus_oauth_signing_keys", Gauge, "The identity provider's keys that a listener has. With 0 it rejects every token.", "listener"),
	def("streambus_oauth_refresh_failed", Gauge, "1 when the last attempt to fetch the identity provider's keys failed.", "listener"),

	def("streambus_produced_records_total", Counter, "Records appended by clients or the broker itself.", "topic"),
	def("streambus_produced_bytes_total", Counter, "Bytes of record batches appended.", "topic"),
	def("streambus_fetched_bytes_total", Counter, "Bytes of record batches sent to clients.", "topic"),
	def("streambus_partition_start_offset", Gauge, "Log start offset.", "topic", "partition"),
	def("streambus_partition_end_offset", Gauge,
		"High watermark: the offset after the last committed record, as known to this replica.", "topic", "partition"),
	def("streambus_partition_stable_offset_stalled_seconds", Gauge,
		"Time for which an open transaction has held the last stable offset, and so read_committed consumers, at the same "+
			"offset. Only the leader reports it, from the second scrape that finds it there.", "topic", "partition"),
	def("streambus_partition_size_bytes", Gauge, "Size of the partition's segments.", "topic", "partition"),
	def("streambus_partition_unflushed_committed_bytes", Gauge,
		"Bytes of committed batches that this in-sync replica holds only in memory, while other replicas have flushed them. "+
			"A replica without any has no series.", "topic", "partition"),
	def("streambus_partition_unflushed_committed_seconds", Gauge,
		"How long the oldest of those batches has waited for its flush.", "topic", "partition"),
	def("streambus_unflushed_committed_bytes", Gauge, "The sum of streambus_partition_unflushed_committed_bytes on this broker."),
	def("streambus_unflushed_committed_seconds", Gauge,
		"The maximum of streambus_partition_unflushed_committed_seconds on this broker, or 0. It shows how far this disk lags behind the others."),
	def("streambus_topics", Gauge, "Topics, including internal topics."),
	def("streambus_partitions", Gauge, "Replicas on this broker, excluding offline ones."),
	def("streambus_partitions_offline", Gauge,
		"Replicas on this broker that are offline: their logs are corrupt or missing, or lack a file descriptor or the disk space to start over."),
	def("streambus_partitions_led", Gauge, "Partitions that this broker leads."),
	def("streambus_partitions_catching_up", Gauge, "Follower replicas on this broker that are not in the ISR."),
	def("streambus_partitions_under_replicated", Gauge,
		"Partitions that this broker leads and that have a replica outside the ISR. A replica that a reassignment is adding does not count."),
	def("streambus_partitions_under_min_isr", Gauge,
		"Partitions that this broker leads whose ISR is smaller than min.insync.replicas. They reject produce requests with acks=all. Without a controller, unreachable replicas do not count as in sync."),
	def("streambus_partitions_divergent", Gauge,
		"Partitions that this broker leads whose in-sync replicas have different contents. A minority is replaced; without a majority an operator must choose."),
	def("streambus_replica_verifications_total", Counter,
		"Comparisons of a partition's replicas that this broker has led, by result: agree, differ, corrupt, incomplete.", "result"),
	def("streambus_replica_verification_read_bytes_total", Counter, "Bytes that this broker has read for comparisons of replicas."),
	def("streambus_partitions_leaderless", Gauge,
		"Partitions without a leader, which can be neither written nor read. Reported by the active controller; other brokers report 0. Without a controller, the reachable broker with the lowest ID reports it, and includes the partitions of unreachable leaders."),
	def("streambus_partitions_low_replication_factor", Gauge,
		"Partitions whose replication factor is not above min.insync.replicas, or is below default.replication.factor. Reported by the active controller of a cluster with several brokers; other brokers report 0."),
	def("streambus_partitions_in_too_few_racks", Gauge,
		"Partitions with several replicas in one rack and none in another that could take one. Reported by the active controller; other brokers report 0."),
	def("streambus_partitions_reassigning", Gauge,
		"Partitions that are being reassigned. Reported by the active controller; other brokers report 0."),
	def("streambus_autopilot_state", Gauge,
		"1 for the autopilot's current state, 0 for the others: idle, waiting, moving, blocked, off. `streambus cluster` gives the reason. Reported by the active controller of a cluster; other brokers report 0.", "state"),

	def("streambus_capacity_used", Gauge,
		"What this broker holds, by resource: replicas, segments, mappings (memory-mapped index files), or state_bytes (all that clients create). The parts of state_bytes are producers (idempotent producers, once for each partition), metadata_bytes (topics, replicas, ACLs, users, quotas and settings), group_bytes (groups and committed offsets), member_bytes (members of groups), transactional_id_bytes and transaction_bytes (open transactions). Bytes are estimates.", "resource"),
	def("streambus_capacity_limit", Gauge,
		"What the broker's open-file, mapping and memory limits allow of each resource of streambus_capacity_used. It refuses more, except that further indexes go to the heap instead of mappings, and that idle producers and transactional IDs expire early. The parts of state_bytes share its limit.", "resource"),

	def("streambus_brokers", Gauge,
		"Registered brokers, by state: active, or fenced (down or not ready). Reported by the active controller; other brokers report 0.", "state"),
	def("streambus_controller", Gauge, "1 when this broker is the active controller."),
	def("streambus_controller_known", Gauge, "1 when this broker knows the active controller. At 0, its cluster metadata may be stale."),
	def("streambus_fenced", Gauge, "1 when this broker's metadata shows it as fenced: it leads no partition and is in no ISR."),
	def("streambus_demoted", Gauge, "1 when this broker is demoted, for a slow disk or by an operator: it leads and is in an ISR only where it cannot be spared."),
	def("streambus_leader_changes_total", Counter,
		"Times that this broker took over the leadership of an existing partition, in a cluster."),
	def("streambus_isr_shrinks_total", Counter, "ISR shrinks of partitions that this broker leads."),
	def("streambus_isr_expands_total", Counter, "ISR expansions of partitions that this broker leads."),
	def("streambus_replication_received_bytes_total", Counter, "Bytes of record batches replicated from leaders."),
	def("streambus_replication_sent_bytes_total", Counter, "Bytes of record batches sent to followers."),

	def("streambus_commit_groups_total", Counter, "Group commits. Each is one write and, with durability fsync, one flush.", "durability"),
	def("streambus_commit_batches_total", Counter, "Entries in group commits: record batches, trims and log deletions.", "durability"),
	def("streambus_commit_bytes_total", Counter, "Bytes of record batches in group commits.", "durability"),
	def("streambus_commit_seconds", Histogram,
		"Group commit latency: write and flush (fsync), or the write to the page cache (page_cache).", "durability"),
	def("streambus_commit_queue_bytes", Gauge, "Bytes waiting for a group commit.", "durability"),
	def("streambus_commit_queue_limit_bytes", Gauge, "Limit of the commit queue. At the limit, produce requests wait."),
	def("streambus_written_once_bytes_total", Counter,
		"Bytes of batches written directly to their segments, bypassing the commit log: by direct I/O (direct) or through the page cache (buffered).", "io"),
	def("streambus_written_once_threshold_bytes", Gauge,
		"Bytes that a partition needed in the last group commit to be written once. Under heavy load it falls below write.once.min.bytes."),
	def("streambus_written_twice_limit_bytes_per_second", Gauge,
		"Load above which the disk cannot write every byte twice: 45 % of its configured or estimated throughput; 0 if unknown."),
	def("streambus_commit_interval_seconds", Gauge,
		"Time between group commits while the load is above that limit and partitions take turns to be written once; otherwise 0."),
	def("streambus_disk_needed_bytes_per_second", Gauge,
		"Disk throughput that would restore low latency, once the disk has limited the load for 5 seconds; otherwise 0. If producers are held back, they need more."),
	def("streambus_commit_group_limit_bytes", Gauge, "Size of a full group commit. It follows the disk's speed."),
	def("streambus_commit_delays_total", Counter, "Group commits that waited for more batches."),
	def("streambus_commit_file_bytes", Gauge, "Size of the smallest commit log file. Files grow with the load."),
	def("streambus_commit_linked_syncs", Gauge,
		"1 if each direct write has its own sync, because flushes are fast; 0 if the syncs of a group commit start together."),
	def("streambus_background_bytes_total", Counter,
		"Bytes of paced background I/O: write_back, seal, delete, upload, zero_fill, compaction, scrub, digest. For checkpoint, a nominal cost of its syncs and snapshots.", "task"),
	def("streambus_background_urgent_bytes_total", Counter,
		"Bytes of background I/O that skipped their wait, because disk space was short, the commit log was full, or a request needed a checkpoint. They raise the latency of writes.", "task"),
	def("streambus_background_delay_seconds_total", Counter, "Time that background I/O waited for the pacer.", "task"),
	def("streambus_tail_cache_bytes", Gauge, "Memory in the caches of the newest batches: small, large.", "cache"),
	def("streambus_log_reads_total", Counter, "Reads that returned batches, from those caches (cache) or from a file (segment).", "source"),
	def("streambus_write_stage_busy_seconds_total", Counter,
		"Time that a serial stage of the write path has worked or waited for the disk: commit, page_cache_commit or write_behind.",
		"stage"),
	def("streambus_write_behind_bytes", Gauge,
		"Acknowledged bytes that are in the commit log (the write-ahead log) and not yet written to segments."),
	def("streambus_write_behind_limit_bytes", Gauge, "Limit of the write-behind bytes. At the limit, group commits wait."),
	def("streambus_replay_bytes", Gauge, "Bytes in the commit log since the last checkpoint, which crash recovery would replay. They grow while the log absorbs a burst."),
	def("streambus_commit_room_bytes", Gauge,
		"Bytes that the commit log can take before writes wait for a checkpoint. During a burst, that includes the files that it may add."),
	def("streambus_checkpoints_total", Counter, "Checkpoints written."),
	def("streambus_last_checkpoint_timestamp_seconds", Gauge, "Unix time of the last checkpoint; 0 if there has been none since startup."),
	def("streambus_logs", Gauge, "Open logs."),
	def("streambus_segments", Gauge, "Segments of all logs.", "state"),
	def("streambus_segment_bytes", Gauge, "Bytes in segments of all logs."),
	def("streambus_compactions_total", Counter, "Compaction runs."),
	def("streambus_compaction_backlog_bytes", Gauge, "Uncompacted bytes in the logs whose compaction is due or running."),
	def("streambus_compaction_backlog_seconds", Gauge, "The longest time for which a log's compaction has been due or running."),
	def("streambus_compaction_read_bytes_total", Counter, "Bytes that compaction read."),
	def("streambus_compaction_kept_bytes_total", Counter, "Bytes that compaction kept."),
	def("streambus_compaction_removed_records_total", Counter, "Records that compaction removed."),
	def("streambus_clock_jump_seconds", Gauge,
		"Jumps of the wall clock, and downtime, that retention has not accepted yet. Negative if the clock has gone back."),
	def("streambus_scrubs_total", Counter, "Completed scrubs. A scrub verifies all segments."),
	def("streambus_scrubbed_bytes_total", Counter, "Bytes verified by background scrubs."),
	def("streambus_set_aside_bytes", Gauge,
		"Size of set-aside/: old copies of logs that wait for the other replicas' confirmation, or for an operator."),
	def("streambus_set_aside_last_copies", Gauge,
		"Old copies in set-aside/ that have committed records which the partition's replicas lack. Only an operator deletes them."),
	def("streambus_damaged_stretches", Gauge,
		"Offset ranges known to be corrupt, which are not served. The broker repairs them from another replica or the bucket; without either it needs a backup."),
	def("streambus_repaired_ranges_total", Counter, "Corrupt offset ranges that were repaired in place. A disk that causes them may be failing."),
	def("streambus_disk_full_refusals_total", Counter,
		"Appends, by clients or replication, rejected because the disk is full. Nothing is written, and the sender retries."),
	def("streambus_scarce_refusals_total", Counter,
		"Appends, by clients or replication, rejected because the broker is out of file descriptors or memory. Nothing is written, and the sender retries."),
	def("streambus_disk_free_bytes", Gauge, "Free space on the data directory's file system; -1 if unknown."),
	def("streambus_disk_size_bytes", Gauge, "Size of the data directory's file system; -1 if unknown."),
	def("streambus_disk_reserve_bytes", Gauge, "Free space that produce requests may not use (log.reserve.bytes)."),
	def("streambus_disk_unanswered_seconds", Gauge,
		"Age of the pending disk write or flush that clients are waiting for; 0 if none is pending."),
	def("streambus_disk_failed", Gauge, "1 after a write or flush has failed. The broker acknowledges nothing until it is restarted."),

	def("streambus_share_group_lag", Gauge,
		"Records below the high watermark that a share group has not finished. Reported by the group's coordinator, also while it has no members.",
		"group", "topic", "partition"),
	def("streambus_share_group_lost_records_total", Counter,
		"Offsets that retention or DeleteRecords removed before a share group had finished them, since its offsets were last reset. Reported like the lag.",
		"group", "topic", "partition"),
	def("streambus_share_group_oldest_unfinished_age_seconds", Gauge,
		"Age of the oldest record that a share group has not finished, by the timestamp of its batch; 0 if there is none. Reported like the lag.",
		"group", "topic", "partition"),
	def("streambus_share_group_retention_used_ratio", Gauge,
		"The fraction of retention.ms or retention.bytes, whichever is larger, that a share group's oldest unfinished record has used. From 1 on, retention may delete it. Reported like the lag.",
		"group", "topic", "partition"),
	def("streambus_share_group_dead_letter_topic_misconfigured", Gauge,
		"1 while a share group's dead-letter topic would refuse or lose letters, by reason: missing, refused, mirrored, consumed or compacted. Reported by the group's coordinator, whose log has advice.",
		"group", "reason"),
	def("streambus_share_unfinished_records", Gauge,
		"Delivered records that a share group has not finished, by state: acquired, available, backing_off, dead_letter_pending, or blocked by an earlier record with the same key. The sum without the blocked ones is limited by share.partition.max.record.locks. Reported by the partition's leader while the group uses it.",
		"group", "topic", "partition", "state"),
	def("streambus_share_sessions", Gauge, "Share sessions: one for each share consumer that fetches from this broker."),
	def("streambus_share_backlog_bytes", Gauge,
		"Memory for records that wait for an earlier one with their key. From 64 MiB on, ordered share groups look less far ahead."),
	def("streambus_share_delivered_records_total", Counter, "Records delivered to share consumers, by attempt: first or redelivery.", "attempt"),
	def("streambus_share_acknowledged_records_total", Counter,
		"Records that share consumers acknowledged, by type: accept, release, reject, renew, or gap for an offset without a record.", "type"),
	def("streambus_share_expired_locks_total", Counter, "Records that a share consumer did not acknowledge within share.record.lock.duration.ms."),
	def("streambus_share_exhausted_records_total", Counter, "Records that reached share.delivery.count.limit without being accepted."),
	def("streambus_share_lost_records_total", Counter, "Offsets that retention or DeleteRecords removed before a share group had finished them."),
	def("streambus_share_dead_letters_total", Counter, "Dead letters written."),
	def("streambus_share_dead_letters_without_copy_total", Counter,
		"Dead letters that lack the copy that their group asks for, because the record was deleted or cannot be decoded."),
	def("streambus_share_dead_letter_errors_total", Counter, "Failed attempts to write dead letters. They are retried; the broker's log has the reason."),
	def("streambus_share_save_seconds", Histogram,
		"Latency of saving a share partition's state with the group's coordinator. An acknowledgement waits for it."),

	def("streambus_groups", Gauge, "Consumer groups that this broker coordinates and that have members or committed offsets, by state.", "state"),
	def("streambus_group_members", Gauge, "Members of all consumer groups that this broker coordinates."),
	def("streambus_group_series_left_out", Gauge,
		"Committed offsets omitted from /metrics/kafka because there are too many or the group ID is not UTF-8."),

	def("streambus_remote_enabled", Gauge,
		"1 once all brokers have reached the bucket and uploads have begun. The streambus_remote metrics exist only with tiered storage."),
	def("streambus_remote_upload_lag_seconds", Gauge,
		"How long the oldest record has waited for its upload at this leader. It normally stays below remote.upload.interval.ms.", "topic"),
	def("streambus_remote_upload_overdue_seconds", Gauge, "By how much the largest upload lag exceeds remote.upload.interval.ms."),
	def("streambus_remote_upload_lag_bytes", Gauge, "Bytes of records that are not uploaded, in the partitions that this broker leads.", "topic"),
	def("streambus_remote_size_bytes", Gauge, "Bytes of records in the bucket, in the partitions that this broker leads.", "topic"),
	def("streambus_remote_requests_total", Counter, "Requests for a topic's objects, by direction: upload or download.", "topic", "direction"),
	def("streambus_remote_errors_total", Counter,
		"Those requests that failed, including downloads of corrupt or missing objects. The broker retries them.", "topic", "direction"),
	def("streambus_remote_bytes_total", Counter, "Bytes of those requests that succeeded.", "topic", "direction"),
	def("streambus_remote_cache_bytes", Gauge, "Memory held by downloads: chunks, chunk tables and manifests."),
	def("streambus_remote_cache_limit_bytes", Gauge, "The limit of that memory: 256 MiB, or an eighth of the available memory."),
	def("streambus_backup_age_seconds", Gauge,
		"Age of the cluster's last complete backup or, without one, this broker's uptime. This and the streambus_bucket metrics exist only with tiered storage."),
	def("streambus_bucket_detached", Gauge, "1 when the cluster does not own its bucket: it reads, but uploads and backs up nothing."),
	def("streambus_bucket_missing_objects", Gauge,
		"Objects that the cluster needs, and that the last garbage collection found missing, truncated or unreadable. Reported by the active controller; other brokers report 0."),
	def("streambus_bucket_check_failed", Gauge, "1 while the bucket fails the check that a broker repeats after its start until it passes."),
	def("streambus_bucket_failing_jobs", Gauge,
		"How many of the two jobs, backup and garbage collection, failed at their last attempt. Reported by the active controller; other brokers report 0."),
}

// Kafka lists the metrics that use the names of jmx_exporter's Kafka rules and of kafka_exporter, served at
// /metrics/kafka.
var Kafka = []*Def{
	def("kafka_server_brokertopicmetrics_messagesin_total", Counter, "Records appended by clients or the broker itself.", "topic"),
	def("kafka_server_brokertopicmetrics_bytesin_total", Counter, "Bytes of record batches appended.", "topic"),
	def("kafka_server_brokertopicmetrics_bytesout_total", Counter, "Bytes of record batches sent to clients.", "topic"),
	def("kafka_server_brokertopicmetrics_replicationbytesin_total", Counter, "Bytes of record batches replicated from leaders."),
	def("kafka_server_brokertopicmetrics_replicationbytesout_total", Counter, "Bytes of record batches sent to followers."),
	def("kafka_server_brokertopicmetrics_totalproducerequests_total", Counter, "Produce requests."),
	def("kafka_server_brokertopicmetrics_totalfetchrequests_total", Counter, "Fetch requests, including those of followers."),
	def("kafka_server_brokertopicmetrics_failedproducerequests_total", Counter, "Partition-level errors in produce responses."),
	def("kafka_server_brokertopicmetrics_failedfetchrequests_total", Counter, "Partition-level errors in fetch responses."),
	def("kafka_network_requestmetrics_requests_total", Counter, "Requests.", "request", "version"),
	def("kafka_network_requestmetrics_errors_total", Counter, "Error codes returned, including NONE.", "request", "error"),
	def("kafka_network_requestmetrics_totaltimems", Gauge,
		"Request latency in milliseconds since startup. The median is labelled both 0.50, as in jmx_exporter, and 0.5. Fetch is also split into FetchConsumer and FetchFollower.",
		"request", "quantile"),
	def("kafka_network_requestmetrics_totaltimems_count", Counter, "Completed requests.", "request"),
	def("kafka_network_requestmetrics_totaltimems_sum", Counter, "Their total duration in milliseconds.", "request"),
	def("kafka_server_socketservermetrics_connection_count", Gauge, "Open connections.", "listener"),
	def("kafka_server_kafkaserver_brokerstate", Gauge, "1 starting, 2 recovering, 3 running, 6 draining."),
	def("kafka_server_replicamanager_partitioncount", Gauge, "Replicas on this broker."),
	def("kafka_server_replicamanager_leadercount", Gauge, "Partitions that this broker leads."),
	def("kafka_server_replicamanager_underreplicatedpartitions", Gauge,
		"Partitions that this broker leads and that have a replica outside the ISR. A replica that a reassignment is adding does not count."),
	def("kafka_server_replicamanager_underminisrpartitioncount", Gauge,
		"Partitions that this broker leads whose ISR is smaller than min.insync.replicas."),
	def("kafka_server_replicamanager_offlinereplicacount", Gauge,
		"Replicas on this broker that are offline: their logs are corrupt or missing, or lack a file descriptor or the disk space to start over."),
	def("kafka_server_replicamanager_isrshrinks_total", Counter, "ISR shrinks of partitions that this broker leads."),
	def("kafka_server_replicamanager_isrexpands_total", Counter, "ISR expansions of partitions that this broker leads."),
	def("kafka_controller_kafkacontroller_activecontrollercount", Gauge,
		"1 when this broker is the active controller. On other brokers, all kafka_controller_kafkacontroller_* metrics are 0."),
	def("kafka_controller_kafkacontroller_activebrokercount", Gauge, "Active (unfenced) brokers."),
	def("kafka_controller_kafkacontroller_fencedbrokercount", Gauge, "Fenced brokers: down or not ready."),
	def("kafka_controller_kafkacontroller_offlinepartitionscount", Gauge, "Partitions without a leader."),
	def("kafka_controller_kafkacontroller_globalpartitioncount", Gauge, "Partitions in the cluster."),
	def("kafka_controller_kafkacontroller_globaltopiccount", Gauge, "Topics in the cluster."),
	def("kafka_controller_controllerstats_leaderelectionrateandtimems_count", Counter,
		"Times that this broker took over the leadership of an existing partition, in a cluster. In Kafka, the controller counts them for all brokers."),
	def("kafka_log_log_size", Gauge, "Size of a partition's log in bytes.", "topic", "partition"),
	def("kafka_log_log_logstartoffset", Gauge, "Log start offset.", "topic", "partition"),
	def("kafka_log_log_logendoffset", Gauge, "Log end offset: the offset of the next record.", "topic", "partition"),
	def("kafka_log_logflushstats_logflushrateandtimems", Gauge, "Commit log flush latency in milliseconds since startup.", "quantile"),
	def("kafka_log_logflushstats_logflushrateandtimems_count", Counter, "Flushes of the commit log."),
	def("kafka_log_logflushstats_logflushrateandtimems_sum", Counter, "Their total duration in milliseconds."),

	def("kafka_brokers", Gauge, "Active brokers, according to this broker's metadata."),
	def("kafka_broker_info", Gauge, "Always 1; the labels identify this broker.", "id", "address"),
	def("kafka_topic_partitions", Gauge, "Partitions of a topic.", "topic"),
	def("kafka_topic_partition_current_offset", Gauge, "High watermark.", "topic", "partition"),
	def("kafka_topic_partition_oldest_offset", Gauge, "Log start offset.", "topic", "partition"),
	def("kafka_topic_partition_leader", Gauge, "Node ID of the leader.", "topic", "partition"),
	def("kafka_topic_partition_leader_is_preferred", Gauge, "1 when the leader is the preferred replica.", "topic", "partition"),
	def("kafka_topic_partition_replicas", Gauge,
		"Replicas. One that a reassignment is adding counts once it is in sync.", "topic", "partition"),
	def("kafka_topic_partition_in_sync_replica", Gauge, "Size of the ISR.", "topic", "partition"),
	def("kafka_topic_partition_under_replicated_partition", Gauge, "1 when a replica is outside the ISR.", "topic", "partition"),
	def("kafka_consumergroup_current_offset", Gauge, "Committed offset.", "consumergroup", "topic", "partition"),
	def("kafka_consumergroup_current_offset_sum", Gauge, "Sum of the committed offsets over a topic's partitions.",
		"consumergroup", "topic"),
	def("kafka_consumergroup_lag", Gauge, "Records between the committed offset and the high watermark.",
		"consumergroup", "topic", "partition"),
	def("kafka_consumergroup_lag_sum", Gauge,
		"Sum of the lag over a topic's partitions for which the group has committed offsets.", "consumergroup", "topic"),
	def("kafka_consumergroup_members", Gauge, "Members of a group.", "consumergroup"),

	def("kafka_server_brokertopicmetrics_remotecopylagbytes", Gauge,
		"Bytes that await their upload to tiered storage, in the partitions that this broker leads.", "topic"),
	def("kafka_server_brokertopicmetrics_remotecopylagsegments", Gauge, "Objects that those bytes will take.", "topic"),
	def("kafka_server_brokertopicmetrics_remotelogsizebytes", Gauge,
		"Bytes of records in tiered storage, in the partitions that this broker leads.", "topic"),
	def("kafka_server_brokertopicmetrics_remotecopybytes_total", Counter, "Bytes uploaded to tiered storage.", "topic"),
	def("kafka_server_brokertopicmetrics_remotecopyrequests_total", Counter, "Upload requests.", "topic"),
	def("kafka_server_brokertopicmetrics_remotecopyerrors_total", Counter, "Upload requests that failed.", "topic"),
	def("kafka_server_brokertopicmetrics_remotefetchbytes_total", Counter, "Bytes downloaded from tiered storage.", "topic"),
	def("kafka_server_brokertopicmetrics_remotefetchrequests_total", Counter, "Download requests.", "topic"),
	def("kafka_server_brokertopicmetrics_remotefetcherrors_total", Counter, "Download requests that failed.", "topic"),
}

var table = func() map[string]*Def {
	m := map[string]*Def{}
	for _, d := range slices.Concat(Native, Kafka, Mirror) {
		if m[d.Name] != nil {
			panic("metrics: duplicate metric: " + d.Name)
		}
		m[d.Name] = d
	}
	return m
}()

// docsHead introduces the reference page. Braces stand for backquotes.
const docsHead = `# Broker metrics

Generated by {make docs}; do not edit.

The HTTP listener ({http.listeners}, by default 127.0.0.1:9644) serves metrics in the Prometheus text format.
{/metrics} has StreamBus's metrics and those of the Go runtime ({go_*}) and the process ({process_*}).
{/metrics/kafka} uses the names of Kafka's usual exporters. Counters reset when the broker restarts. Topic, partition
and group metrics appear once recovery is complete.

**In a cluster**, scrape every broker:

* Some metrics come from one broker only, so sums over all brokers are correct: {kafka_topic_partition_*} from the
  partition's leader, a group's offsets and lag from its coordinator, and cluster-wide counts from the active
  controller (other brokers report 0).
* Log offsets and sizes are reported for each replica. {streambus_topics}, {kafka_topic_partitions} and
  {kafka_brokers} are the same on every broker: take the maximum.
* Produced and fetched records and bytes count client traffic. Replication traffic is in {*_replication*}. Request
  counts and latencies include follower fetches.
* To compute lag, the coordinator asks the partition leaders for their high watermarks on each scrape of
  {/metrics/kafka} and waits at most a second. If one is missing, it omits that partition's lag and the topic's sum.

`

// Docs writes the metrics reference in Markdown.
func Docs(w io.Writer) error {
	var b strings.Builder
	b.WriteString(strings.NewReplacer("{", "`", "}", "`").Replace(docsHead))
	section(&b, "/metrics", Native)
	section(&b, "/metrics/kafka", Kafka)
	section(&b, "streambus mirror --http", Mirror)
	_, err := io.WriteString(w, b.String())
	return err
}

func section(b *strings.Builder, path string, defs []*Def) {
	fmt.Fprintf(b, "## `%s`\n\n| name | type | labels | meaning |\n|---|---|---|---|\n", path)
	for _, d := range defs {
		fmt.Fprintf(b, "| `%s` | %s | %s | %s |\n", d.Name, d.Kind, strings.Join(d.Labels, ", "), d.Help)
	}
	b.WriteString("\n")
}
