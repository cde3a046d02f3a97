// Package metrics exports the other packages' counters as Prometheus metrics: under StreamBus's names, in base units,
// and under the names of Kafka's usual exporters, so that existing dashboards and alerts keep working.
//
// Its only state is the request counters (Requests). The other packages expose plain numbers and know no metric names,
// labels or formats; only this package and httpd import Prometheus's libraries.
//
//	requests.go  request counters by API key: the hot path
//	defs.go      the definitions of all metrics, from which docs/reference/metrics.md is generated
//	collect.go   the Prometheus collectors
//	stream.go    the families that are sent in parts
//	topics.go    a scrape's copy of the topics' and replicas' values
//	native.go    values of streambus_*
//	kafka.go     values of kafka_*
//	cluster.go   replica counts of this broker, and cluster-wide counts from the metadata
//	shares.go    share groups
//	tier.go      tiered storage
//	mirror.go    the metrics of `streambus mirror`, which runs in a process of its own
//	lag.go       consumer lag, which needs the leaders' high watermarks
//
// # Invariants
//
//	ST1  Every emitted metric has a definition with help text. An unknown name panics, which tests catch.
//	ST2  No record content, client ID or client address becomes a label. Topics and groups do; at most maxSeries
//	     group series are emitted, and the omitted ones are counted.
//	ST3  A scrape takes only short locks, one log or group at a time, and waits for no request or write. Its only
//	     system call asks for free disk space. Only consumer lag waits for other brokers, for at most a second.
//	ST4  Series by topic, partition or group go through emitter.many. A scrape then holds only a copy of their values,
//	     some 50 bytes for each replica or committed offset, and no lock while it sends them.
package metrics
