package metrics

import (
	"fmt"
	"io"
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

// Own are StreamBus's metrics, served at /metrics beside those of the Go runtime and the process. Callers must not change it.
var Own = []*Def{
	def("streambus_build_info", Gauge, "Always 1; the labels say what is running.", "version", "go"),
	def("streambus_up_state", Gauge, "1 for the state the broker is in, 0 for the others: starting, recovering, ready, draining, failed.", "state"),
	def("streambus_ready", Gauge, "1 when the broker serves: it has recovered and is not going down."),

	def("streambus_requests_total", Counter, "Requests taken in.", "api"),
	def("streambus_request_errors_total", Counter, "Error codes sent: one for each topic, partition or group that failed in a request.", "api", "code"),
	def("streambus_requests_in_flight", Gauge, "Requests taken in and not answered.", "api"),
	def("streambus_request_seconds", Histogram, "Time from a request's last byte to the moment its answer was built, with all waiting: for the flush (Produce), for data (Fetch), for members (JoinGroup).", "api"),
	def("streambus_requests_malformed_total", Counter, "Requests that closed their connection: they could not be read, or failed without a response to say so in (acks=0)."),
	def("streambus_requests_unanswered_total", Counter, "Requests whose connection ended before the answer."),

	def("streambus_denied_total", Counter, "Operations that access rules denied. The audit lines of the broker's log say to whom.", "resource", "operation"),
	def("streambus_logins_total", Counter, "Logins, by how they ended: done or failed. The broker's log says why. UNIX is the socket in the data directory; certificates are in streambus_tls_handshakes_total.", "listener", "mechanism", "result"),

	def("streambus_connections", Gauge, "Connections that are open."),
	def("streambus_connections_limit", Gauge, "The setting max.connections, or what the limit of open files leaves room for."),
	def("streambus_connections_accepted_total", Counter, "Connections accepted."),
	def("streambus_connections_refused_total", Counter, "Connections closed at once, for a limit or while draining."),
	def("streambus_connection_panics_total", Counter, "Panics contained in a connection, or in what another broker has asked for. Each is a bug, logged with its stack."),
	def("streambus_received_bytes_total", Counter, "Bytes of requests received."),
	def("streambus_sent_bytes_total", Counter, "Bytes of responses sent: from memory, or by sendfile from files.", "from"),
	def("streambus_request_memory_bytes", Gauge, "Memory of requests in work."),
	def("streambus_request_memory_limit_bytes", Gauge, "What requests in work may have: queued.max.request.bytes, or half of the memory that there is. Beyond it connections are not read."),
	def("streambus_request_memory_waiting", Gauge, "Connections that wait for memory for a request."),
	def("streambus_response_memory_bytes", Gauge, "Memory reserved for decoded requests and unsent responses."),
	def("streambus_response_memory_limit_bytes", Gauge, "The limit of that memory: a quarter of the broker's memory limit, at most 4 GiB."),
	def("streambus_response_memory_waiting", Gauge, "Requests that wait for response memory."),
	def("streambus_response_memory_refusals_total", Counter, "Requests refused because they need too much response memory, waited 30 s for it, or found too many others waiting."),
	def("streambus_response_memory_evictions_total", Counter, "Unsent responses whose connections were closed because other requests needed their memory."),
	def("streambus_tls_handshakes_total", Counter, "TLS handshakes, by how they ended: done or failed.", "listener", "result"),
	def("streambus_tls_certificate_expiry_timestamp_seconds", Gauge, "When a listener's certificate ends, since 1970: the broker's own (server), and the first of those above it and of those that sign clients' (ca).", "listener", "role"),
	def("streambus_tls_reload_failed", Gauge, "1 when the files of a listener's certificate have changed and cannot be used: the one from before is.", "listener"),

	def("streambus_produced_records_total", Counter, "Records appended by clients or the broker itself.", "topic"),
	def("streambus_produced_bytes_total", Counter, "Bytes of record batches appended.", "topic"),
	def("streambus_fetched_bytes_total", Counter, "Bytes of record batches sent to clients.", "topic"),
	def("streambus_partition_start_offset", Gauge, "First offset kept.", "topic", "partition"),
	def("streambus_partition_end_offset", Gauge, "High watermark: the offset after the last committed record, as far as this copy knows.", "topic", "partition"),
	def("streambus_partition_size_bytes", Gauge, "Bytes of the partition's segments.", "topic", "partition"),
	def("streambus_topics", Gauge, "Topics, the broker's own among them."),
	def("streambus_partitions", Gauge, "Partitions of which this broker has a copy, damaged ones aside."),
	def("streambus_partitions_offline", Gauge, "Partitions of which this broker's copy is damaged and not served."),
	def("streambus_partitions_led", Gauge, "Partitions that this broker leads."),
	def("streambus_partitions_catching_up", Gauge, "Partitions that this broker copies and is not in sync with."),
	def("streambus_partitions_under_replicated", Gauge, "Partitions that this broker leads, and with which a replica is not in sync. One that a move has just added is not missed."),
	def("streambus_partitions_under_min_isr", Gauge, "Partitions that this broker leads with fewer replicas in sync than min.insync.replicas: producers with acks=all are refused."),
	def("streambus_partitions_leaderless", Gauge, "Partitions that no broker leads, so that nobody can write or read them. The controller counts them, other brokers show 0."),

	def("streambus_brokers", Gauge, "Brokers of the cluster, by state: active, or fenced (away, or not ready). The controller counts them, other brokers show 0.", "state"),
	def("streambus_controller", Gauge, "1 when this broker is the controller."),
	def("streambus_controller_known", Gauge, "1 when this broker knows who the controller is. Else what it says of the cluster may be out of date."),
	def("streambus_fenced", Gauge, "1 when the controller has fenced this broker, as far as it knows: it leads nothing and is in sync with nothing."),
	def("streambus_leader_changes_total", Counter, "Times that this broker began to lead a partition that there was already, in a cluster."),
	def("streambus_isr_shrinks_total", Counter, "Times that a partition that this broker leads lost replicas in sync."),
	def("streambus_isr_expands_total", Counter, "Times that a partition that this broker leads gained replicas in sync."),
	def("streambus_replication_received_bytes_total", Counter, "Bytes of record batches copied from other brokers."),
	def("streambus_replication_sent_bytes_total", Counter, "Bytes of record batches that other brokers copied."),

	def("streambus_commit_groups_total", Counter, "Group commits: one write and, if it is logged, one flush.", "durability"),
	def("streambus_commit_batches_total", Counter, "Entries of group commits: record batches, trims and drops.", "durability"),
	def("streambus_commit_bytes_total", Counter, "Bytes of record batches in group commits.", "durability"),
	def("streambus_commit_seconds", Histogram, "Time of a group commit: write and flush (fsync), or the write to the page cache (page_cache).", "durability"),
	def("streambus_commit_queue_bytes", Gauge, "Bytes that wait for a group commit.", "durability"),
	def("streambus_commit_queue_limit_bytes", Gauge, "Beyond it produce requests wait."),
	def("streambus_written_once_bytes_total", Counter, "Bytes of batches that were written straight to their segments and not to the commit log, by direct I/O (direct) or through the page cache (buffered).", "io"),
	def("streambus_write_behind_bytes", Gauge, "Acknowledged bytes that the commit log holds and the segments do not yet."),
	def("streambus_write_behind_limit_bytes", Gauge, "Beyond it group commits wait."),
	def("streambus_replay_bytes", Gauge, "Commit log since the last checkpoint: what a start after a crash would read."),
	def("streambus_checkpoints_total", Counter, "Checkpoints written."),
	def("streambus_last_checkpoint_timestamp_seconds", Gauge, "When the last checkpoint was written, since 1970; 0: none since the start."),
	def("streambus_logs", Gauge, "Logs that are open."),
	def("streambus_segments", Gauge, "Segments of all logs.", "state"),
	def("streambus_segment_bytes", Gauge, "Bytes in segments of all logs."),
	def("streambus_compactions_total", Counter, "Rounds of compaction."),
	def("streambus_compaction_read_bytes_total", Counter, "Bytes that compaction read."),
	def("streambus_compaction_kept_bytes_total", Counter, "Bytes that compaction kept."),
	def("streambus_compaction_removed_records_total", Counter, "Records that compaction removed."),
	def("streambus_scrubs_total", Counter, "Whole rounds of verifying all segments."),
	def("streambus_scrubbed_bytes_total", Counter, "Bytes verified in the background."),
	def("streambus_damaged_stretches", Gauge, "Stretches of logs known to be damaged, which are not served. In a cluster they are copied anew from another broker; one that is alone needs a backup."),
	def("streambus_disk_full_refusals_total", Counter, "Appends refused for lack of disk space, of clients and of what is copied from other brokers. Nothing was taken; all of it is tried again."),
	def("streambus_scarce_refusals_total", Counter, "Appends refused for lack of file descriptors or memory, of clients and of what is copied from other brokers. Nothing was taken; all of it is tried again."),
	def("streambus_disk_free_bytes", Gauge, "Free space of the file system that holds the data directory; -1: unknown."),
	def("streambus_disk_reserve_bytes", Gauge, "log.reserve.bytes: free space that producing leaves alone."),
	def("streambus_disk_unanswered_seconds", Gauge, "For how long the disk has not answered a write or flush that clients wait for; 0: none is under way."),
	def("streambus_disk_failed", Gauge, "1 when a write or flush has failed: nothing is acknowledged until a restart."),

	def("streambus_groups", Gauge, "Consumer groups that this broker coordinates and that have members or committed offsets, by state.", "state"),
	def("streambus_group_members", Gauge, "Members of all consumer groups that this broker coordinates."),
	def("streambus_group_series_left_out", Gauge, "Offsets of groups that /metrics/kafka did not show: too many, or a name that is not UTF-8."),
}

// Kafka are the metrics under the names of jmx_exporter's Kafka rules and of kafka_exporter, served at /metrics/kafka.
var Kafka = []*Def{
	def("kafka_server_brokertopicmetrics_messagesin_total", Counter, "Records appended by clients or the broker itself.", "topic"),
	def("kafka_server_brokertopicmetrics_bytesin_total", Counter, "Bytes of record batches appended.", "topic"),
	def("kafka_server_brokertopicmetrics_bytesout_total", Counter, "Bytes of record batches sent to clients.", "topic"),
	def("kafka_server_brokertopicmetrics_replicationbytesin_total", Counter, "Bytes of record batches copied from other brokers."),
	def("kafka_server_brokertopicmetrics_replicationbytesout_total", Counter, "Bytes of record batches that other brokers copied."),
	def("kafka_server_brokertopicmetrics_totalproducerequests_total", Counter, "Produce requests."),
	def("kafka_server_brokertopicmetrics_totalfetchrequests_total", Counter, "Fetch requests, those of other brokers among them."),
	def("kafka_server_brokertopicmetrics_failedproducerequests_total", Counter, "Partitions that a produce request failed for."),
	def("kafka_server_brokertopicmetrics_failedfetchrequests_total", Counter, "Partitions that a fetch request failed for."),
	def("kafka_network_requestmetrics_requests_total", Counter, "Requests.", "request", "version"),
	def("kafka_network_requestmetrics_errors_total", Counter, "Error codes sent, NONE among them.", "request", "error"),
	def("kafka_network_requestmetrics_totaltimems", Gauge, "Time of a request in milliseconds, since the start of the broker. The median is there as 0.50, as jmx_exporter has it, and as 0.5; the times of Fetch also as FetchConsumer and, for other brokers, FetchFollower.", "request", "quantile"),
	def("kafka_network_requestmetrics_totaltimems_count", Counter, "Requests that were answered.", "request"),
	def("kafka_network_requestmetrics_totaltimems_sum", Counter, "Milliseconds that they took.", "request"),
	def("kafka_server_socketservermetrics_connection_count", Gauge, "Connections that are open.", "listener"),
	def("kafka_server_kafkaserver_brokerstate", Gauge, "1 starting, 2 recovering, 3 running, 6 draining."),
	def("kafka_server_replicamanager_partitioncount", Gauge, "Partitions of which this broker has a copy."),
	def("kafka_server_replicamanager_leadercount", Gauge, "Partitions that this broker leads."),
	def("kafka_server_replicamanager_underreplicatedpartitions", Gauge, "Partitions that this broker leads, and with which a replica is not in sync. One that a move has just added is not missed."),
	def("kafka_server_replicamanager_underminisrpartitioncount", Gauge, "Partitions that this broker leads with fewer replicas in sync than min.insync.replicas."),
	def("kafka_server_replicamanager_offlinereplicacount", Gauge, "Partitions of which this broker's copy is damaged and not served."),
	def("kafka_server_replicamanager_isrshrinks_total", Counter, "Times that a partition that this broker leads lost replicas in sync."),
	def("kafka_server_replicamanager_isrexpands_total", Counter, "Times that a partition that this broker leads gained replicas in sync."),
	def("kafka_controller_kafkacontroller_activecontrollercount", Gauge, "1 when this broker is the controller. The other kafka_controller_kafkacontroller_* are 0 unless it is."),
	def("kafka_controller_kafkacontroller_activebrokercount", Gauge, "Brokers in service."),
	def("kafka_controller_kafkacontroller_fencedbrokercount", Gauge, "Brokers that are fenced: away, or not ready."),
	def("kafka_controller_kafkacontroller_offlinepartitionscount", Gauge, "Partitions without a leader."),
	def("kafka_controller_kafkacontroller_globalpartitioncount", Gauge, "Partitions of the cluster."),
	def("kafka_controller_kafkacontroller_globaltopiccount", Gauge, "Topics of the cluster."),
	def("kafka_controller_controllerstats_leaderelectionrateandtimems_count", Counter, "Times that this broker began to lead a partition that there was already, in a cluster. Kafka's controller counts them for all."),
	def("kafka_log_log_size", Gauge, "Bytes of a partition's log.", "topic", "partition"),
	def("kafka_log_log_logstartoffset", Gauge, "First offset kept.", "topic", "partition"),
	def("kafka_log_log_logendoffset", Gauge, "Next offset to be given.", "topic", "partition"),
	def("kafka_log_logflushstats_logflushrateandtimems", Gauge, "Time of a flush of the commit log in milliseconds, since the start of the broker.", "quantile"),
	def("kafka_log_logflushstats_logflushrateandtimems_count", Counter, "Flushes of the commit log."),
	def("kafka_log_logflushstats_logflushrateandtimems_sum", Counter, "Milliseconds that they took."),

	def("kafka_brokers", Gauge, "Brokers of the cluster that are in service, as far as this broker knows."),
	def("kafka_broker_info", Gauge, "Always 1; the labels name this broker.", "id", "address"),
	def("kafka_topic_partitions", Gauge, "Partitions of a topic.", "topic"),
	def("kafka_topic_partition_current_offset", Gauge, "High watermark.", "topic", "partition"),
	def("kafka_topic_partition_oldest_offset", Gauge, "First offset kept.", "topic", "partition"),
	def("kafka_topic_partition_leader", Gauge, "Id of the leader.", "topic", "partition"),
	def("kafka_topic_partition_leader_is_preferred", Gauge, "1 when the leader is the preferred replica.", "topic", "partition"),
	def("kafka_topic_partition_replicas", Gauge, "Replicas. One that a reassignment is adding counts once it is in sync.", "topic", "partition"),
	def("kafka_topic_partition_in_sync_replica", Gauge, "Replicas in sync.", "topic", "partition"),
	def("kafka_topic_partition_under_replicated_partition", Gauge, "1 when a replica is not in sync.", "topic", "partition"),
	def("kafka_consumergroup_current_offset", Gauge, "Committed offset.", "consumergroup", "topic", "partition"),
	def("kafka_consumergroup_current_offset_sum", Gauge, "Committed offsets of all partitions of a topic.", "consumergroup", "topic"),
	def("kafka_consumergroup_lag", Gauge, "Records between the committed offset and the high watermark.", "consumergroup", "topic", "partition"),
	def("kafka_consumergroup_lag_sum", Gauge, "Lag over all partitions of a topic for which the group has committed.", "consumergroup", "topic"),
	def("kafka_consumergroup_members", Gauge, "Members of a group.", "consumergroup"),
}

var table = func() map[string]*Def {
	m := map[string]*Def{}
	for _, d := range append(append([]*Def{}, Own...), Kafka...) {
		if m[d.Name] != nil {
			panic("stat: twice in the table: " + d.Name)
		}
		m[d.Name] = d
	}
	return m
}()

const docsHead = `# Metrics of the StreamBus broker

Made from the table in the code by ` + "`make docs`" + `; do not edit.

The HTTP listener (` + "`http.listeners`" + `, by default 127.0.0.1:9644) serves them in Prometheus' text format: StreamBus's own names at
` + "`/metrics`" + `, with those of the Go runtime (` + "`go_*`" + `) and the process (` + "`process_*`" + `), and the names of Kafka's usual exporters
at ` + "`/metrics/kafka`" + `. Counters begin at 0 with each start of the broker. Metrics of topics, partitions and groups are there
once recovery is done.

**In a cluster** the brokers' numbers complete each other, so scrape all of them:

* What only one broker can say is there once: ` + "`kafka_topic_partition_*`" + ` from a partition's leader, offsets and lag of a group from its
  coordinator, what concerns the whole cluster from the controller, where others show 0. Sums over all brokers are right.
* Logs, their offsets and sizes are there for each copy. ` + "`streambus_topics`, `kafka_topic_partitions` and `kafka_brokers`" + ` are the same on each
  broker: take the maximum.
* Records and bytes produced and fetched are those of clients. What brokers copy from each other is in ` + "`*_replication*`" + `. Requests
  and their times include other brokers' fetches.
* For lag the coordinator asks the leaders of the partitions at each scrape of ` + "`/metrics/kafka`" + `, for a second at most. The lag that it does not
  learn is left out, and so is the sum for that topic.

`

// Docs writes the table for people, in Markdown.
func Docs(w io.Writer) error {
	var b strings.Builder
	b.WriteString(docsHead)
	section(&b, "/metrics", Own)
	section(&b, "/metrics/kafka", Kafka)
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
