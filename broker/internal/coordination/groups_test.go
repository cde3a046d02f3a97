package coordination

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
)

// Images are immutable, and are not rebuilt for changes that groups do not see.
func TestTopicView(t *testing.T) {
	changes := map[string]*meta.Topic{}
	current := groupTopics(func(f func(int64, string, *meta.Topic)) {
		for name, topic := range changes {
			f(2, name, topic)
		}
	})
	empty := current()
	changes["a"], changes["b"] = &meta.Topic{ID: meta.UUID{1}, Partitions: 2}, &meta.Topic{ID: meta.UUID{2}, Partitions: 1}
	two := current()
	if a, ok := two.Topic("a"); !ok || a != (consumer.Topic{ID: consumer.ID{1}, Partitions: 2}) {
		t.Errorf("%+v", a)
	}
	changes["a"].Settings = map[string]string{"retention.ms": "1"}
	if current() != two {
		t.Error("settings make a new image")
	}
	changes["a"].Partitions, changes["b"] = 5, nil
	now := current()
	if a, _ := now.Topic("a"); a.Partitions != 5 {
		t.Errorf("%+v", a)
	}
	if _, ok := now.Topic("b"); ok {
		t.Error("b is there")
	}
	if _, ok := two.Topic("b"); !ok || now == two || two == empty {
		t.Error("an image has changed")
	}
}

func TestEveryMigrationPolicyIsKnown(t *testing.T) {
	for _, policy := range []string{"bidirectional", "upgrade", "downgrade", "disabled"} {
		if _, ok := migrations[policy]; !ok {
			t.Errorf("no policy %s", policy)
		}
	}
}
