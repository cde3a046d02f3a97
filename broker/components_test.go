package broker

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/config"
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
