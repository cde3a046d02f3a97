//go:build clients

package clients

import (
	"flag"
	"fmt"
	"testing"
)

var kafkaAddr = flag.String("kafka", "", "`host:port` of a running Apache Kafka, for TestEdgeCasesOfKafka")

// TestEdgeCasesOfKafka checks the recorded responses, which TestEdgeCases relies on, against a real Apache Kafka. With -record it
// rewrites them.
func TestEdgeCasesOfKafka(t *testing.T) {
	to := newTarget(*kafkaAddr)
	if *kafkaAddr == "" {
		if _, err := require("kafka-4"); err != nil {
			t.Skip(err)
		}
		to.addr = startPeer(t, "kafka").addr
	}
	to.lags = true
	got := runAll(t, to)
	if *record {
		if err := writeRecord(kafkaResponses, got, func(edgeCase) bool { return true }); err != nil {
			t.Fatal(err)
		}
	}
	want, err := readRecord(kafkaResponses)
	if err != nil {
		t.Fatal(err)
	}
	for _, row := range edgeRows {
		for _, ask := range row.cases() {
			for _, v := range got[ask] {
				w := want[ask].of(v.version)
				if v.text != w { // concurrent cases can affect Kafka's coordinator checks, so retry alone
					var err error
					if v.text, err = to.runCase(fmt.Sprintf("%salone%d-", to.run, v.version), lines(ask), v.version); err != nil {
						t.Error(err)
					}
				}
				if v.text != w {
					t.Errorf("%s (last in version %d): Kafka returns\n  %s\nbut the recording has\n  %s", ask, v.version, v.text, w)
				}
			}
		}
	}
}
