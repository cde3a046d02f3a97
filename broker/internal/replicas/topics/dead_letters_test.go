package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine/disk"
)

func TestDeadLetterFault(t *testing.T) {
	r := open(t, disk.NewMem())
	for name, settings := range map[string]map[string]string{
		"dlq.good":      {DeadLetterEnable: "true"},
		"dlq.closed":    nil,
		"dlq.mirror":    {DeadLetterEnable: "true", "mirror.enable": "true"},
		"dlq.compacted": {DeadLetterEnable: "true", "cleanup.policy": "compact,delete"},
	} {
		if _, err := r.Create(t.Context(), Spec{Name: name, Partitions: 1, Settings: settings}); err != nil {
			t.Fatal(err)
		}
	}
	plain := r.Live().View()
	creating := plain.With(nil, map[string]string{DeadLetterCreate: "true"})
	for _, c := range []struct {
		v        *config.View
		topic    string
		consumed bool
		want     string
	}{
		{plain, "dlq.good", false, ""},
		{plain, "dlq.good", true, "consumed"},
		{plain, "dlq.closed", false, "refused"},
		{plain, "dlq.mirror", false, "mirrored"},
		{plain, "dlq.compacted", false, "compacted"},
		{plain, "dlq.later", false, "missing"},
		{creating, "dlq.later", false, ""},
		{creating, "later", false, "refused"},
	} {
		reason, advice := DeadLetterFault(c.v, r.Store().Image(), config.Share{DeadLetterTopic: c.topic}, c.consumed)
		if reason != c.want || (advice == "") != (reason == "") {
			t.Errorf("%s: got %q (%s), want %q", c.topic, reason, advice, c.want)
		}
	}
}
