package api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// Appending cannot grow a list beyond what a response can encode. A list that is already that long is described without
// its value.
func TestListSettingsStayEncodable(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	const name = "leader.replication.throttled.replicas"
	part := func(n int) string {
		var items []string
		for i := range 4000 {
			items = append(items, fmt.Sprintf("%d:1", 1000*(n+1)+i))
		}
		return strings.Join(items, ",")
	}
	described := func() *string {
		t.Helper()
		var resp wire.DescribeConfigsResponse
		f.call(t, 4, &wire.DescribeConfigsRequest{IncludeSynonyms: true, Resources: []wire.DescribeConfigsRequestResource{
			{ResourceType: wire.ConfigResourceTopic, ResourceName: "t", ConfigurationKeys: []string{name}}}}, &resp)
		return resp.Results[0].Configs[0].Value
	}
	add := func(value string) wire.ErrorCode {
		t.Helper()
		var resp wire.IncrementalAlterConfigsResponse
		f.call(t, 1, &wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{{ResourceType: wire.ConfigResourceTopic,
			ResourceName: "t",
			Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: name, ConfigOperation: int8(config.OpAppend),
				Value: &value}}}}}, &resp)
		return resp.Responses[0].ErrorCode
	}
	if got := add(part(0)); got != wire.CodeNone {
		t.Fatal(got)
	}
	if got := add(part(10)); got != wire.CodeInvalidConfig {
		t.Errorf("a list of twice the length: %v", got)
	}
	if got := described(); got == nil || *got != part(0) {
		t.Errorf("the list has changed")
	}
	long := part(0) + "," + part(10)
	set := []config.Change{{Name: name, Op: config.OpSet, Value: &long}}
	if err := f.Topics.Configs.IncrementalAlter(t.Context(), topics.Resource{Kind: topics.TopicResource, Name: "t"}, nil,
		set, false); err != nil {
		t.Fatal(err)
	}
	if got := described(); got != nil {
		t.Errorf("the described value has %d bytes", len(*got))
	}
}
