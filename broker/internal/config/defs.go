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

// Importance is Kafka's word for how likely one is to need a key.
type Importance uint8

// The importances.
const (
	Medium Importance = iota
	High
	Low
)

func (i Importance) String() string { return [...]string{"medium", "high", "low"}[i] }

// Def describes one key of the broker (Defs), of a topic (TopicDefs) or of a group (GroupDefs).
type Def struct {
	Name        string
	Kind        Kind
	Default     string             // of a topic's or group's key with a Broker key: unused, the broker's value is the default
	Lo, Hi      int64              // limits of numbers, both inclusive; both 0: none
	Check       func(Value) string // "" or what is right; runs after kind and limits
	Doc         string
	Why         string // why the default is not Kafka's; empty where it is
	Broker      string // the broker key that a topic or group follows which does not set this one (Kafka calls them synonyms)
	NoEffect    string // why the key does nothing here, though it is taken, kept and shown; "" where it does something
	Importance  Importance
	Nullable    bool // no value is one, too
	PerBroker   bool // where Dynamic: only for one broker, not for all
	PerListener bool // may be given for one listener: listener.name.<name>.<key>
	Dynamic     bool // may change without a restart; keys of topics and groups always may
	Sensitive   bool // masked when printed
	Own         bool // StreamBus's own key, unknown to Kafka
	Others      bool // means something only where there are other brokers
}

const (
	kib = int64(1) << 10
	mib = kib << 10
	gib = mib << 10

	maxInt32 = int64(math.MaxInt32)
	maxInt64 = int64(math.MaxInt64)
)

// Defs is the broker's table. Callers must not change it.
var Defs = slices.Concat(own, unused)

// own are the keys of which this program has something to say.
var own = slices.Concat(brokerDefs, clusterDefs, tlsDefs, logDefs, coordinatorDefs, quotaDefs, loginDefs, accessDefs, absentDefs, unitDefs)

