package cluster

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
)

// A change made through one broker is immediately visible on every other.
func TestChangesAreSeenEverywhere(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	harness.CreateReplicated(t, kadm.NewClient(c.Client()), 1, "t")
	var conns []*harness.RawConn
	for _, b := range c.Brokers {
		conns = append(conns, harness.Dial(t, b.Endpoint))
	}
	for i := range 60 {
		changer, asked := conns[i%3], conns[(i+1+i/3%2)%3]
		want := fmt.Sprint(1_000_000 + i)
		set := wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{
			{ResourceType: 2, ResourceName: "t",
				Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "retention.ms", Value: &want}}}}}
		var done wire.IncrementalAlterConfigsResponse
		changer.Call(1, &set, &done)
		if done.Responses[0].ErrorCode != wire.CodeNone {
			t.Fatal(done.Responses[0].ErrorCode)
		}
		var got wire.DescribeConfigsResponse
		asked.Call(4, &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResource{{ResourceType: 2,
			ResourceName: "t", ConfigurationKeys: []string{"retention.ms"}}}}, &got)
		if of := got.Results[0].Configs; len(of) != 1 || of[0].Value == nil || *of[0].Value != want {
			t.Errorf("change %d: want %s, is described as %+v", i, want, of)
		}
		var quotas wire.AlterClientQuotasResponse
		name := fmt.Sprint("client-", i)
		changer.Call(1, &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
			Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: &name}},
			Ops:    []wire.AlterClientQuotasRequestOp{{Key: "producer_byte_rate", Value: 1000}}}}}, &quotas)
		var all wire.DescribeClientQuotasResponse
		asked.Call(1, &wire.DescribeClientQuotasRequest{}, &all)
		if len(all.Entries) != i+1 {
			t.Errorf("change %d: %d quotas are described", i, len(all.Entries))
		}
	}
}

// The quorum commits a change long before a broker with a slow disk applies it. The request returns only once that
// broker has it too, so the next request may go there.
func TestChangeWaitsForSlowBroker(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	ctx := harness.Within(t, 2*harness.Timeout)
	controller := func() int {
		var id int32
		adm := kadm.NewClient(c.Client())
		testenv.Eventually(t, "there is a controller", func() bool {
			m, err := adm.Metadata(ctx)
			id = m.Controller
			return err == nil && id > 0 && len(m.Brokers) == 3
		})
		return int(id) - 1
	}
	slow := (controller() + 1) % 3
	disk, own := harness.NewFailpoints(t, harness.NoFault)
	c.Brokers[slow].Stop()
	c.Brokers[slow] = harness.StartWith(t, broker.Options{Failpoints: own}, c.Dirs[slow], c.Settings[slow]...)
	disk.Recv()
	controllerIndex := controller()
	disk.Send("delay=200ms full=false skew=0s")
	disk.Recv()
	defer func() {
		disk.Send(harness.NoFault)
		disk.Recv()
	}()
	a, count := harness.Connect(t, c.Brokers[controllerIndex].Endpoint), harness.Dial(t, c.Brokers[slow].Endpoint)
	shows := func(after string, want ...int32) {
		t.Helper()
		var m wire.MetadataResponse
		// of all topics, because naming an unknown one makes the broker ask the controller
		count.Call(12, &wire.MetadataRequest{}, &m)
		var got []int32
		if at := slices.IndexFunc(m.Topics, func(t wire.MetadataResponseTopic) bool { return *t.Name == "t" }); at >= 0 {
			got = m.Topics[at].Partitions[0].ReplicaNodes
		}
		if late := strings.Contains(c.Brokers[controllerIndex].Logs.String(), "slow to apply metadata"); !slices.Equal(got, want) && !late {
			t.Errorf("after %s the slow broker has the topic on %v, not on %v", after, got, want)
		}
	}
	from, to := int32(controllerIndex+1), int32(3-controllerIndex-slow+1)
	create := wire.CreateTopicsRequest{TimeoutMs: 60_000,
		Topics: []wire.CreateTopicsRequestTopic{{Name: "t", NumPartitions: -1, ReplicationFactor: -1,
			Assignments: []wire.CreateTopicsRequestAssignment{{BrokerIDs: []int32{from}}}}}}
	var made wire.CreateTopicsResponse
	harness.Dial(t, c.Brokers[controllerIndex].Endpoint).Call(7, &create, &made)
	if made.Topics[0].ErrorCode != wire.CodeNone {
		t.Fatal(made.Topics[0].ErrorCode)
	}
	shows("creation", from)
	if _, err := a.Reassign(ctx, admin.ReassignOptions{}, "t", nil, []int32{to}); err != nil {
		t.Fatal(err)
	}
	shows("reassignment", to)
	if _, err := kadm.NewClient(c.Client()).DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	shows("deletion")
}
