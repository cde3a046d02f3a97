//go:build clients

package clients

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// TestDifferentialDocs checks that the compatibility page lists the situations and the known differences.
func TestDifferentialDocs(t *testing.T) {
	const path, heading, nextHeading = "../../docs/reference/compatibility.md", "\n## Kafka clients\n", "\n## "
	old, err := os.ReadFile(path)
	harness.Must(t, err)
	before, rest, found := strings.Cut(string(old), heading)
	got, after, ends := strings.Cut(rest, nextHeading)
	switch want := differentialSection(); {
	case !found || !ends:
		t.Errorf("%s needs the heading %q, and another after it", path, heading)
	case *rewrite:
		harness.Must(t, os.WriteFile(path, []byte(before+heading+want+nextHeading+after), 0o644))
	case got != want:
		t.Errorf("%s is out of date with the situations or their differences: run make docs", path)
	}
}

func differentialSection() string {
	var b strings.Builder
	b.WriteString("\n<!-- make docs generates this section from broker/clients/differential_*_test.go. -->\n\n" +
		"`make test-differential` checks that clients behave on StreamBus as they do on Apache Kafka " + kafkaVersion + ". " +
		"It runs the [tested libraries](clients.md), kafka-go, aiokafka and @platformatic/kafka through each situation below, on three brokers. " +
		"It compares which records are acknowledged, stored and consumed, and their order. " +
		"It also compares the errors that applications see, and the Produce, Fetch and ListOffsets errors that clients retry.\n\n" +
		"| Situation | What happens |\n|---|---|\n")
	for _, s := range situations {
		fmt.Fprintf(&b, "| `%s` | %s |\n", s.name, s.what)
	}
	b.WriteString("\nThe results equal [Kafka's](../../broker/clients/" + kafkaFacts + "), with these exceptions:\n\n" +
		"| Difference | Occurs |\n|---|---|\n")
	for _, known := range knownDifferences {
		fmt.Fprintf(&b, "| %s | %s |\n", known.reason, known.occurs)
	}
	b.WriteString("\n[Kafka API](kafka-api.md#unlike-apache-kafka) lists the differences in responses to single requests.\n")
	return b.String()
}
