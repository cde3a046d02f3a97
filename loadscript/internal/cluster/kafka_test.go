//go:build clients && e2e

package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

// kafkaHome is where broker/clients/install.sh puts Kafka's jars, or KAFKA_HOME.
func kafkaHome(t *testing.T) string {
	home := os.Getenv("KAFKA_HOME")
	if home == "" {
		home = "../../../bin/clients/kafka-4"
	}
	if _, _, err := findKafka(home); errors.Is(err, ErrNoKafka) {
		t.Skipf("%v: `make test-clients` fetches it", err)
	}
	return home
}

// Three nodes form a cluster and communicate only through the links.
func TestKafkaCluster(t *testing.T) {
	c, err := Start(t.Context(), Options{Kind: Kafka, Nodes: 3, KafkaHome: kafkaHome(t), Links: true,
		Log: filepath.Join(t.TempDir(), "broker.log")})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Stop()
	talksThroughLinks(t, c, 12) // two for each direction of each pair
}
