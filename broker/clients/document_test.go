//go:build clients

package clients

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// document renders docs/reference/clients.md. The output is deterministic: it has no times or counts.
func document(results []result) []byte {
	var b bytes.Buffer
	b.WriteString(`# Clients

Written by ` + "`make test-clients RECORD=1`" + `, which runs these clients against StreamBus and compares each cell with what is expected
(broker/clients/expect_test.go). The same programs are run against Apache Kafka ` + kafkaVersion + ` with PEER=kafka, to validate the tests themselves.

**pass**, **FAIL** (unexpected), *later* (expected to fail: see below), n.a. (the client cannot do it).

| client | version | from |
|---|---|---|
`)
	for _, r := range results {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", r.name, r.version, r.from)
	}
	var same, own []result // rows with the common features, and rows with their own cells
	for _, r := range results {
		if r.cells[0].name == features[0].name {
			same = append(same, r)
		} else {
			own = append(own, r)
		}
	}
	b.WriteString("\n## What works\n\n| cell |")
	header(&b, same)
	for _, c := range features {
		fmt.Fprintf(&b, "| %s |", c.name)
		for _, r := range same {
			fmt.Fprintf(&b, " %s |", mark(r.outcomes[c.name]))
		}
		b.WriteByte('\n')
	}
	for _, r := range own {
		fmt.Fprintf(&b, "\n| %s | does | |\n|---|---|---|\n", r.name)
		for _, c := range r.cells {
			fmt.Fprintf(&b, "| %s | %s | %s |\n", c.name, c.what, mark(r.outcomes[c.name]))
		}
	}
	b.WriteString("\n## What each cell is\n\n")
	for _, c := range features {
		fmt.Fprintf(&b, "* **%s**: %s\n", c.name, c.what)
	}
	b.WriteByte('\n')
	b.Write(bytes.TrimSuffix(writtenChart(), []byte("\n"))) // filled by other tests
	b.WriteString(failoverSection)
	writeReasons(&b, results)
	writeVersions(&b, slices.DeleteFunc(slices.Clone(results), result.usesRegistry)) // their Kafka clients have rows too
	return b.Bytes()
}

// failoverSection summarizes the findings of TestFailover.
const failoverSection = `
## Broker failover

franz-go, Java 3.9 and 4.4, librdkafka, kafka-python, kafkajs and Sarama keep producing and consuming, as group members with default settings, when one
broker of three is killed and then another is shut down. Every record acknowledged with ` + "`acks=all`" + ` is consumed. Most clients pause 0.1 to 0.3 s longer than the
cluster does. Some need a setting or application code:

* **Sarama** defaults to acks=1, so records that only the killed leader had are lost. Set ` + "`Producer.RequiredAcks = WaitForAll`" + `.
* **kafkajs** fails concurrent sends while it reconnects ("Broker not connected"). Wait for one ` + "`send`" + ` before the next, or retry.
* **kafkajs**: a consumer keeps contacting the killed group coordinator. It restarts after ten seconds, and consumes nothing until its old session has expired. That can take 40 s in total. A shorter ` +
	"`sessionTimeout`" + ` (30 s by default) shortens it.
* **franz-go**: ` + "`PollFetches`" + ` may return a dial error. Keep polling.
* **franz-go** refreshes metadata at most every 5 seconds. If a leader is killed within 5 seconds of the last change, producing resumes only after that time. Set ` +
	"`MetadataMinAge`" + ` to 250 ms.
* **franz-go** with ` + "`Rack`" + ` keeps fetching from a killed follower until it is back or the partition's leader changes.
`

func header(b *bytes.Buffer, results []result) {
	for _, r := range results {
		fmt.Fprintf(b, " %s |", r.name)
	}
	b.WriteString("\n|" + strings.Repeat("---|", len(results)+1) + "\n")
}

func mark(o outcome) string {
	switch o.status {
	case "fail":
		return "**FAIL**"
	case "expected":
		return "*later*"
	}
	return o.status
}

// writeReasons lists the reason for every cell that did not pass.
func writeReasons(b *bytes.Buffer, results []result) {
	who := map[string][]string{}
	for _, r := range results {
		for _, c := range r.cells {
			if o := r.outcomes[c.name]; o.reason != "" {
				reason := mark(o) + " " + c.name + ": " + o.reason
				who[reason] = append(who[reason], r.name)
			}
		}
	}
	b.WriteString("\n## What does not, and why\n\n")
	for _, reason := range slices.Sorted(maps.Keys(who)) {
		fmt.Fprintf(b, "* %s (%s)\n", reason, strings.Join(who[reason], ", "))
	}
}

// writeVersions lists the API versions that the proxy saw each client use.
func writeVersions(b *bytes.Buffer, results []result) {
	used := map[int16]map[string][]int16{}
	for _, r := range results {
		for c := range r.calls {
			if used[c.key] == nil {
				used[c.key] = map[string][]int16{}
			}
			used[c.key][r.name] = append(used[c.key][r.name], c.version)
		}
	}
	b.WriteString("\n## API versions that were used\n\nAs seen between the clients and the broker.\n\n| key |")
	header(b, results)
	for _, key := range slices.Sorted(maps.Keys(used)) {
		fmt.Fprintf(b, "| %d %s |", key, kmsg.NameForKey(key))
		for _, r := range results {
			all := used[key][r.name]
			slices.Sort(all)
			fmt.Fprintf(b, " %s |", strings.Trim(strings.ReplaceAll(fmt.Sprint(all), " ", ", "), "[]"))
		}
		b.WriteByte('\n')
	}
}
