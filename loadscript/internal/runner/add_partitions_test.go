package runner

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// A topic may gain partitions during a run, with foreign records in them. The run's group is assigned those too.
func TestPartitionsAddedUnderTheLoad(t *testing.T) {
	t.Parallel()
	virtual(t, mock.Options{}, func(t *testing.T, _ *mock.Broker, opts Options) {
		partitionsAdded(t, opts, load(withGroup(2), newProtocol, lasting(4*time.Second)), kgo.Dialer(opts.Dial))
	})
	t.Run("old protocol", func(t *testing.T) {
		t.Parallel()
		partitionsAdded(t, options(loopback(t), Options{Note: t.Logf}), load(withGroup(2), lasting(12*time.Second)))
	})
}

func partitionsAdded(t *testing.T, opts Options, p *plan.Plan, more ...kgo.Opt) {
	client, err := kgo.NewClient(append(more, kgo.SeedBrokers(opts.Brokers...), kgo.RecordPartitioner(kgo.ManualPartitioner()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	// A scenario with faults refreshes metadata often, and a new member triggers a rebalance at once.
	p.Scenarios[0].Faults = []plan.Fault{{Kind: "rebalance", Group: "billing", Join: 1, At: 2 * time.Second}}
	res := runDuring(t, opts, p, time.Second, func() {
		if _, err := kadm.NewClient(client).UpdatePartitions(t.Context(), 6, "orders"); err != nil {
			t.Error(err)
			return
		}
		client.ForceMetadataRefresh()
		for p := range int32(6) {
			if err := client.ProduceSync(t.Context(),
				&kgo.Record{Topic: "orders", Partition: p, Value: []byte("of an application")}).FirstErr(); err != nil {
				t.Error(p, err)
			}
		}
	})
	if notes := strings.Join(res.Scenarios[0].Notes, "\n"); !strings.Contains(notes, "gained partitions") {
		t.Errorf("notes %q do not say what happened", notes)
	}
	if sc := res.Scenarios[0]; sc.Totals.Delivered != sc.Totals.Offered || sc.Ledger[0].Corrupt != 3 {
		t.Errorf("%d records delivered, want %d; %+v", sc.Totals.Delivered, sc.Totals.Offered, sc.Ledger[0])
	}
}
