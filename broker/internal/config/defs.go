package config

import (
	"math"
	"slices"
)

// Kind is the type of a value.
type Kind uint8

// The kinds of values.
const (
	String Kind = iota
	Int         // 32 bits
	Long        // 64 bits
	Bool
	List   // comma-separated
	Double // 64 bits, finite
	Short  // 16 bits
	Class  // the name of a Java class
)

func (k Kind) String() string {
	return [...]string{"string", "int", "long", "boolean", "list", "double", "short", "class"}[k]
}

// Importance is Kafka's rating of how likely an operator is to need a setting.
type Importance uint8

// The importances.
const (
	Medium Importance = iota
	High
	Low
)

func (i Importance) String() string { return [...]string{"medium", "high", "low"}[i] }

// Unset says how DescribeConfigs shows a setting that has only its default. Tools wait for Kafka's form after they delete an
// override.
type Unset uint8

// The forms.
const (
	ShowDefault Unset = iota
	ShowNull
	Omit
)

// Def defines a setting of the broker (Defs), of a topic (TopicDefs) or of a group (GroupDefs).
type Def struct {
	Name          string
	Kind          Kind
	Default       string             // unused if Broker is set
	TieredDefault string             // replaces Default if tiered storage is on
	Lo, Hi        int64              // inclusive limits of a number; both 0 means the type's range
	Check         func(Value) string // describes an invalid value, or returns ""; runs after the type and range checks
	Doc           string
	DefaultReason string // why the default differs from Kafka's, if it does
	Broker        string // the broker setting that supplies a topic's or group's default (Kafka's synonym)
	NoEffect      string // why the setting is accepted but has no effect; empty if it has one
	Importance    Importance
	WhileUnset    Unset
	Nullable      bool // may be unset
	PerBroker     bool // with Dynamic: cannot be set cluster-wide
	PerListener   bool // may be prefixed with listener.name.<name>.
	Dynamic       bool // can change without a restart; topic and group settings always can
	Sensitive     bool // masked when printed
	Own           bool // specific to StreamBus
	Tiered        bool // has an effect only with tiered storage
	ClusterOnly   bool // has an effect only in a cluster
}

const (
	kib = int64(1) << 10
	mib = kib << 10
	gib = mib << 10

	maxInt32 = int64(math.MaxInt32)
	maxInt64 = int64(math.MaxInt64)
)

// Defs are the broker's settings. Callers must not modify them.
var Defs = slices.Concat(own, unused)

// own are the settings that this package defines itself, as opposed to those from kafka.tsv.
var own = slices.Concat(brokerDefs, webDefs, clusterDefs, tlsDefs, logDefs, remoteDefs, coordinatorDefs, shareDefs, quotaDefs, saslDefs, accessDefs, absentDefs, unitDefs)