// brokerDefs are the keys of the broker as a whole.
var brokerDefs = []Def{
	{Name: "advertised.listeners", Kind: List, Check: checkAdvertised, Importance: High,
		Doc: "The addresses that clients are told to connect to, if they differ from listeners (containers, NAT): NAME://host:port,… with the names of listeners. An empty host is the listener's own, or this machine's host name if it listens on all addresses. A client is told the address of the listener that it came by."},
	{Name: "auto.create.topics.enable", Kind: Bool, Default: "true", Importance: High,
		Doc: "Create a topic with default settings when a client asks for the metadata of one that does not exist."},
	{Name: "commit.log.file.bytes", Kind: Long, Default: "268435456", Lo: 1 * mib, Hi: 16 * gib, Own: true,
		Doc: "Size of one commit-log file. The commit log is what makes an acknowledged record durable: one write and one flush for all partitions. Its files are written with zeros once, at first start, and recycled."},
	{Name: "commit.log.files", Kind: Int, Default: "4", Lo: 2, Hi: 1024, Own: true,
		Doc: "How many commit-log files there may be, which are used in turn. More of them take a longer burst before the segments must follow; they cost disk space, and time at a start after a crash."},
	{Name: "connections.max.idle.ms", Kind: Long, Default: "600000",
		Doc: "Close a connection on which nothing was asked, and nothing is being waited for, for so long; below 0: never."},
	{Name: "disk.io", Kind: String, Default: "auto", Check: checkIO, Own: true, Importance: Low,
		Doc: "How disk I/O is done (the same as --io). auto: io_uring, with direct I/O, where the kernel and the file system allow it, else buffered system calls; uring: io_uring or refuse to start; sync: buffered system calls. The start-up line says which is in use."},
	{Name: "large.batch.cache.bytes", Kind: Long, Default: "1073741824", Lo: 0, Hi: 1024 * gib, Own: true,
		Doc: "Memory for the newest large batches, which direct I/O keeps out of the page cache. Consumers and followers that lag by less than this, over all partitions, read nothing from the disk. It is taken as it is needed, kept from then on, and capped at a sixteenth of the memory limit. 0: all writes go through the page cache."},
	{Name: "write.once.min.bytes", Kind: Long, Default: "262144", Lo: -1, Hi: 32 * mib, Own: true, Importance: Low,
		Doc: "A partition's share of a group commit is written once, straight to its segment, if it has this many bytes. After such a share a fifth of it is enough. Smaller shares, and shares of batches below 8 KiB, go to the commit log first. -1: everything goes to the commit log, in the format that older releases read."},
	{Name: "fetch.max.bytes", Kind: Int, Default: "57671680", Lo: 1024, Hi: maxInt32,
		Doc: "The most record bytes that one fetch is answered with, whatever the client asks for."},
	{Name: "http.listeners", Kind: List, Default: "http://127.0.0.1:9644", Check: checkHTTP, Own: true,
		Doc: "Where to serve health, readiness and metrics: http://host:port, or https://host:port with the certificate of tls.cert.file or ssl.keystore.location; empty: nowhere. Other addresses than loopback need https, and http.token.file or http.client.certificates.enable, or --insecure. When nobody has set it and the port is taken, the broker starts without."},
	{Name: "http.client.certificates.enable", Kind: Bool, Default: "false", Own: true,
		Doc: "Whether a client's certificate does in place of the token at http.listeners with https. It must be signed by one of tls.ca.file or ssl.truststore.location, and access rules must let its owner describe the cluster, if they count."},
	{Name: "http.hosts", Kind: List, Own: true, Importance: Low,
		Doc: "Names by which others may ask at http.listeners with https, beside those that the certificate has."},
	{Name: "http.pprof.enable", Kind: Bool, Default: "false", Own: true,
		Doc: "Serve Go's profiles at /debug/pprof/ of http.listeners, which must be loopback: profiles show what the program holds in memory."},
	{Name: "http.token.file", Nullable: true, Own: true,
		Doc: "A file whose first line is the token that metrics ask for (Authorization: Bearer TOKEN; Prometheus sends it by authorization.credentials_file). Probes need none, and are told only whether the broker is well. A new token counts at once."},
	{Name: "inter.broker.address.overrides", Kind: List, Check: checkOverrides, Own: true, Importance: Low,
		Doc: "Where this broker connects to reach another one, whatever that says of itself: host:port=host:port,…, the address that it tells others first (NAT, a proxy between brokers). Its certificate must still be that of the first."},
	{Name: "listeners", Kind: List, Default: "PLAINTEXT://127.0.0.1:9092", Check: checkListeners, Importance: High,
		Doc: "Where to listen: NAME://host:port,… An empty host is all addresses. A name is a protocol, or one that listener.security.protocol.map explains. A listener that other machines can reach needs TLS and a login, or --insecure.",
		Why: "Kafka listens on all addresses, without authentication, unless told otherwise."},
	{Name: "listener.security.protocol.map", Kind: String, Importance: Low, Default: "SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT", Check: checkProtocolMap,
		Doc: "What the names in listeners stand for: NAME:PROTOCOL,… A protocol's own name needs no entry."},
	{Name: "log.dirs", Kind: List, Check: checkLogDirs, Importance: High,
		Doc: "The data directory (the same as --data-dir). One directory only."},
	{Name: "log.reserve.bytes", Kind: Long, Default: "67108864", Lo: 0, Hi: maxInt64, Own: true,
		Doc: "Free disk space that producing leaves alone, so that committed offsets and topic deletion still work on a full disk."},
	{Name: "max.connections", Kind: Int, Default: "10000", Lo: 1, Hi: maxInt32, Dynamic: true,
		Doc: "The highest number of open connections. The broker closes further ones. If the limit of open files leaves fewer beside the log files, or the memory limit allows fewer (one per 96 KiB), that number counts, and the log says so.",
		Why: "Kafka has no limit, so a flood takes all of the process's file descriptors and with them its log files."},
	{Name: "max.connection.creation.rate", Kind: Int, Default: "2147483647", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "The most connections that are accepted in a second, over all addresses; the others wait to be accepted."},
	{Name: "max.connections.per.ip.overrides", Kind: List, Check: checkPerIP, Dynamic: true,
		Doc: "max.connections.per.ip for single addresses: 10.0.0.1:200,10.0.0.2:50."},
	{Name: "max.connections.per.ip", Kind: Int, Default: "2147483647", Lo: 0, Hi: maxInt32, Dynamic: true,
		Doc: "The most connections open at once from one address."},
	{Name: "max.incremental.fetch.session.cache.slots", Kind: Int, Default: "1000", Lo: 0, Hi: 100000,
		Doc: "So many consumers have a fetch session at a time, by which they and the broker tell each other only what has changed; the others ask for everything each time. 0: nobody."},
	{Name: "max.request.partition.size.limit", Kind: Int, Default: "2000", Lo: 1, Hi: 100000,
		Doc: "The most partitions that one DescribeTopicPartitions response describes, whatever the client asks for; it asks again for the rest."},
	{Name: "node.id", Kind: Int, Default: "1", Lo: 0, Hi: maxInt32, Importance: High,
		Doc: "This broker's id in the cluster."},
	{Name: "num.partitions", Kind: Int, Default: "1", Lo: 1, Hi: 10000,
		Doc: "Partitions of a topic that is created without saying how many."},
	{Name: "queued.max.requests.per.connection", Kind: Int, Default: "64", Lo: 1, Hi: 10000, Own: true, Importance: Low,
		Doc: "Requests of one connection that may be in work at once; beyond it the connection is not read. (Kafka's queued.max.requests counts for the whole broker.)"},
	{Name: "queued.max.request.bytes", Kind: Long, Default: "536870912", Lo: -1, Hi: maxInt64,
		Doc: "Bytes of requests that all connections together may have in work, or half of the memory if that is less (the container's, the machine's, GOMEMLIMIT); beyond it they are not read. -1, Kafka's word for no limit, is as the default.",
		Why: "Kafka has no limit unless told so, and dies of memory instead."},
	{Name: "socket.request.max.bytes", Kind: Int, Default: "104857600", Importance: High, Lo: 4 * kib, Hi: maxInt32,
		Doc: "The largest request taken. A connection that announces a larger one is closed, and so is one whose request names more than 1,000,000 topics, partitions and the like, or needs more than an eighth of the memory limit for its response. In a cluster, one that changes topics, settings, users or rules may have 16 MiB, or a 32nd of queued.max.request.bytes if that is set: the controller answers it."},
}
