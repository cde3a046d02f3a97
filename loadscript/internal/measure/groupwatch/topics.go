package groupwatch

import (
	"maps"
	"slices"
)

// Topics tells the topics that a group reads from those in which it merely has old offsets. A topic that it has read
// keeps counting, so that a crashed consumer's lag stays visible. It is not safe for concurrent use.
type Topics struct {
	inputs   []string
	active   map[string]bool // a member was assigned the topic, or an offset in it has changed
	assigned bool            // any member was assigned any topic
	first    map[Key]int64   // the committed offsets at the first poll
}

// NewTopics returns the state before the first poll. The inputs always count.
func NewTopics(inputs []string) *Topics { return &Topics{inputs: inputs, active: map[string]bool{}} }

// Assign records that a member has partitions of the topic.
func (t *Topics) Assign(topic string) { t.active[topic], t.assigned = true, true }

// Select takes the group's committed offsets, and returns the topics that count and those that do not.
func (t *Topics) Select(committed map[Key]int64) (current, former []string) {
	if t.first == nil {
		t.first = committed
	}
	topics := map[string]bool{}
	for key, offset := range committed {
		topics[key.Topic] = true
		if first, ok := t.first[key]; !ok || offset != first {
			t.active[key.Topic] = true
		}
	}
	// Without inputs or members, the offsets are all that is known of the group.
	all := len(t.inputs) == 0 && !t.assigned
	current = slices.Clone(t.inputs)
	for _, topic := range slices.Sorted(maps.Keys(topics)) {
		switch {
		case slices.Contains(t.inputs, topic):
		case all || t.active[topic]:
			current = append(current, topic)
		default:
			former = append(former, topic)
		}
	}
	return current, former
}
