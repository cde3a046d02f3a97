package admin

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// TestNewTopicsInOrder checks that CreateTopics sorts its rows by name.
func TestNewTopicsInOrder(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	rows, err := connect(t, Options{Brokers: cluster.ListenAddrs()}).CreateTopics(t.Context(),
		NewTopic{Partitions: 1, Replication: 1}, "f", "e", "d", "c", "b", "a")
	var names []string
	for _, r := range rows {
		names = append(names, r.Topic)
	}
	if want := []string{"a", "b", "c", "d", "e", "f"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("%v, %v, want %v", names, err, want)
	}
}
