package protocol

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
)

// featuresOf returns the features in an ApiVersions response.
func featuresOf(c *harness.RawConn, version int16) (supported, finalized string, epoch int64) {
	c.T.Helper()
	var resp wire.APIVersionsResponse
	c.Call(version, &wire.APIVersionsRequest{ClientSoftwareName: []byte("raw"), ClientSoftwareVersion: []byte("1")}, &resp)
	if resp.ErrorCode != wire.CodeNone {
		c.T.Fatal(resp.ErrorCode)
	}
	var s, f strings.Builder
	for _, x := range resp.SupportedFeatures {
		fmt.Fprintf(&s, "%s %d-%d ", x.Name, x.MinVersion, x.MaxVersion)
	}
	for _, x := range resp.FinalizedFeatures {
		fmt.Fprintf(&f, "%s %d-%d ", x.Name, x.MinVersionLevel, x.MaxVersionLevel)
	}
	return s.String(), f.String(), resp.FinalizedFeaturesEpoch
}

// groupVersion returns the expected entry for group.version, which is advertised only with the APIs that it implies.
func groupVersion(c *harness.RawConn, supported, finalized string) (string, string) {
	var resp wire.APIVersionsResponse
	c.Call(0, &wire.APIVersionsRequest{}, &resp)
	for _, k := range resp.APIKeys {
		if k.Key == wire.KeyConsumerGroupHeartbeat {
			return "group.version 0-1 " + supported, "group.version 1-1 " + finalized
		}
	}
	return supported, finalized
}

// A finalized level is advertised and survives a restart. The advertised level never exceeds the one that the broker
// started with.
func TestFeatures(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.Start(t, dir)
	c := harness.Dial(t, b.Endpoint)
	is := func(version int16, wantSupported, wantFinalized string) {
		t.Helper()
		wantSupported, wantFinalized = groupVersion(c, wantSupported, wantFinalized)
		if s, f, _ := featuresOf(c, version); s != wantSupported && version == 4 || f != wantFinalized {
			t.Errorf("supported %q, want %q; finalized %q, want %q", s, wantSupported, f, wantFinalized)
		}
	}
	const supported, fresh = "metadata.version 7-25 share.version 0-2 transaction.version 0-2 ",
		"metadata.version 25-25 share.version 2-2 transaction.version 2-2 "
	is(4, supported, fresh)
	is(3, "", fresh)
	if s, _, _ := featuresOf(c, 3); s != "metadata.version 7-25 " { // older clients reject a minimum level of 0 (KAFKA-17011)
		t.Errorf("version 3: %q", s)
	}
	if s, f, epoch := featuresOf(c, 2); s != "" || f != "" || epoch != -1 {
		t.Errorf("version 2: %q, %q, %d", s, f, epoch)
	}
	type update = wire.UpdateFeaturesRequestUpdate
	ask := func(version int16, validateOnly bool, u ...update) wire.UpdateFeaturesResponse {
		var resp wire.UpdateFeaturesResponse
		c.Call(version, &wire.UpdateFeaturesRequest{FeatureUpdates: u, ValidateOnly: validateOnly}, &resp)
		if resp.ErrorCode != wire.CodeNone && (resp.ErrorMessage == nil || len(resp.Results) > 0) {
			t.Errorf("%+v", resp)
		}
		return resp
	}
	for what, bad := range map[string]struct {
		version int16
		updates []update
		want    wire.ErrorCode
	}{
		"unknown": {1, []update{{Feature: "no.such", MaxVersionLevel: 1, UpgradeType: 1}}, wire.CodeInvalidUpdateVersion},
		"too high": {1, []update{{Feature: "transaction.version", MaxVersionLevel: 3, UpgradeType: 1}},
			wire.CodeInvalidUpdateVersion},
		"too low": {1, []update{{Feature: "metadata.version", MaxVersionLevel: 6, UpgradeType: 2}},
			wire.CodeInvalidUpdateVersion},
		"downgrade without the flag": {1, []update{{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 1}},
			wire.CodeInvalidUpdateVersion},
		"downgrade, v0": {0, []update{{Feature: "transaction.version", MaxVersionLevel: 1}}, wire.CodeInvalidUpdateVersion},
		"unknown upgrade type": {2, []update{{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 9}},
			wire.CodeInvalidUpdateVersion},
		"twice": {2, []update{{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2},
			{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2}}, wire.CodeInvalidRequest},
		"one is wrong": {2, []update{{Feature: "transaction.version", MaxVersionLevel: 1, UpgradeType: 2},
			{Feature: "no.such", MaxVersionLevel: 1, UpgradeType: 1}}, wire.CodeInvalidUpdateVersion},
	} {
		if resp := ask(bad.version, false, bad.updates...); resp.ErrorCode != bad.want {
			t.Errorf("%s: %v, want %v", what, resp.ErrorCode, bad.want)
		}
	}
	if resp := ask(1, true, update{Feature: "transaction.version", MaxVersionLevel: 1,
		UpgradeType: 2}); resp.ErrorCode != wire.CodeNone || len(resp.Results) != 1 {
		t.Errorf("%+v", resp)
	}
	is(4, supported, fresh) // nothing has changed so far
	if resp := ask(0, false, update{Feature: "transaction.version", MaxVersionLevel: 1,
		AllowDowngrade: true}); resp.ErrorCode != wire.CodeNone || len(resp.Results) != 1 {
		t.Errorf("%+v", resp)
	}
	const down = "metadata.version 25-25 share.version 2-2 transaction.version 1-1 "
	is(4, supported, down)
	_, _, before := featuresOf(c, 4)
	b.Stop()
	b = harness.Start(t, dir)
	c = harness.Dial(t, b.Endpoint)
	is(4, supported, down)
	if resp := ask(2, false, update{Feature: "transaction.version", MaxVersionLevel: 2,
		UpgradeType: 1}); resp.ErrorCode != wire.CodeNone || len(resp.Results) != 0 {
		t.Errorf("%+v", resp)
	}
	is(4, supported, down) // the coordinator started with 1
	if _, _, after := featuresOf(c, 4); before <= 0 || after != before+1 {
		t.Errorf("the epoch goes from %d to %d", before, after)
	}
	b.Stop()
	b = harness.Start(t, dir)
	c = harness.Dial(t, b.Endpoint)
	is(4, supported, fresh)
}

