package broker_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
)

// A producer fills the disks of a leader and its followers, and a consumer then commits until that is refused too. Each
// remedy of the manual must still free all disks.
func TestClientsCannotTakeTheWholeReserve(t *testing.T) {
	t.Parallel()
	const reserve, capacity = 4 << 20, 14 << 20
	for name, remedy := range map[string]func(*testing.T, *kadm.Client) error{
		"retention": func(t *testing.T, adm *kadm.Client) error {
			r, err := adm.AlterTopicConfigs(within(t, testTimeout), []kadm.AlterConfig{{Name: "retention.ms", Value: new("1")}}, "orders")
			if err != nil {
				return err
			}
			return r[0].Err
		},
		"deletion": func(t *testing.T, adm *kadm.Client) error {
			_, err := adm.DeleteTopic(within(t, testTimeout), "orders")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := newCluster(t, memDir, fmt.Sprint("log.reserve.bytes=", reserve), "log.retention.check.interval.ms=50",
				"offsets.topic.num.partitions=1", "offset.metadata.max.bytes=30000", "replica.fetch.backoff.ms=20")
			for _, dir := range c.dirs {
				diskOf(dir).(*disk.Mem).Capacity = capacity
			}
			adm := kadm.NewClient(c.startAll().client())
			createReplicated(t, adm, 1, "orders")
			var conns []*rawConn
			for _, b := range c.brokers {
				conns = append(conns, dial(t, b.addr))
			}
			free := func() (all []int64) {
				for _, dir := range c.dirs {
					n, _ := diskOf(dir).Free(dir)
					all = append(all, n)
				}
				return all
			}
			var offsets kadm.Offsets
			offsets.Add(kadm.Offset{Topic: "orders", LeaderEpoch: -1})
			if err := adm.CommitAllOffsets(within(t, testTimeout), "g", offsets); err != nil {
				t.Fatal(err)
			}

			// Leadership moves as the disks fill, so each request goes to all brokers.
			produce := produceRequest("orders", 0, built(-1, 0, 0, strings.Repeat("x", 100_000)))
			commit := new(wire.OffsetCommitRequest)
			commit.Default()
			commit.GroupID, commit.Topics = "g", []wire.OffsetCommitRequestTopic{{Name: "orders",
				Partitions: []wire.OffsetCommitRequestPartition{{CommittedMetadata: new(strings.Repeat("m", 30_000))}}}}
			produce.Acks = 1
			fill := func(what string, floor int64, send func(*rawConn) wire.ErrorCode) {
				testenv.Eventually(t, what+" fill the disks", func() bool {
					for _, conn := range conns {
						for send(conn) == wire.CodeNone {
						}
					}
					return slices.Max(free()) < floor+400<<10
				})
				if least := slices.Min(free()); least < floor-100<<10 {
					t.Fatalf("%s leave %d bytes, want %d", what, least, floor)
				}
			}
			fill("records", reserve, func(conn *rawConn) wire.ErrorCode {
				var resp wire.ProduceResponse
				conn.call(9, produce, &resp)
				return resp.Topics[0].Partitions[0].ErrorCode
			})
			fill("commits", reserve/2, func(conn *rawConn) wire.ErrorCode {
				var resp wire.OffsetCommitResponse
				conn.call(8, commit, &resp)
				return resp.Topics[0].Partitions[0].ErrorCode
			})

			if err := remedy(t, adm); err != nil {
				t.Fatal(err)
			}
			testenv.Eventually(t, "all disks have space", func() bool { return slices.Min(free()) > reserve+1<<20 })
		})
	}
}
