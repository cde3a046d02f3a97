package protocol

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
)

// deleteTopicAt sends a DeleteTopics request to one broker.
func deleteTopicAt(t *testing.T, addr string, version int16, topic string) wire.ErrorCode {
	t.Helper()
	req := wire.DeleteTopicsRequest{TopicNames: []string{topic}, TimeoutMs: int32(harness.Timeout.Milliseconds())}
	if version >= 6 {
		req.TopicNames, req.Topics = nil, []wire.DeleteTopicsRequestTopic{{Name: &topic}}
	}
	var resp wire.DeleteTopicsResponse
	harness.Dial(t, addr).Call(version, &req, &resp)
	if len(resp.Topics) != 1 || deref(resp.Topics[0].Name) != topic {
		t.Fatalf("version %d: %+v", version, resp)
	}
	return resp.Topics[0].ErrorCode
}

// The topics of the coordinators and of the schema registry cannot be deleted, by name or by ID.
func TestBrokersOwnTopicsAreNotDeleted(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	ctx, adm := harness.Context(t), b.Admin()
	b.CreateTopic("_schemas", "cleanup.policy=compact", "schema.registry.managed=true")
	var offsets kadm.Offsets
	offsets.Add(kadm.Offset{Topic: "_schemas", At: 0, LeaderEpoch: -1})
	harness.Must(t, adm.CommitAllOffsets(ctx, "g", offsets))
	all, err := adm.ListTopicsWithInternal(ctx)
	harness.Must(t, err)
	for _, c := range []struct {
		name         string
		byName, byID wire.ErrorCode
	}{
		{"__consumer_offsets", wire.CodeInvalidTopicException, wire.CodeUnknownTopicID},
		{"_schemas", wire.CodePolicyViolation, wire.CodePolicyViolation},
	} {
		if !all.Has(c.name) {
			t.Fatalf("%s does not exist", c.name)
		}
		for requested, want := range map[wire.DeleteTopicsRequestTopic]wire.ErrorCode{
			{Name: &c.name}: c.byName, {TopicID: wire.UUID(all[c.name].ID)}: c.byID,
		} {
			var resp wire.DeleteTopicsResponse
			req := wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopic{requested}, TimeoutMs: int32(harness.Timeout.Milliseconds())}
			harness.Dial(t, b.Endpoint).Call(6, &req, &resp)
			if len(resp.Topics) != 1 || resp.Topics[0].ErrorCode != want {
				t.Errorf("%s, as %+v: %+v, want %v", c.name, requested, resp.Topics, want)
			}
		}
	}
}

// delete.topic.enable=false stops super users and the console too, until a dynamic value overrides it.
func TestDeletionGuard(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t, "delete.topic.enable=false")
	id := b.SeedTopic("orders", "kept")
	for version := int16(1); version <= 6; version++ {
		want := wire.CodeTopicDeletionDisabled
		if version < 3 {
			want = wire.CodeInvalidRequest
		}
		if got := deleteTopicAt(t, b.Endpoint, version, "orders"); got != want {
			t.Errorf("version %d: %v, want %v", version, got, want)
		}
	}
	if err := b.Root.DeleteTopicByID(t.Context(), id); !errors.Is(err, kerr.TopicDeletionDisabled) {
		t.Errorf("by ID: %v", err)
	}
	b.Visitor().Submit(harness.FormURL("delete-topic", "topic", "orders", "id", id), "confirm", "orders").
		Want(http.StatusBadRequest, "delete.topic.enable=true")
	b.Visitor().Get("/console/topics/orders").Want(http.StatusOK, "kept")

	if _, err := b.Root.AlterSettings(t.Context(), admin.Resource{},
		map[string]string{"delete.topic.enable": "true"}, nil, false); err != nil {
		t.Fatal(err)
	}
	if got := deleteTopicAt(t, b.Endpoint, 6, "orders"); got != wire.CodeNone {
		t.Errorf("after enabling it: %v", got)
	}
}

// The setting of the receiving broker protects a topic, and so does that of the controller.
func TestDeletionGuardInCluster(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	cl, root := c.Client(), harness.Connect(t, c.Brokers[0].Endpoint)
	harness.CreateReplicated(t, kadm.NewClient(cl), 1, "orders")
	controller := harness.AwaitController(t, cl)
	receiver := controller%3 + 1
	for _, guarded := range []int32{receiver, controller} {
		on := admin.Resource{Broker: fmt.Sprint(guarded)}
		set := func(value string) {
			if _, err := root.AlterSettings(t.Context(), on, map[string]string{"delete.topic.enable": value}, nil, false); err != nil {
				t.Fatal(err)
			}
			testenv.Eventually(t, "the broker applies the setting", func() bool {
				got, err := root.Settings(t.Context(), on, true, "delete.topic.enable")
				return err == nil && len(got) == 1 && got[0].Value == value
			})
		}
		set("false")
		got := deleteTopicAt(t, c.Brokers[receiver-1].Endpoint, 6, "orders")
		if got != wire.CodeTopicDeletionDisabled && harness.AwaitController(t, cl) == controller {
			t.Errorf("broker %d of controller %d, with the guard on broker %d: %v", receiver, controller, guarded, got)
		}
		set("true")
	}
}
