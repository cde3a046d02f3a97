package harness

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// CreateTopic creates a topic with one partition.
func (b *Broker) CreateTopic(name string, settings ...string) {
	b.T.Helper()
	b.CreatePartitionedTopic(name, 1, settings...)
}

// CreatePartitionedTopic creates a topic with one replica, and settings given as key=value.
func (b *Broker) CreatePartitionedTopic(topic string, partitions int32, settings ...string) {
	b.T.Helper()
	set := map[string]*string{}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		set[key] = &value
	}
	if _, err := b.Admin().CreateTopic(b.T.Context(), partitions, 1, set, topic); err != nil {
		b.T.Fatal(err)
	}
}

// CreateTopic creates a topic with the default replication factor, and settings given as key=value.
func CreateTopic(t testing.TB, adm *kadm.Client, topic string, partitions int32, settings ...string) {
	t.Helper()
	set := map[string]*string{}
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		set[name] = &value
	}
	if _, err := adm.CreateTopic(t.Context(), partitions, -1, set, topic); err != nil {
		t.Fatal(err)
	}
}

// AlterTopic changes one setting of a topic.
func (b *Broker) AlterTopic(topic, setting string) error {
	key, value, _ := strings.Cut(setting, "=")
	altered, err := b.Admin().AlterTopicConfigs(b.T.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic)
	if err == nil && altered[0].Err != nil {
		err = fmt.Errorf("%w: %s", altered[0].Err, altered[0].ErrMessage)
	}
	return err
}

// AlterTopic changes settings of a topic, given as key=value, and returns the broker's error.
func AlterTopic(t testing.TB, adm *kadm.Client, topic string, settings ...string) error {
	t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		name, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Name: name, Value: &value})
	}
	resp, err := adm.AlterTopicConfigs(t.Context(), changes, topic)
	if err != nil {
		t.Fatal(err)
	}
	return resp[0].Err
}
