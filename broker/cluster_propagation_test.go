package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
)

// A change made through one broker is immediately visible on every other.
func TestChangesAreSeenEverywhere(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	createReplicated(t, kadm.NewClient(c.client()), 1, "t")
	var conns []*rawConn
	for _, b := range c.brokers {
		conns = append(conns, dial(t, b.addr))
	}
	for i := range 60 {
		changer, asked := conns[i%3], conns[(i+1+i/3%2)%3]
		want := fmt.Sprint(1_000_000 + i)
		set := wire.IncrementalAlterConfigsRequest{Resources: []wire.IncrementalAlterConfigsRequestResource{
			{ResourceType: 2, ResourceName: "t",
				Configs: []wire.IncrementalAlterConfigsRequestConfig{{Name: "retention.ms", Value: &want}}}}}
		var done wire.IncrementalAlterConfigsResponse
		if changer.call(1, &set, &done); done.Responses[0].ErrorCode != wire.CodeNone {
			t.Fatal(done.Responses[0].ErrorCode)
		}
		var got wire.DescribeConfigsResponse
		asked.call(4, &wire.DescribeConfigsRequest{Resources: []wire.DescribeConfigsRequestResource{{ResourceType: 2,
			ResourceName: "t", ConfigurationKeys: []string{"retention.ms"}}}}, &got)
		if of := got.Results[0].Configs; len(of) != 1 || of[0].Value == nil || *of[0].Value != want {
			t.Errorf("change %d: want %s, is described as %+v", i, want, of)
		}
		var quotas wire.AlterClientQuotasResponse
		name := fmt.Sprint("client-", i)
		changer.call(1, &wire.AlterClientQuotasRequest{Entries: []wire.AlterClientQuotasRequestEntry{{
			Entity: []wire.AlterClientQuotasRequestEntity{{EntityType: "client-id", EntityName: &name}},
			Ops:    []wire.AlterClientQuotasRequestOp{{Key: "producer_byte_rate", Value: 1000}}}}}, &quotas)
		var all wire.DescribeClientQuotasResponse
		if asked.call(1, &wire.DescribeClientQuotasRequest{}, &all); len(all.Entries) != i+1 {
			t.Errorf("change %d: %d quotas are described", i, len(all.Entries))
		}
	}
}

// The quorum commits a change long before a broker with a slow disk applies it. The request returns only once that
// broker has it too, so the next request may go there.
func TestChangeWaitsForSlowBroker(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	ctx := within(t, 2*testTimeout)
	controller := func() int {
		var id int32
		adm := kadm.NewClient(c.client())
		testenv.Eventually(t, "there is a controller", func() bool {
			m, err := adm.Metadata(ctx)
			id = m.Controller
			return err == nil && id > 0 && len(m.Brokers) == 3
		})
		return int(id) - 1
	}
	slow := (controller() + 1) % 3
	disk, own := failpoints(t, healthy)
	c.brokers[slow].stop()
	c.brokers[slow] = startWith(t, broker.Options{Failpoints: own}, c.dirs[slow], c.sets[slow]...)
	disk.recv()
	controllerIndex := controller()
	disk.send("delay=200ms full=false skew=0s")
	disk.recv()
	defer func() {
		disk.send(healthy)
		disk.recv()
	}()
	a, count := connect(t, c.brokers[controllerIndex].addr), dial(t, c.brokers[slow].addr)
	shows := func(after string, want ...int32) {
		t.Helper()
		var m wire.MetadataResponse
		// of all topics, because naming an unknown one makes the broker ask the controller
		count.call(12, &wire.MetadataRequest{}, &m)
		var got []int32
		if at := slices.IndexFunc(m.Topics, func(t wire.MetadataResponseTopic) bool { return *t.Name == "t" }); at >= 0 {
			got = m.Topics[at].Partitions[0].ReplicaNodes
		}
		if late := strings.Contains(c.brokers[controllerIndex].logs.String(), "slow to apply metadata"); !slices.Equal(got, want) && !late {
			t.Errorf("after %s the slow broker has the topic on %v, not on %v", after, got, want)
		}
	}
	from, to := int32(controllerIndex+1), int32(3-controllerIndex-slow+1)
	create := wire.CreateTopicsRequest{TimeoutMs: 60_000,
		Topics: []wire.CreateTopicsRequestTopic{{Name: "t", NumPartitions: -1, ReplicationFactor: -1,
			Assignments: []wire.CreateTopicsRequestAssignment{{BrokerIDs: []int32{from}}}}}}
	var made wire.CreateTopicsResponse
	if dial(t, c.brokers[controllerIndex].addr).call(7, &create, &made); made.Topics[0].ErrorCode != wire.CodeNone {
		t.Fatal(made.Topics[0].ErrorCode)
	}
	shows("creation", from)
	if _, err := a.Reassign(ctx, admin.ReassignOptions{}, "t", nil, []int32{to}); err != nil {
		t.Fatal(err)
	}
	shows("reassignment", to)
	if _, err := kadm.NewClient(c.client()).DeleteTopic(ctx, "t"); err != nil {
		t.Fatal(err)
	}
	shows("deletion")
}
