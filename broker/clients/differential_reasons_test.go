//go:build clients

package clients

import "regexp"

// knownDifference is the reason why some clients' facts differ from Kafka's recorded ones.
type knownDifference struct {
	clients string // a regular expression for "SITUATION LIBRARY ROLE"
	facts   string // a regular expression for "-FACT", which only the recording has, and "+FACT", which it lacks
	occurs  occurrence
	reason  string
}

// occurrence says in which runs a difference appears.
type occurrence string

const (
	always    occurrence = "Always"
	sometimes occurrence = "By timing"
	onBoth    occurrence = "By timing, on Kafka too"
)

func (k knownDifference) appliesTo(key string) bool   { return matchesWhole(k.clients, key) }
func (k knownDifference) explains(change string) bool { return matchesWhole(k.facts, change) }

func matchesWhole(pattern, s string) bool {
	return regexp.MustCompile("^(?:" + pattern + ")$").MatchString(s)
}

var knownDifferences = []knownDifference{
	{
		clients: `restart platformatic consumer`, facts: `\+(error .*|duplicated)`, occurs: sometimes,
		reason: "After a leader change, @platformatic/kafka repeats its fetch on the old leader. Kafka serves it from that follower. " +
			"StreamBus returns `NOT_LEADER_OR_FOLLOWER`, so the stream fails, and the application must open another.",
	},
	{
		clients: `restart \S+ consumer`, facts: `-Fetch FENCED_LEADER_EPOCH`, occurs: sometimes,
		reason: "A former leader answers a fetch with an old leader epoch with `NOT_LEADER_OR_FOLLOWER`. Kafka returns " +
			"`FENCED_LEADER_EPOCH`. Clients refresh their metadata after either.",
	},
	{
		clients: `restart sarama(max)? consumer`, facts: `\+error other`, occurs: sometimes,
		reason: "Sarama reports `EOF` if it still has a connection to a broker that has shut down, and then continues.",
	},
	{
		clients: `\S+ (franz|java) txn`, facts: `.Produce (CONCURRENT_TRANSACTIONS|OUT_OF_ORDER_SEQUENCE_NUMBER)`, occurs: onBoth,
		reason: "With transaction version 2, a batch gets `CONCURRENT_TRANSACTIONS` while the coordinator is busy with the producer, and " +
			"the batches behind a refused one get `OUT_OF_ORDER_SEQUENCE_NUMBER`. Java and franz-go retry both.",
	},
	{
		clients: `(deleted-records|short-retention) platformatic consumer`, facts: `.duplicated`, occurs: onBoth,
		reason: "@platformatic/kafka may deliver records twice when it resets the offsets of several partitions.",
	},
	{
		clients: `(restart|crash) .*`, occurs: onBoth,
		facts:  `.(Produce|Fetch|ListOffsets) (NOT_LEADER_FOR_PARTITION|FENCED_LEADER_EPOCH|UNKNOWN_LEADER_EPOCH|OFFSET_NOT_AVAILABLE)`,
		reason: "A client learns of a new leader either from its metadata or from a retriable error, such as `NOT_LEADER_OR_FOLLOWER`.",
	},
}
