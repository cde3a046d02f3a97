//go:build clients

package clients

import "regexp"

// knownDifference is the reason why some clients' facts differ from Kafka's recorded ones.
type knownDifference struct {
	clients string // a regular expression for "SITUATION LIBRARY ROLE" or "SITUATION operator"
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
		clients: `below-min-isr operator`, facts: `-elected|\+error PREFERRED_LEADER_NOT_AVAILABLE`, occurs: always,
		reason: "A preferred leader election fails while a partition is below min ISR and has records above its high watermark. " +
			"A StreamBus leader hands over only a fully committed log, so that a planned transfer loses no `acks=1` record.",
	},
	{
		clients: `(restart sarama(max)?|partial-offsets (franz|sarama(max)?)) consumer`, facts: `\+error other`, occurs: sometimes,
		reason: "Sarama and franz-go may report a connection that closes because its broker shuts down, and then continue.",
	},
	{
		clients: `(restart|partial-offsets) kafkago consumer`, facts: `.error (Error\([56]\)|other)`, occurs: onBoth,
		reason: "kafka-go may report errors to the application while a partition has no leader, and then continues.",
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
		clients: `(restart|crash|partial-offsets) .*`, occurs: onBoth,
		facts:  `.(Produce|Fetch|ListOffsets) (NOT_LEADER_FOR_PARTITION|FENCED_LEADER_EPOCH|UNKNOWN_LEADER_EPOCH|OFFSET_NOT_AVAILABLE)`,
		reason: "A client learns of a new leader either from its metadata or from a retriable error, such as `NOT_LEADER_OR_FOLLOWER`.",
	},
}
