package clients

import (
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/wire"
)

// StreamBus's deliberate deviations from Apache Kafka, as docs/reference/kafka-api.md lists them.
const (
	tooManyAdded        = "Adding more than 10,000 partitions at once fails with INVALID_PARTITIONS. Kafka returns POLICY_VIOLATION."
	clearError          = "Kafka returns UNKNOWN_SERVER_ERROR or closes the connection. StreamBus returns a specific error, or does what the request intends."
	rejectsInvalid      = "Kafka accepts a self-contradictory request or a meaningless value. StreamBus rejects it."
	resultPerDuplicate  = "A partition or quota that a request names twice gets two results, and two batches for one partition are both stored. Kafka returns one result and stores one batch."
	onceDescribed       = "Duplicates in a describe or offset fetch request get one result, so that a small request cannot cause a large response."
	autoCreated         = "A Metadata request that auto-creates a topic returns its partitions. Kafka returns UNKNOWN_TOPIC_OR_PARTITION until the client retries."
	namesAndIDs         = "A Metadata request may mix topic names and topic IDs. Kafka then omits the named topics."
	checkedOnly         = "CreateTopics with validate_only returns no topic ID, since no topic is created. Kafka generates one."
	tooMany             = "Too many partitions for a topic fail with INVALID_PARTITIONS, like too few, because the limit is fixed. Kafka returns POLICY_VIOLATION."
	sameInMetrics       = "Two topics whose names differ only in '.' and '_' collide within one request as well. Kafka detects this only across requests."
	noTimeout           = "CreateTopics with a timeout of 0 responds once the topic exists. Kafka returns REQUEST_TIMED_OUT and still creates it."
	noFollowers         = "Brokers replicate over the inter-broker listener. On client listeners, a fetch with a replica ID is rejected as a whole, and follower-only fields are ignored."
	deletedImmediately  = "A group is deleted as soon as it has neither members nor offsets. Kafka keeps it until its next cleanup."
	onlyMember          = "The only member of a group may change its assignors without leaving first."
	generationContinues = "When a consumer group becomes a classic group, the generation continues from the group epoch, so that a stale member cannot pass as a current one."
	firstOffset         = "OffsetFetch with require_stable reports a partition whose first offset commit is in an open transaction. Kafka omits it."
	oneListener         = "Brokers and controllers are the same nodes, so DescribeQuorum returns the broker's listener."
	optionalFields      = "A member that joins a KIP-848 group may omit its empty list of owned partitions, and may send an empty rack or assignor."
	ownSettings         = "Topics have additional StreamBus configs and some different defaults, and DescribeConfigs lists the broker config that each inherits from."
	notConfigured       = "Broker loggers and client metrics have no configs. Groups have additional StreamBus configs, and those of streams groups have no effect."
	assignedAtOnce      = "The first heartbeat of a share group returns the assignment. Kafka returns it with a later heartbeat."
	servedKeys          = "ApiVersions returns the keys and versions listed above."
)

var rewrite = flag.Bool("rewrite", false, "rewrite the second part of docs/reference/kafka-api.md")

// TestDocs checks that docs/reference/kafka-api.md lists the table's deviations.
func TestDocs(t *testing.T) {
	const page, heading = "../../docs/reference/kafka-api.md", "\n## Unlike Apache Kafka\n"
	var b strings.Builder
	b.WriteString(heading + `
StreamBus responds like Apache Kafka ` + kafkaVersion + `, including in edge cases: unknown names, out-of-range numbers, duplicate partitions. A test compares
its responses with Kafka's recorded ones (broker/clients/testdata/edge_cases.txt). The following differences are deliberate.

| requests | difference |
|---|---|
`)
	var whys []string
	of := map[string][]string{}
	for _, row := range edgeRows {
		if row.deviation == "" {
			continue
		}
		if of[row.deviation] == nil {
			whys = append(whys, row.deviation)
		}
		for _, ask := range row.cases() {
			steps := lines(ask)
			last, err := parseStep(steps[len(steps)-1])
			if err != nil {
				t.Fatal(err)
			}
			of[row.deviation] = append(of[row.deviation], wire.Key(last.key).String())
		}
	}
	for _, why := range whys {
		slices.Sort(of[why])
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(slices.Compact(of[why]), ", "), why)
	}
	for _, d := range shareDeviations {
		fmt.Fprintf(&b, "| %s | %s |\n", d[0], d[1])
	}
	old, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	first, got, _ := strings.Cut(string(old), heading)
	if *rewrite {
		if err := os.WriteFile(page, []byte(first+b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if heading+got != b.String() {
		t.Errorf("%s is out of date with the table's deviations: run make docs", page)
	}
}