func TestDescribeQuorum(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	ask := func(version int16, topic string, partition int32) (wire.DescribeQuorumResponse, wire.DescribeQuorumResponsePartition) {
		var resp wire.DescribeQuorumResponse
		c.Call(version, &wire.DescribeQuorumRequest{Topics: []wire.DescribeQuorumRequestTopic{{Name: topic,
			Partitions: []wire.DescribeQuorumRequestPartition{{PartitionIndex: partition}}}}}, &resp)
		return resp, resp.Topics[0].Partitions[0]
	}
	_, first := ask(0, "__cluster_metadata", 0)
	c.CreateTopic("t", 1)
	for v := int16(0); v <= 2; v++ {
		resp, p := ask(v, "__cluster_metadata", 0)
		if p.ErrorCode != wire.CodeNone || p.LeaderID != 1 || len(p.CurrentVoters) != 1 ||
			p.CurrentVoters[0].ReplicaID != 1 || len(p.Observers) != 0 ||
			p.HighWatermark <= first.HighWatermark || p.CurrentVoters[0].LogEndOffset < p.HighWatermark ||
			v > 0 != (p.CurrentVoters[0].LastFetchTimestamp > 0) {
			t.Errorf("version %d: %+v", v, p)
		}
		if v == 2 != (len(resp.Nodes) == 1 && fmt.Sprintf("127.0.0.1:%d", resp.Nodes[0].Listeners[0].Port) == b.Endpoint) {
			t.Errorf("version %d: %+v", v, resp.Nodes)
		}
	}
	if _, p := ask(2, "t", 0); p.ErrorCode != wire.CodeUnknownTopicOrPartition || p.LeaderID != 0 || p.ErrorMessage == nil {
		t.Errorf("%+v", p)
	}
	if _, p := ask(1, "__cluster_metadata", 1); p.ErrorCode != wire.CodeUnknownTopicOrPartition {
		t.Errorf("%+v", p)
	}
}
