package config

import "math"

// clusterDefs are the keys about other brokers. A broker that is alone takes them, and says that they do nothing.
var clusterDefs = []Def{
	{Name: "auto.leader.rebalance.enable", Kind: Bool, Default: "true", Importance: High, Others: true,
		Doc: "Whether partitions go back by themselves to the broker that should lead them: the first of their replicas, once it is in sync with all that it has."},
	{Name: "broker.rack", Kind: String, Nullable: true, Others: true,
		Doc: "Where this broker stands: a rack, a zone, a room. The replicas of a partition are spread over as many as there are, and consumers may read from the nearest."},
	{Name: "broker.session.timeout.ms", Kind: Int, Default: "3000", Lo: 100, Hi: maxInt32, Others: true,
		Doc: "How long a broker may be silent before the controller fences it and elects new leaders. A shorter outage or pause changes nothing. A process that exits is fenced at once.",
		Why: "Kafka's 9000 means nine seconds without a leader when a machine is cut off. A flush on a busy disk can take over a second, and fencing a healthy broker costs a failover."},
	{Name: "controlled.shutdown.enable", Kind: Bool, Default: "true", Others: true,
		Doc: "Whether a broker that stops has others lead its partitions first."},
	{Name: "controller.listener.names", Kind: List, Importance: High, Others: true, Nullable: true,
		Doc: "The listener by which brokers reach each other, in files of Kafka's. Otherwise inter.broker.listener.name says it."},
	{Name: "controller.quorum.bootstrap.servers", Kind: List, Importance: High, Others: true,
		Doc: "Brokers of the cluster, as HOST:PORT of the listener that is for brokers. One that begins with an empty disk asks them for their cluster, and joins it. If all of them begin so, each must name them all, and the one with the lowest node.id founds the cluster."},
	{Name: "controller.quorum.election.timeout.ms", Kind: Int, Default: "1000", Lo: 50, Hi: maxInt32, Importance: High, Others: true,
		Doc: "Brokers elect another controller when it was silent for so long, to twice as long. If its process has ended they do so at once."},
	{Name: "controller.quorum.voters", Kind: List, Importance: High, Others: true,
		Doc: "The same as controller.quorum.bootstrap.servers, as ID@HOST:PORT. The cluster chooses its three voters itself, across racks."},
	{Name: "default.replication.factor", Kind: Int, Default: "1", Lo: -1, Hi: math.MaxInt16, Dynamic: true,
		Doc: "Replicas of a topic that is created without saying how many. A broker that is alone can only have one."},
	{Name: "follower.replication.throttled.rate", Kind: Long, Default: "9223372036854775807", Lo: 0, Hi: maxInt64, Dynamic: true, Others: true,
		Doc: "The bytes a second that a broker copies of the partitions that a topic's follower.replication.throttled.replicas names, while they are not in sync."},
	{Name: "inter.broker.allowed.hosts", Kind: List, Check: checkAllowedHosts, Dynamic: true, Others: true, Own: true,
		Doc: "More hosts whose certificates the inter-broker listener admits: host names, IP addresses, or *.domain for every host directly in a domain. Bootstrap servers, registered brokers, super users and certificates with this broker's subject need no entry. Set it for all brokers before you add a broker that has its own certificate."},
	{Name: "inter.broker.listener.name", Kind: String, Nullable: true, Others: true,
		Doc: "The listener by which brokers reach each other, one of listeners. It is for nobody else."},
	{Name: "inter.broker.tls.optional", Kind: Bool, Default: "false", Others: true,
		Doc: "Whether brokers may also reach each other without TLS, at a listener that speaks SSL. It is for the time in which the brokers of a cluster change over to TLS, one by one."},
	{Name: "leader.imbalance.check.interval.seconds", Kind: Long, Default: "10", Lo: 1, Hi: 1 << 31, Importance: High, Others: true,
		Doc: "How often auto.leader.rebalance.enable looks.",
		Why: "Kafka's 300 leave all the work to the others for five minutes after a restart. Partitions change hands without an error here, so there is no need to wait."},
	{Name: "offsets.topic.replication.factor", Kind: Short, Default: "3", Lo: 1, Hi: math.MaxInt16, Importance: High, Others: true,
		Doc: "Replicas of __consumer_offsets. With fewer brokers there are as many, and more come with the brokers."},
	{Name: "replica.fetch.backoff.ms", Kind: Int, Default: "200", Lo: 0, Hi: maxInt32, Others: true,
		Doc: "How long a partition rests that could not be copied.",
		Why: "Kafka's 1000 keep a partition for a second from a leader that is there after 100 ms."},
	{Name: "replica.fetch.max.bytes", Kind: Int, Default: "1048576", Lo: 0, Hi: maxInt32, Others: true,
		Doc: "The most bytes of a partition in one fetch response to a follower; a larger batch is sent all the same. The leader keeps up to four times as many bytes in flight."},
	{Name: "replica.fetch.response.max.bytes", Kind: Int, Default: "10485760", Lo: 0, Hi: maxInt32, Others: true,
		Doc: "The most bytes that are copied at once, of all partitions of a leader. A larger batch is copied all the same."},
	{Name: "replica.fetch.wait.max.ms", Kind: Int, Default: "500", Lo: 1, Hi: maxInt32, Importance: High, Others: true,
		Doc: "How long a leader waits for something to copy before it answers that there is nothing."},
	{Name: "replica.high.watermark.checkpoint.interval.ms", Kind: Long, Default: "5000", Lo: math.MinInt64, Hi: maxInt64, Importance: High, Others: true,
		Doc: "How often changed high watermarks are written to disk, but at most every 100 ms. After a crash, a partition below min ISR is readable up to its last checkpoint."},
	{Name: "replica.lag.time.max.ms", Kind: Long, Default: "10000", Lo: 100, Hi: maxInt64, Importance: High, Others: true,
		Doc: "A replica that has not had everything for so long is not in sync any more, and acks=all does not wait for it. One whose disk is full leaves at once if `min.insync.replicas` can do without it.",
		Why: "Kafka's 30000 make producers wait for half a minute for a broker whose disk hangs."},
	{Name: "replica.selector.class", Kind: String, Nullable: true, Others: true, Check: oneOfSelectors,
		Doc: "Set to " + rackSelector + ", consumers that say where they are (client.rack) read from a replica in their own rack (broker.rack) if it is in sync. Otherwise all read from the leader."},
	{Name: "transaction.state.log.min.isr", Kind: Int, Default: "2", Lo: 1, Hi: maxInt32, Importance: High, Others: true,
		Doc: "min.insync.replicas of __transaction_state, unless that topic sets its own."},
	{Name: "transaction.state.log.replication.factor", Kind: Short, Default: "3", Lo: 1, Hi: math.MaxInt16, Importance: High, Others: true,
		Doc: "Replicas of __transaction_state, as offsets.topic.replication.factor."},
	{Name: "unclean.leader.election.enable", Kind: Bool, Default: "false", Dynamic: true, Importance: High, Others: true,
		Doc: "Whether a replica that lacks records may lead when none of those that have all is there: what it lacks is lost then. Default for topics."},
}

// rackSelector is the one way to choose a replica that there is, by Kafka's name for it.
const rackSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

func oneOfSelectors(v Value) string {
	if v.Raw == "" || v.Raw == rackSelector || v.Raw == "org.apache.kafka.common.replica.LeaderSelector" {
		return ""
	}
	return "it must be " + rackSelector + ", or not be set"
}

// NearestReplicas says whether consumers read from the replica that is nearest to them.
func (c *Config) NearestReplicas() bool { return c.Value("replica.selector.class").Raw == rackSelector }
