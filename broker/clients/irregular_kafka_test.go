//go:build clients

package clients

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/wire"
)

// TestIrregularBatchesOfKafka is TestIrregularBatches with the responses of a real Apache Kafka. With -record it rewrites
// the recorded ones.
func TestIrregularBatchesOfKafka(t *testing.T) {
	to := newTarget(*kafkaAddr)
	if *kafkaAddr == "" {
		if _, err := require("kafka-4"); err != nil {
			t.Skip(err)
		}
		to.addr = startPeer(t, "kafka").addr
	}

	p, kafka := newRawProducer(t, to), map[string]string{}
	var recorded []string
	for _, b := range irregularBatches() {
		kafka[b.key()] = wire.ErrorCode(p.produce(b).ErrorCode).String()
		recorded = append(recorded, b.key()+"\t"+kafka[b.key()]+"\n")
	}
	if *record {
		slices.Sort(recorded)
		if err := os.WriteFile(irregularResponses, []byte(strings.Join(recorded, "")), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	compareIrregular(t, kafka)
}
