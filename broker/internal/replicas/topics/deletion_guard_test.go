package topics

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
)

func TestDeletionGuardWaitsForUpgrade(t *testing.T) {
	upgraded := &meta.Broker{Features: map[string]meta.Range{meta.DeletionGuard: {Max: 1}}}
	mixed := &meta.Image{Registered: map[int32]*meta.Broker{1: upgraded, 2: {}}}
	current := &meta.Image{Registered: map[int32]*meta.Broker{1: upgraded}}
	guarded := map[string]string{DeleteEnable: "false"}
	for name, c := range map[string]struct {
		image         *meta.Image
		before, after map[string]string
		want          string
	}{
		"set during an upgrade": {mixed, nil, guarded, "brokers [2] would ignore delete.topic.enable; upgrade them first"},
		"set after it":          {current, nil, guarded, ""},
		"kept":                  {mixed, guarded, guarded, ""},
		"turned off":            {mixed, guarded, map[string]string{DeleteEnable: "true"}, ""},
		"removed":               {mixed, guarded, nil, ""},
	} {
		if got := checkDeletionGuard(c.image, c.before, c.after); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
