package broker

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/wire"
)

func TestStartingBrokerHasNoIntactReplica(t *testing.T) {
	c, err := config.Load(config.Sources{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	handle := (&membership{config: c}).clusterOptions(nil, nil).Repair
	body, err := handle(t.Context(), rpc.CallInspectReplica, rpc.Encode(rpc.InspectReplica{}))
	var report rpc.ReplicaReport
	if err != nil || rpc.Decode(body, &report) != nil || report.Intact {
		t.Errorf("%+v, %v", report, err)
	}
}

func TestStartingBrokerRefusesWithACode(t *testing.T) {
	c, err := config.Load(config.Sources{DataDir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	o := (&membership{config: c}).clusterOptions(nil, nil)
	errs := map[string]error{}
	_, errs["a digest"] = o.Verify(t.Context(), rpc.CallDigest, nil)
	_, errs["a schema fetch"] = o.Schemas(t.Context(), rpc.CallSchemaFetch, nil)
	_, errs["a share partition"] = o.Shares(t.Context(), rpc.CallShareOpen, nil)
	_, errs["the console"] = o.Observe(t.Context(), nil)
	_, errs["tiered storage"] = o.Tier(rpc.CallLocalOffsets, nil)
	for call, err := range errs {
		if !transport.HasCode(err, wire.CodeBrokerNotAvailable) {
			t.Errorf("%s: %v", call, err)
		}
	}
}
