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
	if _, err := o.Verify(t.Context(), rpc.CallDigest, nil); !transport.HasCode(err, wire.CodeBrokerNotAvailable) {
		t.Errorf("a digest: %v", err)
	}
	if _, err := o.Schemas(t.Context(), rpc.CallSchemaFetch, nil); !transport.HasCode(err, wire.CodeNotLeaderOrFollower) {
		t.Errorf("a schema fetch: %v", err)
	}
}
