package protocol

import (
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kgo"
)

// KIP-599: mutations over the quota are rejected in versions that know the error, and only throttled in older ones.
// Each request uses its own connection, because a throttled connection is muted.
func TestMutationsHaveAQuota(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	var set wire.AlterClientQuotasResponse
	c.Call(1, &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
		Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: new("raw")}},
		Ops:    []wire.AlterClientQuotasRequestOp{{Key: "controller_mutation_rate", Value: 0.01}},
	}}}, &set)
	if set.Entries[0].ErrorCode != wire.CodeNone {
		t.Fatal(set)
	}
	create := func(version int16, name string, validateOnly bool) wire.CreateTopicsResponse {
		var resp wire.CreateTopicsResponse
		harness.Dial(t, b.Endpoint).Call(version,
			&wire.CreateTopicsRequest{ValidateOnly: validateOnly,
				Topics: []wire.CreateTopicsRequestTopic{{Name: name, NumPartitions: 3, ReplicationFactor: 1}}}, &resp)
		return resp
	}
	if r := create(7, "checked", true); r.Topics[0].ErrorCode != wire.CodeNone || r.ThrottleTimeMs != 0 {
		t.Errorf("validate only: %+v", r)
	}
	if r := create(7, "first", false); r.Topics[0].ErrorCode != wire.CodeNone || r.ThrottleTimeMs <= 0 {
		t.Errorf("the first: %v, %d ms", r.Topics[0].ErrorCode, r.ThrottleTimeMs)
	}
	if r := create(7, "second", false); r.Topics[0].ErrorCode != wire.CodeThrottlingQuotaExceeded ||
		r.ThrottleTimeMs <= 0 || r.Topics[0].ErrorMessage == nil {
		t.Errorf("the second: %v, %d ms", r.Topics[0].ErrorCode, r.ThrottleTimeMs)
	}
	if r := create(5, "old", false); r.Topics[0].ErrorCode != wire.CodeNone || r.ThrottleTimeMs <= 0 {
		t.Errorf("an old version: %v, %d ms", r.Topics[0].ErrorCode, r.ThrottleTimeMs)
	}
	grow := func(version int16, n int32) wire.CreatePartitionsResponse {
		var resp wire.CreatePartitionsResponse
		harness.Dial(t, b.Endpoint).Call(version,
			&wire.CreatePartitionsRequest{Topics: []wire.CreatePartitionsRequestTopic{{Name: "t", Count: n}}}, &resp)
		return resp
	}
	if r := grow(3, 3); r.Results[0].ErrorCode != wire.CodeThrottlingQuotaExceeded || r.ThrottleTimeMs <= 0 {
		t.Errorf("%+v", r)
	}
	if r := grow(2, 3); r.Results[0].ErrorCode != wire.CodeNone || r.ThrottleTimeMs <= 0 {
		t.Errorf("%+v", r)
	}
	remove := func(version int16, name string) wire.DeleteTopicsResponse {
		req := &wire.DeleteTopicsRequest{TopicNames: []string{name}}
		if version >= 6 {
			req = &wire.DeleteTopicsRequest{Topics: []wire.DeleteTopicsRequestTopic{{Name: &name}}}
		}
		var resp wire.DeleteTopicsResponse
		harness.Dial(t, b.Endpoint).Call(version, req, &resp)
		return resp
	}
	for v := int16(5); v <= 6; v++ {
		if r := remove(v, "t"); r.Topics[0].ErrorCode != wire.CodeThrottlingQuotaExceeded || r.ThrottleTimeMs <= 0 {
			t.Errorf("%+v", r)
		}
	}
	if r := remove(4, "t"); r.Topics[0].ErrorCode != wire.CodeNone || r.ThrottleTimeMs <= 0 {
		t.Errorf("%+v", r)
	}
	var all wire.MetadataResponse
	harness.Dial(t, b.Endpoint).Call(12, &wire.MetadataRequest{}, &all)
	if len(all.Topics) != 2 {
		t.Errorf("%d topics, want first and old", len(all.Topics))
	}
	all = wire.MetadataResponse{}
	harness.Dial(t, b.Endpoint).Call(12, &wire.MetadataRequest{AllowAutoTopicCreation: true,
		Topics: []wire.MetadataRequestTopic{{Name: new("needed")}}}, &all)
	if all.Topics[0].ErrorCode != wire.CodeNone || all.ThrottleTimeMs <= 0 {
		t.Errorf("an auto-created topic: %v, %d ms", all.Topics[0].ErrorCode, all.ThrottleTimeMs)
	}
}

func TestDeleteTopicsRules(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("a", 1)
	c.CreateTopic("b", 1)
	var all wire.MetadataResponse
	c.Call(12, &wire.MetadataRequest{}, &all)
	a, id := "a", all.Topics[1].TopicID
	type in = wire.DeleteTopicsRequestTopic
	var resp wire.DeleteTopicsResponse
	ask := func(topics ...in) {
		resp = wire.DeleteTopicsResponse{}
		c.Call(6, &wire.DeleteTopicsRequest{Topics: topics}, &resp)
	}
	ask(in{Name: &a}, in{TopicID: all.Topics[0].TopicID}, in{}, in{Name: &a, TopicID: id}, in{TopicID: wire.UUID{9}}, in{TopicID: id})
	var got []wire.ErrorCode
	for _, x := range resp.Topics {
		got = append(got, x.ErrorCode)
	}
	// A topic named by both name and ID gets one result and is not deleted.
	if want := []wire.ErrorCode{wire.CodeInvalidRequest, wire.CodeInvalidRequest, wire.CodeInvalidRequest,
		wire.CodeUnknownTopicID, wire.CodeNone}; !slices.Equal(got, want) {
		t.Fatalf("%v, want %v", got, want)
	}
	if first := resp.Topics[0]; first.TopicID != all.Topics[0].TopicID {
		t.Errorf("%+v", first)
	}
	if last := resp.Topics[4]; *last.Name != "b" || last.TopicID != id {
		t.Errorf("%+v", last)
	}
	ask(in{Name: &a})
	if resp.Topics[0].ErrorCode != wire.CodeNone {
		t.Errorf("%+v", resp)
	}
}

