package drive

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
)

// All these clusters have the same address.
func TestIdentify(t *testing.T) {
	t.Parallel()
	identify := func(opts ...kfake.Opt) (id Identity) {
		bubble(t, func(t *testing.T) {
			var err error
			if id, err = Identify(t.Context(), options(fake(t, opts...), Options{}), "orders"); err != nil || len(id.APIs) == 0 {
				t.Fatalf("%+v, %v", id, err)
			}
		})
		return id
	}
	first := identify()
	if again := identify(); !reflect.DeepEqual(first, again) {
		t.Errorf("%+v and %+v differ", first, again)
	}
	if reflect.DeepEqual(identify(kfake.SeedTopics(1, "orders")), identify(kfake.SeedTopics(2, "orders"))) {
		t.Error("another partition count gives the same identity")
	}
	for name, change := range map[string]kfake.Opt{
		"ID": kfake.ClusterID("other"), "setting": kfake.BrokerConfigs(map[string]string{"log.retention.ms": "1000"}),
		"topic": kfake.SeedTopics(1, "orders"),
	} {
		if reflect.DeepEqual(first, identify(change)) {
			t.Errorf("another %s gives the same identity", name)
		}
	}
}
