package metrics

import (
	"unicode/utf8"

	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// kafka fills /metrics/kafka.
func (g *Gatherer) kafka(e *emitter) {
	e.num("kafka_server_kafkaserver_brokerstate", map[State]float64{Starting: 1, Recovering: 2, Ready: 3, Draining: 6,
		Failed: 6}[g.state()])
	r := g.sources.Load()
	if r == nil {
		return
	}
	e.kafkaRequests(r.Requests)
	e.num("kafka_server_socketservermetrics_connection_count", float64(r.Listen.Conns()), "PLAINTEXT")
	e.millis("kafka_log_logflushstats_logflushrateandtimems", r.Engine.Stats().Logged.Flush)
	e.kafkaTopics(r)
	e.kafkaGroups(r)
	e.kafkaTier(r.Tier)
}

func (e *emitter) kafkaRequests(r *Requests) {
	followers := r.Followers.Time.Snapshot()
	for k, c := range r.all {
		name := k.String()
		for v := range c.versions {
			if n := c.versions[v].Load(); n > 0 {
				e.num("kafka_network_requestmetrics_requests_total", float64(n), name, itoa(v))
			}
		}
		for i := range c.codes {
			if n := c.codes[i].Load(); n > 0 {
				e.num("kafka_network_requestmetrics_errors_total", float64(n), name, wire.ErrorCode(i+minCode).String())
			}
		}
		if s := c.time.Snapshot(); s.Count > 0 {
			e.millis("kafka_network_requestmetrics_totaltimems", s, name)
			if rest := s.Minus(&followers); k == wire.KeyFetch && rest.Count > 0 { // quantiles only: Fetch has the count
				e.quantiles("kafka_network_requestmetrics_totaltimems", rest, "FetchConsumer")
			}
		}
	}
	if followers.Count > 0 {
		e.quantiles("kafka_network_requestmetrics_totaltimems", followers, "FetchFollower")
	}
	for prefix, k := range map[string]wire.Key{"produce": wire.KeyProduce, "fetch": wire.KeyFetch} {
		c := r.Of(k)
		e.num("kafka_server_brokertopicmetrics_total"+prefix+"requests_total", float64(c.Total))
		e.num("kafka_server_brokertopicmetrics_failed"+prefix+"requests_total", float64(c.Errors))
	}
}

func (e *emitter) kafkaTopics(r *Sources) {
	all, local := readTopics(r, r.Topics.All())
	e.many(func(e *emitter) {
		for _, t := range all {
			e.num("kafka_server_brokertopicmetrics_messagesin_total", float64(t.traffic.Records), t.Name)
			e.num("kafka_server_brokertopicmetrics_bytesin_total", float64(t.traffic.BytesIn), t.Name)
			e.num("kafka_server_brokertopicmetrics_bytesout_total", float64(t.traffic.BytesOut), t.Name)
			e.num("kafka_topic_partitions", float64(t.Partitions), t.Name)
			for _, p := range t.replicas {
				e.kafkaPartition(p, t.Topic, r.NodeID)
			}
		}
	})
	e.kafkaReplicas(r, local)
	e.kafkaCluster(r, r.cluster(local))
}

// kafkaPartition emits the metrics of a replica. Only the leader emits kafka_exporter's, so each appears once per
// partition.
func (e *emitter) kafkaPartition(p replicaValues, t *topics.Topic, node int32) {
	topic, i, at := t.Name, p.index, itoa(p.index)
	start, role := float64(p.start), p.role
	e.num("kafka_log_log_size", float64(p.bytes), topic, at)
	e.num("kafka_log_log_logstartoffset", start, topic, at)
	e.num("kafka_log_log_logendoffset", float64(p.end), topic, at)
	if !role.Leads() {
		return
	}
	e.num("kafka_topic_partition_current_offset", float64(p.high), topic, at)
	e.num("kafka_topic_partition_oldest_offset", start, topic, at)
	e.num("kafka_topic_partition_leader", float64(node), topic, at)
	e.flag("kafka_topic_partition_leader_is_preferred", role.Replicas[0] == role.Self, topic, at)
	e.num("kafka_topic_partition_replicas", float64(replicaCount(t, i, role)), topic, at)
	e.num("kafka_topic_partition_in_sync_replica", float64(len(role.ISR)), topic, at)
	e.flag("kafka_topic_partition_under_replicated_partition", underReplicated(t, i, role), topic, at)
}

func (e *emitter) kafkaReplicas(r *Sources, local replicaStats) {
	e.num("kafka_server_replicamanager_partitioncount", float64(local.total))
	e.num("kafka_server_replicamanager_leadercount", float64(local.led))
	e.num("kafka_server_replicamanager_underreplicatedpartitions", float64(local.underReplicated))
	e.num("kafka_server_replicamanager_underminisrpartitioncount", float64(local.underMinISR))
	e.num("kafka_server_replicamanager_offlinereplicacount", float64(local.offline))
	e.num("kafka_server_replicamanager_isrshrinks_total", float64(r.Topics.Changes.Shrinks.Load()))
	e.num("kafka_server_replicamanager_isrexpands_total", float64(r.Topics.Changes.Expands.Load()))
	e.num("kafka_server_brokertopicmetrics_replicationbytesin_total", r.received())
	e.num("kafka_server_brokertopicmetrics_replicationbytesout_total", float64(r.Requests.Followers.Sent.Load()))
}

func (e *emitter) kafkaCluster(r *Sources, c clusterStats) {
	e.flag("kafka_controller_kafkacontroller_activecontrollercount", c.isController)
	e.num("kafka_controller_kafkacontroller_activebrokercount", c.ifController(c.brokers))
	e.num("kafka_controller_kafkacontroller_fencedbrokercount", c.ifController(c.fencedBrokers))
	e.num("kafka_controller_kafkacontroller_offlinepartitionscount", c.reportedLeaderless())
	e.num("kafka_controller_kafkacontroller_globalpartitioncount", c.ifController(c.partitions))
	e.num("kafka_controller_kafkacontroller_globaltopiccount", c.ifController(c.topics))
	e.num("kafka_controller_controllerstats_leaderelectionrateandtimems_count", float64(r.Topics.Changes.Leaders.Load()))
	e.num("kafka_brokers", float64(c.brokers))
	e.num("kafka_broker_info", 1, itoa(r.NodeID), r.Address)
}

// groupStats returns the statistics of the local coordinators' groups, including groups that only have committed
// offsets.
func groupStats(r *Sources) (all []group.Stats) {
	for _, c := range r.Groups.Loaded() {
		known := c.Admin.Stats()
		all = append(all, known...)
		seen := make(map[string]bool, len(known))
		for _, g := range known {
			seen[g.ID] = true
		}
		for _, id := range c.Offsets.Names() {
			if !seen[id] {
				all = append(all, group.Stats{ID: id, State: group.Empty.String()})
			}
		}
	}
	return all[:min(len(all), maxSeries)]
}

func (e *emitter) kafkaGroups(r *Sources) {
	groups, offsets := groupStats(r), lags(r)
	e.many(func(e *emitter) {
		for _, g := range groups {
			if utf8.ValidString(g.ID) {
				e.num("kafka_consumergroup_members", float64(g.Members), g.ID)
			}
		}
	})
	e.many(func(e *emitter) { e.lag(offsets) })
}