// KIP-13: a request over the quota succeeds, and its response has the throttle time. Until that has passed, the
// client's fetches are empty on every connection.
func TestBytesHaveAQuota(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	harness.Dial(t, b.Endpoint).CreateTopic("t", 1)
	var set wire.AlterClientQuotasResponse
	harness.Dial(t, b.Endpoint).Call(1, &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
		Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: new("raw")}},
		Ops:    []wire.AlterClientQuotasRequestOp{{Key: "producer_byte_rate", Value: 1000}, {Key: "consumer_byte_rate", Value: 1000}},
	}}}, &set)
	if set.Entries[0].ErrorCode != wire.CodeNone {
		t.Fatalf("%+v", set)
	}
	records := harness.Batch(-1, 0, 0, strings.Repeat("x", 100_000))
	var produced wire.ProduceResponse
	harness.Dial(t, b.Endpoint).Call(9, harness.ProduceRequest("t", 0, records), &produced)
	if produced.ThrottleTimeMs <= 0 || produced.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
		t.Errorf("produced: %+v", produced)
	}
	var fetched wire.FetchResponse
	harness.Dial(t, b.Endpoint).Call(11, harness.FetchRequest("t", 0, 0), &fetched)
	if fetched.ThrottleTimeMs <= 0 || len(fetched.Topics[0].Partitions[0].Records) != len(records) {
		t.Errorf("fetched: throttled for %d ms, %d topics", fetched.ThrottleTimeMs, len(fetched.Topics))
	}
	fetched.Reset()
	harness.Dial(t, b.Endpoint).Call(11, harness.FetchRequest("t", 0, 0), &fetched)
	if fetched.ThrottleTimeMs <= 0 || len(fetched.Topics) != 0 {
		t.Errorf("fetched again: throttled for %d ms, %d topics", fetched.ThrottleTimeMs, len(fetched.Topics))
	}
}

// At 1,000 bytes/s, a response holds at most the default window's ten seconds of data.
func TestFetchIsLimitedToTheQuotaWindow(t *testing.T) {
	t.Parallel()
	c := harness.Dial(t, harness.Start(t, harness.MemDir(t)).Endpoint)
	c.CreateTopic("t", 1)
	records := harness.Batch(-1, 0, 0, strings.Repeat("x", 3000))
	for range 20 {
		c.Call(9, harness.ProduceRequest("t", 0, records), new(wire.ProduceResponse))
	}
	c.Call(1, &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
		Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: new("raw")}},
		Ops:    []wire.AlterClientQuotasRequestOp{{Key: "consumer_byte_rate", Value: 1000}},
	}}}, new(wire.AlterClientQuotasResponse))
	var fetched wire.FetchResponse
	c.Call(11, harness.FetchRequest("t", 0, 0), &fetched)
	if n := len(fetched.Topics[0].Partitions[0].Records); n < 3*len(records) || n > 10_000 || fetched.ThrottleTimeMs != 0 {
		t.Errorf("%d bytes, throttled for %d ms; want three batches of %d bytes and no throttling", n, fetched.ThrottleTimeMs, len(records))
	}
}

// An operator sets and removes a quota, and a franz-go producer is throttled in between.
func TestQuotaThrottlesProducer(t *testing.T) {
	t.Parallel()
	b, ctx := harness.Start(t, harness.MemDir(t)), harness.Context(t)
	harness.Dial(t, b.Endpoint).CreateTopic("t", 1)
	a := harness.Connect(t, b.Endpoint)
	produce := func(client string) int32 {
		h := &harness.ThrottleCounter{}
		c := b.Client(kgo.ClientID(client), kgo.WithHooks(h), kgo.DefaultProduceTopic("t"))
		if err := c.ProduceSync(ctx, kgo.SliceRecord([]byte(strings.Repeat("x", 100_000)))).FirstErr(); err != nil {
			t.Fatal(err)
		}
		return h.N.Load()
	}
	backfill := admin.Entity{"client-id": "backfill"}
	if rows, err := a.AlterQuotas(ctx, backfill, map[string]float64{"producer_byte_rate": 5000}, nil,
		true); err != nil || rows[0].Done != "could_be_set" || produce("backfill") != 0 {
		t.Errorf("validate only: %+v, %v, or the quota took effect", rows, err)
	}
	if _, err := a.AlterQuotas(ctx, backfill, map[string]float64{"producer_byte_rate": 5000}, nil, false); err != nil {
		t.Fatal(err)
	}
	if produce("backfill") == 0 {
		t.Error("twenty seconds' worth of data at once was not throttled")
	}
	if produce("other") != 0 {
		t.Error("another client was throttled")
	}
	if rows, err := a.AlterQuotas(ctx, backfill, nil, []string{"producer_byte_rate"}, false); err != nil ||
		rows[0].Done != "removed" || rows[0].Value != 5000 {
		t.Errorf("%+v, %v", rows, err)
	}
	if produce("backfill") != 0 {
		t.Error("throttled without a quota")
	}
}
