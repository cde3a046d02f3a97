package runner

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
)

func TestIdentifyNoticesQuotas(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		c := fake(t)
		admin := kadm.NewClient(c.client(t))
		withQuota := func(op kadm.AlterClientQuotaOp) Identity {
			op.Key = "producer_byte_rate"
			entity := kadm.ClientQuotaEntity{{Type: "user", Name: new("load")}}
			altered, err := admin.AlterClientQuotas(t.Context(), []kadm.AlterClientQuotaEntry{{Entity: entity, Ops: []kadm.AlterClientQuotaOp{op}}})
			if err != nil || altered[0].Err != nil {
				t.Fatal(err, altered)
			}
			id, err := Identify(t.Context(), options(c, Options{}))
			if err != nil {
				t.Fatal(err)
			}
			return id
		}
		first := withQuota(kadm.AlterClientQuotaOp{Value: 1000})
		for _, op := range []kadm.AlterClientQuotaOp{{Value: 2000}, {Remove: true}, {Value: 1000}} {
			if id := withQuota(op); reflect.DeepEqual(id, first) != (op.Value == 1000) {
				t.Errorf("after %+v: quotas %q, at first %q", op, id.Quotas, first.Quotas)
			}
		}
	})
}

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
