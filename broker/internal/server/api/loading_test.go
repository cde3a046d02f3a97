package api

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/wire"
)

// loading returns a directory whose coordinators never finish loading.
func loading[C coordinators.Coordinator](t *testing.T, p *partition.Partition) *coordinators.Directory[C] {
	d := coordinators.New(coordinators.Options[C]{
		Logger: slog.New(slog.DiscardHandler), IsCoordinator: func(string) bool { return true },
		Open: func(ctx context.Context, _ partition.Leadership) (none C, err error) {
			<-ctx.Done()
			return none, ctx.Err()
		},
	})
	t.Cleanup(d.Close)
	d.SetPartitionCount(1)
	d.Update(0, p)
	return d
}

// A request waits once for a loading coordinator, however many groups it names.
func TestLoadingCoordinatorIsAwaitedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		topic, err := f.Topics.Create(t.Context(), topics.Spec{Name: "t", Partitions: 1})
		if err != nil {
			t.Fatal(err)
		}
		p, err := topic.Partition(0)
		if err != nil {
			t.Fatal(err)
		}
		f.Groups, f.Txns.Local = loading[*group.Coordinator](t, p), loading[*txn.Coordinator](t, p)
		var names []string
		var fetched []wire.OffsetFetchRequestGroup
		for i := range 1000 {
			names = append(names, fmt.Sprint(i))
			fetched = append(fetched, wire.OffsetFetchRequestGroup{GroupID: names[i]})
		}
		for _, x := range []struct {
			version int16
			req     wire.Message
		}{
			{9, &wire.OffsetFetchRequest{Groups: fetched}}, {5, &wire.DescribeGroupsRequest{Groups: names}},
			{2, &wire.DeleteGroupsRequest{GroupIDs: names}},
			{0, &wire.DescribeTransactionsRequest{TransactionalIDs: names}}, {1, &wire.ConsumerGroupDescribeRequest{GroupIDs: names}},
		} {
			begin := time.Now() // synctest's clock advances only in waits
			f.call(t, x.version, x.req, wire.NewResponse(x.req.Key()))
			if took := time.Since(begin); took > 10*time.Second {
				t.Errorf("%v waits for %v", x.req.Key(), took)
			}
		}
	})
}
