package config

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestTablesAreKafkas holds every broker setting of Kafka 4.4.0 against ours: type, importance, how it may change, default, and that Kafka's
// default and lowest value are taken.
func TestTablesAreKafkas(t *testing.T) {
	differs := map[string][]string{
		"type": {"max.connections.per.ip.overrides"}, // it is a list by all but its name
		"way to change": { // they need a restart here; or files are followed, and which ones does not come over the network
			"default.replication.factor", // and this one needs none
			"listeners", "listener.security.protocol.map", "sasl.enabled.mechanisms", "sasl.jaas.config",
			"ssl.cipher.suites", "ssl.client.auth", "ssl.enabled.protocols", "ssl.key.password", "ssl.keystore.certificate.chain", "ssl.keystore.key", "ssl.keystore.location",
			"ssl.keystore.password", "ssl.keystore.type", "ssl.truststore.certificates", "ssl.truststore.location", "ssl.truststore.password", "ssl.truststore.type",
		},
		"default": {
			"log.dir", "node.id", // Kafka wants node.id, and keeps data in /tmp
			"sasl.enabled.mechanisms",                                                        // Kafka's is Kerberos
			"log.flush.interval.ms", "log.retention.ms", "log.roll.jitter.ms", "log.roll.ms", // null there: another key gives them
		},
		"lowest value": {
			"controller.quorum.election.timeout.ms",                              // brokers would elect for ever
			"max.connections",                                                    // 0 would lock everybody out, for ever
			"offsets.topic.segment.bytes", "transaction.state.log.segment.bytes", // as segment.bytes
			"socket.request.max.bytes",                                                                     // a request of 1 byte is none
			"sasl.oauthbearer.assertion.claim.exp.seconds", "sasl.oauthbearer.assertion.claim.nbf.seconds", // no other value than the default is taken
		},
	}
	count := 0
	for line := range strings.Lines(kafkaTSV) {
		count++
		k := factsOf(strings.Split(strings.TrimSuffix(line, "\n"), "\t"))
		d := Find(k.Name)
		if d == nil {
			t.Errorf("%s is not known", k.Name)
			continue
		}
		_, fault := d.parse(k.Default, "")
		low := ""
		if k.Lo != 0 || k.Hi != 0 {
			_, low = d.parse(strconv.FormatInt(k.Lo, 10), "")
		}
		for what, same := range map[string]bool{
			"type":          d.Kind == k.Kind && d.Sensitive == k.Sensitive,
			"importance":    d.Importance == k.Importance,
			"way to change": d.Dynamic == k.Dynamic,
			"default":       d.Default == k.Default && fault == "" || d.Why != "" && fault == "",
			"lowest value":  low == "",
		} {
			if same == slices.Contains(differs[what], k.Name) {
				t.Errorf("the %s of %s: %+v; Kafka has %+v; %s", what, k.Name, *d, k, fault+low)
			}
		}
	}
	if count != 350 {
		t.Errorf("%d settings were compared; Kafka 4.4.0 has 350", count)
	}
}
