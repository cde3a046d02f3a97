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

` + "`make test-clients RECORD=1`" + ` runs these clients against StreamBus and writes this page. With ` + "`PEER=kafka`" + `, the same checks run against
Apache Kafka ` + kafkaVersion + `. A check that a client cannot do is marked n.a.

| client | version | from |
|---|---|---|
`)
	for _, r := range results {
		fmt.Fprintf(&b, "| %s | %s | %s |\n", r.name, r.version, r.from)
	}
	b.WriteString("\n## What works\n")
	for rest := results; len(rest) > 0; { // adjacent clients with the same checks share a table
		n := 1
		for n < len(rest) && rest[n].cells[0].name == rest[0].cells[0].name {
			n++
		}
		writeChecks(&b, rest[:n])
		rest = rest[n:]
	}
	b.WriteByte('\n')
	b.Write(bytes.TrimSuffix(writtenChart(), []byte("\n"))) // filled by other tests
	b.WriteString(failoverSection)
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
		return "expected to fail"
	}
	return o.status
}

// writeChecks writes the table of clients that have the same checks.
func writeChecks(b *bytes.Buffer, results []result) {
	var names []string
	for _, r := range results {
		names = append(names, r.name)
	}
	fmt.Fprintf(b, "\n**%s**\n\n| check | what it does | result |\n|---|---|---|\n", strings.Join(names, ", "))
	for _, c := range results[0].cells {
		fmt.Fprintf(b, "| %s | %s | %s |\n", c.name, c.what, summarize(c, results))
	}
}

// summarize returns the result of a check for all clients. It names those that did not pass, with the reason.
func summarize(c cell, results []result) string {
	var parts []string
	var exceptions []outcome
	who := map[outcome][]string{}
	for _, r := range results {
		o := r.outcomes[c.name]
		if o.status == "pass" {
			parts = []string{"pass"}
			continue
		}
		if o.reason == r.name+" cannot" { // n.a. says as much
			o.reason = ""
		}
		if who[o] == nil {
			exceptions = append(exceptions, o)
		}
		who[o] = append(who[o], r.name)
	}

	for _, o := range exceptions {
		part := mark(o) + " for " + strings.Join(who[o], " and ")
		if o.reason != "" {
			part += " (" + o.reason + ")"
		}
		parts = append(parts, part)
	}
	return strings.Join(parts, "; ")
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
	b.WriteString("\n## API versions that the clients use\n\n| key |")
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