// brokerDefs are the general broker settings.
var brokerDefs = []Def{
	{Name: "advertised.listeners", Kind: List, Check: checkAdvertised, Importance: High,
		Doc: "The addresses that clients should connect to, if they differ from listeners, as in containers or behind NAT: NAME://host:port,… with the names from listeners. An empty host means the listener's own, or the machine's host name for a wildcard listener. A client receives the address of the listener that it connected to."},
	{Name: "auto.create.topics.enable", Kind: Bool, Default: "true", Importance: High,
		Doc: "Create a topic with default settings when a client requests the metadata of one that does not exist."},
	{Name: "bootstrap.topics", Kind: List, Check: checkBootstrapTopics, Own: true, Importance: Low,
		Doc: "Topics to create at each start if they do not exist, for containers: NAME[:PARTITIONS[:REPLICAS[:compact]]],… Existing topics are not changed. A failure is logged, and a member of a cluster keeps trying. In the container image, KAFKA_CREATE_TOPICS sets this too."},
	{Name: "commit.log.burst.ms", Kind: Long, Default: "-1", Lo: -1, Hi: 600000, Own: true,
		Doc: "For how long a burst gets the whole disk. While writes queue, the broker postpones the write-back of segments, because the commit log has the records. That also ends when the burst fills half of the commit log, or a tenth of the memory limit. -1: 5 seconds if the disk is as fast as a local SSD and disk.throughput.bytes.per.second is not set; otherwise never. On a slower disk, a load that outlasts the limit waits for seconds while the disk catches up. 0: never."},
	{Name: "commit.log.file.bytes", Kind: Long, Default: "268435456", Lo: 1 * mib, Hi: 16 * gib, Own: true,
		Doc: "The largest size of a file of the commit log, the write-ahead log that makes records durable with one write and one flush for all partitions. It also limits the size of a batch."},
	{Name: "commit.log.initial.file.bytes", Kind: Long, Default: "4194304", Lo: 64 * kib, Hi: 16 * gib, Own: true,
		Doc: "The size of the first commit log files. They grow fourfold, up to commit.log.file.bytes, whenever one fills within 10 seconds, and never shrink. A new file is zero-filled in the background; set both sizes to the same value to do that at the first startup instead."},
	{Name: "commit.log.files", Kind: Int, Default: "4", Lo: 2, Hi: 1024, Own: true,
		Doc: "The maximum number of commit log files. Unless you set it, the log gets further files during a burst: up to 16 of the largest size, 4 GiB, or an eighth of the free space, whichever is least."},
	{Name: "connections.max.idle.ms", Kind: Long, Default: "600000",
		Doc: "Close a connection that has been idle, with no pending request, for this long. A negative value disables the timeout."},
	{Name: "delete.topic.enable", Kind: Bool, Default: "true", Importance: High, Dynamic: true,
		Doc: "Whether clients may delete topics. A deletion fails, also for super users, if this is false on the broker that receives it or on the controller. Unlike in Kafka, it can be changed without a restart."},
	{Name: "disk.io", Kind: String, Default: "auto", Check: oneOf("auto", "uring", "sync", "buffered"), Own: true, Importance: Low,
		Doc: "The disk I/O backend (the same as --io). auto: io_uring if the kernel allows it, otherwise sync. uring: io_uring, or fail at startup. sync: system calls from several threads. All three use direct I/O if the file system allows it. buffered: system calls through the page cache only. The startup log line names the backend in use."},
	{Name: "disk.iops", Kind: Long, Default: "0", Lo: 0, Hi: 1 << 30, Own: true, Dynamic: true,
		Doc: "The write operations per second that the data directory's volume sustains, as provisioned or as preflight measures them. See disk.throughput.bytes.per.second. 0: one for each 40 KiB of the throughput, or fewer on a disk that seeks."},
	{Name: "disk.throughput.bytes.per.second", Kind: Long, Default: "0", Lo: 0, Hi: 1024 * gib, Own: true, Dynamic: true,
		Doc: "The write throughput that the data directory's volume sustains, as provisioned or as preflight measures it. Above 45 % of it, the volume cannot write every batch twice, so the busiest partitions bypass the commit log, and take turns within disk.iops. 0: the broker estimates the throughput when the volume is first congested, which takes a few seconds of high latency after each start. If the estimate is above 256 MiB/s and disk.iops is 0, a partition takes turns only if it receives twice write.once.min.bytes per second."},
	{Name: "large.batch.cache.bytes", Kind: Long, Default: "1073741824", Lo: 0, Hi: 1024 * gib, Own: true,
		Doc: "Memory for the newest large batches, which direct I/O keeps out of the page cache. The cache uses 128 MiB, and grows up to this size while a consumer or follower falls behind, so that it reads nothing from disk. An idle broker releases it. It is capped at a sixteenth of the memory limit. 0 sends all writes through the page cache."},
	{Name: "write.once.min.bytes", Kind: Long, Default: "262144", Lo: -1, Hi: 32 * mib, Own: true, Importance: Low,
		Doc: "A partition's portion of a group commit is written once, straight to its segment, if it has this many bytes. After such a portion a fifth of it is enough. While writes queue up, smaller portions are written once if that is cheaper, down to half of it, and while partitions take turns (disk.throughput.bytes.per.second), down to a thirty-second. While the commit log absorbs a burst, a portion of smaller batches needs four times as many bytes. Smaller portions, and portions of batches below 8 KiB, go to the commit log first. -1: everything goes to the commit log, in the format that older releases read."},
	{Name: "fetch.max.bytes", Kind: Int, Default: "57671680", Lo: 1024, Hi: maxInt32,
		Doc: "The maximum number of record bytes in one fetch response, whatever the client requests."},
	{Name: "http.listeners", Kind: List, Default: "http://127.0.0.1:9644", Check: checkHTTP, Own: true,
		Doc: "The address for health, readiness and metrics: http://host:port, or https://host:port with the certificate from tls.cert.file or ssl.keystore.location. Empty disables it. A non-loopback address needs https plus http.token.file or http.client.certificates.enable, or else --insecure. If the setting is at its default and the port is in use, the broker starts without the listener."},
	{Name: "http.client.certificates.enable", Kind: Bool, Default: "false", Own: true,
		Doc: "Accept a client certificate instead of the token on an https listener in http.listeners. The certificate must be signed by a CA in tls.ca.file or ssl.truststore.location. If ACLs are enforced, its principal needs the Describe permission on the cluster."},
	{Name: "http.hosts", Kind: List, Own: true, Importance: Low,
		Doc: "Host names that clients may use for web.listeners and for an https listener in http.listeners, in addition to those in the certificate. web.listeners also accepts the advertised hosts."},
	{Name: "http.pprof.enable", Kind: Bool, Default: "false", Own: true,
		Doc: "Serve Go profiles at /debug/pprof/ on http.listeners. That listener must be on loopback, because profiles expose the broker's memory."},
	{Name: "http.token.file", Nullable: true, Own: true,
		Doc: "A file whose first line is the bearer token required for metrics (Authorization: Bearer TOKEN; in Prometheus, authorization.credentials_file). Health probes need no token, but without one receive only the status. A changed token applies immediately."},
	{Name: "inter.broker.address.overrides", Kind: List, Check: checkOverrides, Own: true, Importance: Low,
		Doc: "Addresses to dial instead of other brokers' advertised ones, for NAT or a proxy between brokers: ADVERTISED=ACTUAL,…, each as host:port. The peer's certificate must still match the advertised host."},
	{Name: "listeners", Kind: List, Default: "PLAINTEXT://127.0.0.1:9092", Check: checkListeners, Importance: High,
		Doc:           "The addresses to listen on: NAME://host:port,… An empty host means all interfaces. With 127.0.0.1 or localhost, clients can also connect to ::1 if the machine has it. NAME is a security protocol, or a name defined in listener.security.protocol.map. A listener that other hosts can reach needs TLS and authentication, or --insecure.",
		DefaultReason: "Kafka listens on all interfaces without authentication by default."},
	{Name: "listener.security.protocol.map", Kind: String, Importance: Low,
		Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", Check: checkProtocolMap,
		Doc: "Maps listener names to security protocols: NAME:PROTOCOL,… A listener named after its protocol needs no entry."},
	{Name: "log.dirs", Kind: List, Check: checkLogDirs, Importance: High,
		Doc: "The data directory (the same as --data-dir). Only one directory is supported. Without it, a standalone " +
			"broker uses ./streambus-data, and a cluster member does not start."},
	{Name: "log.level", Kind: String, Nullable: true, Check: oneOf("debug", "info", "warn", "error"), Dynamic: true, Own: true,
		Doc: "The lowest level of the messages that the broker logs: debug, info, warn or error. It overrides --log-level."},
	{Name: "log.reserve.bytes", Kind: Long, Default: "67108864", Lo: 0, Hi: maxInt64, Own: true,
		Doc: "Free disk space that produce requests cannot use, so that a full disk can be emptied. Offset commits and other internal topics may use half of it; the rest is kept for compaction, metadata changes, retention and deletion. 0 keeps nothing."},
	{Name: "clock.confirmed.ms", Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, Dynamic: true, Own: true, Importance: Low,
		Doc: "A Unix time that has certainly been reached. Retention counts downtime and clock jumps up to it without a wait. `streambus cluster confirm-time` sets it."},
	{Name: "replication.factor.cap.enable", Kind: Bool, Default: "false", Own: true, Importance: Low,
		Doc: "Create a topic with fewer replicas than requested if there are not enough brokers, and log that, instead of refusing. It lets code written for production run against a development broker, and --dev enables it."},
	{Name: "max.connections", Kind: Int, Default: "10000", Lo: 1, Hi: maxInt32, Dynamic: true,
		Doc:           "The maximum number of open connections; the broker closes any further ones, or the idlest one of an address that has far more than the new connection's. The limit is lowered, with a log message, if the open-file limit or the memory limit (96 KiB per connection) allows fewer.",
		DefaultReason: "Kafka has no limit, so a connection flood can exhaust the file descriptors that the logs need."},
	{Name: "max.connection.creation.rate", Kind: Int, Default: "2147483647", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "The maximum number of connections accepted per second, over all addresses. Further connections wait for up to two seconds, and the broker closes those that would wait longer."},
	{Name: "max.connections.per.ip.overrides", Kind: List, Check: checkPerIP, Dynamic: true,
		Doc: "Overrides max.connections.per.ip for individual addresses: 10.0.0.1:200,10.0.0.2:50."},
	{Name: "max.connections.per.ip", Kind: Int, Default: "2147483647", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "The maximum number of open connections from one IP address."},
	{Name: "max.incremental.fetch.session.cache.slots", Kind: Int, Default: "1000", Lo: 0, Hi: 100000,
		Doc: "The maximum number of incremental fetch sessions (KIP-227). Consumers without a session send full fetch requests. 0 disables sessions."},
	{Name: "max.request.partition.size.limit", Kind: Int, Default: "2000", Lo: 1, Hi: 100000,
		Doc: "The maximum number of partitions in one DescribeTopicPartitions response. Clients page through the rest."},
	{Name: "node.id", Kind: Int, Default: "1", Lo: 0, Hi: maxInt32, Importance: High,
		Doc: "This broker's ID in the cluster."},
	{Name: "num.partitions", Kind: Int, Default: "1", Lo: 1, Hi: 10000,
		Doc: "The default number of partitions of a new topic."},
	{Name: "queued.max.requests.per.connection", Kind: Int, Default: "64", Lo: 1, Hi: 10000, Own: true, Importance: Low,
		Doc: "The maximum number of in-flight requests per connection. At the limit, the broker stops reading from that connection. (Kafka's queued.max.requests applies to the whole broker.)"},
	{Name: "queued.max.request.bytes", Kind: Long, Default: "536870912", Lo: -1, Hi: maxInt64,
		Doc:           "The maximum total size of in-flight requests, capped at half of the memory limit (of the container, the machine or GOMEMLIMIT). At the limit, the broker stops reading requests. -1, which is unlimited in Kafka, selects the default.",
		DefaultReason: "Kafka has no limit by default, and can run out of memory."},
	{Name: "socket.send.buffer.bytes", Kind: Int, Default: "-1", Importance: High, Lo: -1, Hi: maxInt32,
		Doc:           "The send buffer (SO_SNDBUF) of accepted connections, up to net.core.wmem_max. With -1, the kernel sizes it.",
		DefaultReason: "Kafka's fixed buffer limits a connection with a round-trip time of 100 ms to 1 or 2 MB/s."},
	{Name: "socket.receive.buffer.bytes", Kind: Int, Default: "-1", Importance: High, Lo: -1, Hi: maxInt32,
		Doc:           "The receive buffer (SO_RCVBUF) of accepted connections, up to net.core.rmem_max. With -1, the kernel sizes it. If it is not set and a cgroup limits the broker's memory, client connections get 204800. A fixed size bounds the memory that unread requests take while the disk stalls, to about twice that size for each connection.",
		DefaultReason: "Kafka's fixed buffer limits a connection with a round-trip time of 100 ms to 1 or 2 MB/s."},
	{Name: "socket.request.max.bytes", Kind: Int, Default: "104857600", Importance: High, Lo: 4 * kib, Hi: maxInt32,
		Doc: "The maximum size of a request. The broker closes a connection that announces a larger one, whose request has more than 1,000,000 elements (topics, partitions and so on), or whose response would need more than an eighth of the memory limit. In a cluster, requests that change topics, settings, users or ACLs are forwarded to the controller and limited to 16 MiB, or to a 32nd of queued.max.request.bytes if that is set."},
}
