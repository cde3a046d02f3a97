package config

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestDefsMatchKafka compares every broker setting with Kafka 4.4.0: type, importance, update mode and default, and
// whether Kafka's default and minimum are accepted.
func TestDefsMatchKafka(t *testing.T) {
	differs := map[string][]string{
		"type": {"max.connections.per.ip.overrides"}, // Kafka declares a string that holds a list
		"update mode": { // these need a restart here; key files are reloaded, but their paths cannot be set remotely
			"default.replication.factor", "offsets.retention.minutes", // dynamic here, but not in Kafka
			"listeners", "listener.security.protocol.map", "sasl.enabled.mechanisms", "sasl.jaas.config",
			"ssl.cipher.suites", "ssl.client.auth", "ssl.enabled.protocols", "ssl.key.password",
			"ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location",
			"ssl.keystore.password", "ssl.keystore.type", "ssl.truststore.certificates", "ssl.truststore.location",
			"ssl.truststore.password", "ssl.truststore.type",
			"delete.topic.enable", // dynamic here, so that one deletion needs no restarts
		},
		"default": {
			"log.dir", "node.id", // Kafka requires node.id, and defaults to /tmp
			"sasl.enabled.mechanisms", // Kafka defaults to Kerberos
			// null in Kafka, which falls back to another key
			"log.flush.interval.ms", "log.retention.ms", "log.roll.jitter.ms", "log.roll.ms",
		},
		"lowest value": {
			"controller.quorum.election.timeout.ms",                              // elections would never finish
			"max.connections",                                                    // 0 would lock out all clients permanently
			"offsets.topic.segment.bytes", "transaction.state.log.segment.bytes", // as segment.bytes
			// no request fits into 1 byte
			"socket.request.max.bytes",
			// only the default is accepted
			"sasl.oauthbearer.assertion.claim.exp.seconds", "sasl.oauthbearer.assertion.claim.nbf.seconds",
		},
	}
	count := 0
	for line := range strings.Lines(kafkaTSV) {
		count++
		k := parseKafkaDef(strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		d := Find(k.Name)
		if d == nil {
			t.Errorf("%s is not known", k.Name)
			continue
		}
		_, problem := d.parse(k.Default, "")
		low := ""
		if k.Lo != 0 || k.Hi != 0 {
			_, low = d.parse(strconv.FormatInt(k.Lo, 10), "")
		}
		for what, same := range map[string]bool{
			"type":         d.Kind == k.Kind && d.Sensitive == k.Sensitive,
			"importance":   d.Importance == k.Importance,
			"update mode":  d.Dynamic == k.Dynamic,
			"default":      d.Default == k.Default && problem == "" || d.DefaultReason != "" && problem == "",
			"lowest value": low == "",
		} {
			if same == slices.Contains(differs[what], k.Name) {
				t.Errorf("the %s of %s: %+v; Kafka has %+v; %s", what, k.Name, *d, k, problem+low)
			}
		}
	}
	if count != 350 {
		t.Errorf("%d settings were compared; Kafka 4.4.0 has 350", count)
	}
}
