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

// Why StreamBus answers otherwise than Apache Kafka on purpose, in the words of docs/reference/kafka-api.md.
const (
	tooManyAdded   = "Kafka refuses to add more than 10,000 partitions at once with POLICY_VIOLATION, StreamBus with INVALID_PARTITIONS."
	clearError     = "Kafka answers with UNKNOWN_SERVER_ERROR, or closes the connection. StreamBus says what is wrong, or does what was meant."
	noNonsense     = "Kafka takes a request that contradicts itself, or a value that means nothing. StreamBus refuses it."
	eachAnswered   = "A partition or quota that one request names twice is answered twice, and two batches for one partition are both stored. Kafka answers once, and stores one of the batches."
	onceDescribed  = "What one request asks to have described twice is described once, so that a short request has no long answer."
	madeAtOnce     = "Metadata that makes a topic on demand tells its partitions. Kafka says UNKNOWN_TOPIC_OR_PARTITION until the client asks again."
	namesAndIDs    = "Metadata may ask for some topics by name and for others by ID. Kafka then leaves out those with names."
	checkedOnly    = "CreateTopics with validate_only tells no topic ID, as there is no topic. Kafka makes one up."
	tooMany        = "More partitions than a topic may have are INVALID_PARTITIONS, as too few are: the limit is fixed. Kafka calls it a POLICY_VIOLATION."
	sameInMetrics  = "Two topics whose names differ only in '.' and '_' are refused in one request, too, and not only in two."
	noTimeout      = "CreateTopics with a timeout of 0 answers when the topic is there. Kafka says REQUEST_TIMED_OUT, and makes it."
	noFollowers    = "Brokers copy from each other at a listener of their own. At those for clients a fetch that claims to come from a follower is refused as a whole, and what only followers send is not looked at."
	goneAtOnce     = "A group is gone when it has neither members nor offsets. Kafka keeps it until its next clean-up."
	onlyMember     = "The only member of a group may change its assignors without leaving first."
	goesOnCounting = "A consumer group that becomes a classic one goes on counting generations, so that no old member is taken for a new one."
	firstOffset    = "OffsetFetch with require_stable tells of a partition whose first offset is in an open transaction. Kafka leaves it out."
	oneListener    = "Brokers and controllers are one. DescribeQuorum tells the listener of the broker."
	leftOut        = "A member that joins a KIP-848 group need not say that it has no partitions, and may give its rack or assignor as empty texts."
	ownSettings    = "Topics have settings of StreamBus's own and some defaults of its own, and DescribeConfigs names for each the broker setting that it follows."
	notConfigured  = "Loggers, client metrics, and groups for shares and streams have no settings."
	servedKeys     = "ApiVersions has the keys and versions above."
)

var rewrite = flag.Bool("rewrite", false, "write the second part of docs/reference/kafka-api.md anew")

// TestDocs holds docs/reference/kafka-api.md to the reasons in the table.
func TestDocs(t *testing.T) {
	const page, heading = "../../docs/reference/kafka-api.md", "\n## Unlike Apache Kafka\n"
	var b strings.Builder
	b.WriteString(heading + `
Requests get the answers of Apache Kafka ` + kafkaVersion + `, odd ones too: unknown names, numbers out of range, partitions named twice. A test holds StreamBus
to what Kafka answered (broker/clients/testdata/odd.txt). These are answered otherwise on purpose.

| requests | difference |
|---|---|
`)
	var whys []string
	of := map[string][]string{}
	for _, row := range oddRows {
		if row.why == "" {
			continue
		}
		if of[row.why] == nil {
			whys = append(whys, row.why)
		}
		for _, ask := range row.cases() {
			steps := lines(ask)
			last, err := parseStep(steps[len(steps)-1])
			if err != nil {
				t.Fatal(err)
			}
			of[row.why] = append(of[row.why], wire.Key(last.key).String())
		}
	}
	for _, why := range whys {
		slices.Sort(of[why])
		fmt.Fprintf(&b, "| %s | %s |\n", strings.Join(slices.Compact(of[why]), ", "), why)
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
		t.Errorf("%s does not have the reasons of the table: make docs", page)
	}
}
