package topics

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/engine/disk"
)

func TestDeliverySettingsNeedEveryBroker(t *testing.T) {
	upgraded := &meta.Broker{Features: map[string]meta.Range{meta.ShareDelivery: {Max: 1}}}
	mixed := &meta.Image{Registered: map[int32]*meta.Broker{1: upgraded, 2: {}}}
	for _, after := range []config.Share{{Ordered: true}, {MaxRecords: 1}} {
		if fault := checkShareChange(nil, mixed, config.Share{}, after); !strings.Contains(fault, "brokers [2]") {
			t.Errorf("%+v beside an older broker: %q", after, fault)
		}
		if fault := checkShareChange(nil, mixed, after, after) + checkShareChange(nil, mixed, after, config.Share{}) +
			checkShareChange(nil, &meta.Image{Registered: map[int32]*meta.Broker{1: upgraded}}, config.Share{}, after); fault != "" {
			t.Errorf("%+v: %s", after, fault)
		}
	}
}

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
