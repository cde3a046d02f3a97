package api

import (
	"errors"
	"net"
	"testing"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// A broker that is still starting closes connections with net.ErrClosed, which package listen does not log, and does
// not count their requests as malformed.
func TestStarting(t *testing.T) {
	f := newFixture(t)
	f.Server.Topics = nil
	frame := listen.NewRequestBuffer(frameOf(12, &wire.FetchRequest{}))
	defer frame.Release()
	if _, err := f.session.Serve(t.Context(), frame); !errors.Is(err, net.ErrClosed) {
		t.Error(err)
	}
	if n := f.Requests.Malformed.Load(); n != 0 {
		t.Errorf("%d requests count as malformed", n)
	}
}

// allFenced is a cluster that has just restarted.
type allFenced struct{ clusterState }

func (allFenced) brokers(string, bool) []node { return nil }

// librdkafka never recovers from an empty list of brokers, and franz-go fails its records after an orderly close.
func TestMetadataNeverListsNoBrokers(t *testing.T) {
	f := newFixture(t)
	f.metadata.clusterState = allFenced{f.metadata.clusterState}
	for _, topics := range [][]wire.MetadataRequestTopic{nil, {{Name: new("unknown")}}} {
		frame := listen.NewRequestBuffer(frameOf(12, &wire.MetadataRequest{Topics: topics}))
		if _, err := f.session.Serve(t.Context(), frame); !errors.Is(err, listen.ErrReset) {
			t.Errorf("%d topics: %v", len(topics), err)
		}
		frame.Release()
	}
}
