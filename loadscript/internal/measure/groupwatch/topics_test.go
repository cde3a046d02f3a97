package groupwatch

import (
	"fmt"
	"testing"
)

func TestFormerTopics(t *testing.T) {
	for name, c := range map[string]struct {
		inputs, assigned []string
		progress         int64
		want             string
	}{
		"old offsets":            {[]string{"a"}, []string{"a"}, 0, "[a] [b]"},
		"assigned, but stuck":    {[]string{"a"}, []string{"b"}, 0, "[a b] []"},
		"assigned by the client": {[]string{"a"}, nil, 1, "[a b] []"},
		"no load":                {nil, []string{"a"}, 0, "[a] [b]"},
		"no load and no members": {nil, nil, 0, "[a b] []"},
	} {
		topics := NewTopics(c.inputs)
		for _, topic := range c.assigned {
			topics.Assign(topic)
		}
		topics.Select(map[Key]int64{{"a", 0}: 5, {"b", 0}: 5})
		if got := fmt.Sprint(topics.Select(map[Key]int64{{"a", 0}: 5, {"b", 0}: 5 + c.progress})); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
