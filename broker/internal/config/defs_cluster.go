package config

import "math"

// clusterDefs are the replication and quorum settings. A standalone broker accepts them, and reports that they have no
// effect.
var clusterDefs = []Def{
	{Name: "auto.leader.rebalance.enable", Kind: Bool, Default: "true", Importance: High, ClusterOnly: true,
		Doc: "Move leadership back to a partition's preferred leader, its first replica, automatically once that broker is in sync with all its partitions."},
	{Name: "autopilot.delay.ms", Kind: Long, Default: "900000", Lo: 1000, Hi: maxInt64, Dynamic: true, ClusterOnly: true, Own: true,
		Doc: "How long a replica must be out of sync, or the cluster unbalanced, before the autopilot moves replicas. A disk that is over 85 % full waits a tenth of this time. Keep it above the time that a restart takes."},
	{Name: "autopilot.mode", Kind: String, Default: "all", Check: oneOf("all", "heal", "off"), Dynamic: true, ClusterOnly: true, Own: true, Importance: High,
		Doc: "What the controller does by itself. heal: it demotes a slow broker, and replaces the replicas that stay out of sync. all: it also moves replicas off full disks, to new brokers and across racks. off: it only reports what it would do, as it does while the feature autopilot.version is 0. Set it for all brokers, since the controller's value applies."},
	{Name: "autopilot.rate", Kind: Long, Default: "50000000", Lo: 1024, Hi: maxInt64, Dynamic: true, ClusterOnly: true, Own: true,
		Doc: "The maximum rate, in bytes per second, at which a broker copies the replicas that reassignments give it, unless follower.replication.throttled.replicas lists them. Records that arrive during the copy are exempt. It applies once the feature autopilot.version is 1, whatever autopilot.mode is."},
	{Name: "broker.demotion", Kind: String, Default: "none", Check: checkDemotion, Dynamic: true, PerBroker: true, ClusterOnly: true, Own: true,
		Doc: "Whether the broker is demoted: none, manual (set by `streambus cluster demote`), or automatic (set by the controller while the disk is slow). A demoted broker keeps replicating, but leads, joins an ISR and gets new replicas only where no other broker can. It can only be set dynamically."},
	{Name: "broker.rack", Kind: String, Nullable: true, ClusterOnly: true,
		Doc: "The broker's failure domain, such as a rack or an availability zone. A partition's replicas are spread over as many racks as possible, and consumers can fetch from a replica in their own."},
	{Name: "broker.session.timeout.ms", Kind: Int, Default: "3000", Lo: 100, Hi: maxInt32, ClusterOnly: true,
		Doc:           "How long a broker may be silent before the controller fences it and elects new leaders. A shorter outage or pause changes nothing. A process that exits is fenced at once.",
		DefaultReason: "Kafka's 9000 means nine seconds without a leader when a machine is cut off. A flush on a busy disk can take over a second, and fencing a healthy broker costs a failover."},
	{Name: "controlled.shutdown.enable", Kind: Bool, Default: "true", ClusterOnly: true,
		Doc: "Transfer leadership to other brokers before shutting down."},
	{Name: "controller.listener.names", Kind: List, Importance: High, ClusterOnly: true, Nullable: true,
		Doc: "The inter-broker listener, in configurations written for Kafka. Otherwise use inter.broker.listener.name."},
	{Name: "controller.quorum.bootstrap.servers", Kind: List, Importance: High, ClusterOnly: true,
		Doc: "The bootstrap brokers of the cluster, as HOST:PORT of their inter-broker listeners. A broker with an empty data directory contacts them to join. For a new cluster, every broker must list all of them; the one with the lowest node.id bootstraps it. A broker that lists no other listens for 3 s, and bootstraps a cluster alone only if no existing one has a member at its address."},
	{Name: "controller.quorum.election.timeout.ms", Kind: Int, Default: "1000", Lo: 50, Hi: maxInt32, Importance: High, ClusterOnly: true,
		Doc: "The voters elect a new controller after hearing nothing from the active one for between this time and twice as long. If its process has exited, they do so immediately."},
	{Name: "controller.quorum.voters", Kind: List, Importance: High, ClusterOnly: true,
		Doc: "The same as controller.quorum.bootstrap.servers, as ID@HOST:PORT. The cluster chooses its three voters itself, across racks."},
	{Name: "cordoned.log.dirs", Kind: List, Dynamic: true, PerBroker: true, ClusterOnly: true,
		Doc: "Set it to * or to the data directory to cordon the broker: it keeps its replicas, but gets no new ones, and gives up its quorum vote if another broker can take it. `streambus cluster drain` sets it."},
	{Name: "default.replication.factor", Kind: Int, Default: "-1", Lo: -1, Hi: math.MaxInt16, Dynamic: true,
		DefaultReason: "With Kafka's 1, a cluster loses records when one disk fails.",
		Doc:           "The default replication factor of a new topic. -1 means 3, or the number of brokers without a cordon if there are fewer. On a standalone broker it must be 1 or -1."},
	{Name: "follower.replication.throttled.rate", WhileUnset: Omit, Kind: Long, Default: "9223372036854775807", Lo: 0, Hi: maxInt64,
		Dynamic: true, ClusterOnly: true,
		Doc: "The maximum rate, in bytes per second, at which a broker fetches the out-of-sync replicas listed in follower.replication.throttled.replicas."},
	{Name: "inter.broker.allowed.hosts", Kind: List, Check: checkAllowedHosts, Dynamic: true, ClusterOnly: true, Own: true,
		Doc: "More hosts whose certificates the inter-broker listener admits: host names, IP addresses, or *.domain for every host directly in a domain. Bootstrap servers, registered brokers, super users and certificates with this broker's subject need no entry. Set it for all brokers before you add a broker that has its own certificate."},
	{Name: "inter.broker.ca.grace.ms", Kind: Long, Default: "86400000", Lo: 0, Hi: 90 * 86400000, Dynamic: true, ClusterOnly: true, Own: true,
		Doc: "How long a broker whose certificate and CA were replaced together still trusts the old CA between brokers, and presents its old certificate to brokers that need it. It keeps the old key in the data directory for that time. 0 ends the trust at once, closes the connections that rely on it, and deletes that key."},
	{Name: "inter.broker.listener.name", Kind: String, Nullable: true, ClusterOnly: true,
		Doc: "The name of the inter-broker listener, one of listeners. Clients cannot use it."},
	{Name: "inter.broker.tls.optional", Kind: Bool, Default: "false", ClusterOnly: true,
		Doc: "Also allow plaintext connections on an inter-broker listener that uses SSL. Set it only while a rolling restart switches a cluster to TLS."},
	{Name: "leader.imbalance.check.interval.seconds", Kind: Long, Default: "10", Lo: 1, Hi: 1 << 31, Importance: High, ClusterOnly: true,
		Doc:           "How often the controller checks for partitions to move back to their preferred leaders (auto.leader.rebalance.enable).",
		DefaultReason: "Kafka's 300 leaves the load on the other brokers for five minutes after a restart. A leadership transfer is brief. Producers and consumers retry its NOT_LEADER_OR_FOLLOWER, but a call without retries, such as librdkafka's watermark query, can fail."},
	{Name: "offsets.topic.replication.factor", Kind: Short, Default: "3", Lo: 1, Hi: math.MaxInt16, Importance: High, ClusterOnly: true,
		Doc: "The replication factor of __consumer_offsets. With fewer brokers it is lower, and grows as brokers join."},
	{Name: "replica.fetch.backoff.ms", Kind: Int, Default: "200", Lo: 0, Hi: maxInt32, ClusterOnly: true,
		Doc:           "How long a follower waits before it fetches a partition again after an error.",
		DefaultReason: "With Kafka's 1000, a follower waits a second for a new leader that is ready after 100 ms."},
	{Name: "replica.socket.receive.buffer.bytes", Kind: Int, Default: "-1", Importance: High, Lo: -1, Hi: maxInt32, ClusterOnly: true,
		Doc:           "The receive buffer (SO_RCVBUF) of a follower's connections to its leaders, up to net.core.rmem_max. With -1, the kernel sizes it.",
		DefaultReason: "Kafka's fixed buffer limits a connection with a round-trip time of 100 ms to 1 or 2 MB/s."},
	{Name: "replica.fetch.max.bytes", Kind: Int, Default: "1048576", Lo: 0, Hi: maxInt32, ClusterOnly: true,
		Doc: "The maximum number of bytes per partition in a fetch response to a follower. A larger batch is still sent. The leader keeps up to four times as many bytes in flight."},
	{Name: "replica.fetch.response.max.bytes", Kind: Int, Default: "10485760", Lo: 0, Hi: maxInt32, ClusterOnly: true,
		Doc: "The maximum size of a whole fetch response to a follower. A larger batch is still sent."},
	{Name: "replica.fetch.wait.max.ms", Kind: Int, Default: "500", Lo: 1, Hi: maxInt32, Importance: High, ClusterOnly: true,
		Doc: "How long a leader holds a follower's fetch request while it has no new records."},
	{Name: "replica.high.watermark.checkpoint.interval.ms", Kind: Long, Default: "5000", Lo: math.MinInt64, Hi: maxInt64,
		Importance: High, ClusterOnly: true,
		Doc: "How often changed high watermarks are written to disk, but at most every 100 ms. After a crash, a partition below min ISR is readable up to its last checkpoint."},
	{Name: "replica.lag.time.max.ms", Kind: Long, Default: "10000", Lo: 100, Hi: maxInt64, Importance: High, ClusterOnly: true,
		Doc:           "The leader removes a follower from the ISR when it has not been caught up for this long; acks=all then no longer waits for it. A follower whose disk is full leaves immediately, if `min.insync.replicas` allows that.",
		DefaultReason: "With Kafka's 30000, one follower that stops fetching blocks producers for half a minute."},
	{Name: "replica.selector.class", Kind: String, Nullable: true, ClusterOnly: true, Check: oneOfSelectors,
		Doc: "If set to " + rackSelector +
			", a consumer that sets client.rack fetches from an in-sync replica in that rack (broker.rack). Otherwise all consumers fetch from the leader."},
	{Name: "replica.verification.interval.ms", Kind: Long, Default: "86400000", Lo: 0, Hi: maxInt64, ClusterOnly: true, Own: true,
		Doc: "How often a leader compares the contents of a partition's in-sync replicas in the background. It also does so five minutes after the leader or the ISR has changed. 0 turns both off, but not the verification of a reassignment."},
	{Name: "transaction.state.log.min.isr", Kind: Int, Default: "2", Lo: 1, Hi: maxInt32, Importance: High, ClusterOnly: true,
		Doc: "min.insync.replicas of __transaction_state, unless that topic sets its own."},
	{Name: "transaction.state.log.replication.factor", Kind: Short, Default: "3", Lo: 1, Hi: math.MaxInt16,
		Importance: High, ClusterOnly: true,
		Doc: "The replication factor of __transaction_state. It behaves like offsets.topic.replication.factor."},
	{Name: "unclean.leader.election.enable", Kind: Bool, Default: "false", Dynamic: true, Importance: High, ClusterOnly: true,
		Doc: "Allow an out-of-sync replica to become leader when no in-sync replica is available. Records that it lacks are lost. Default for topics."},
}

// rackSelector is Kafka's class name for rack-aware replica selection, the only alternative to the leader.
const rackSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

func oneOfSelectors(v Value) string {
	if v.Raw == "" || v.Raw == rackSelector || v.Raw == "org.apache.kafka.common.replica.LeaderSelector" {
		return ""
	}
	return "it must be " + rackSelector + ", or unset"
}

// checkDemotion refuses a static demotion, because the controller and the leaders see only the metadata.
func checkDemotion(v Value) string {
	if v.Raw != "none" && v.Source != dynamicBroker && v.Source != dynamicCluster {
		return "it can only be set dynamically; run `streambus cluster demote ID`"
	}
	return oneOf("none", "manual", "automatic")(v)
}

// NearestReplicas reports whether consumers may fetch from a follower in their rack.
func (c *Config) NearestReplicas() bool { return c.Value("replica.selector.class").Raw == rackSelector }
