package topics

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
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
