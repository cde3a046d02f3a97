package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestStemLastsUntilItsLastTopicIsRemoved(t *testing.T) {
	topic := func(name string, id byte) *Topic { return &Topic{Topic: &meta.Topic{Name: name, ID: meta.UUID{id}}} }
	a, b, recreated := topic("__old.t.a", 1), topic("__old.t.b", 2), topic("__old.t.b", 3)
	c := newCatalog(false)
	c.publish(view{}.with(a).with(a).with(b).with(recreated).without(a).without(a))
	if !c.HasStem("__old.t") || c.HasStem("__old") {
		t.Error("the remaining topic does not have exactly its own stem")
	}
	c.remove(recreated)
	if c.HasStem("__old.t") {
		t.Error("the stem outlasts its topics")
	}
}
