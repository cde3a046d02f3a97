package durability

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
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
			r, err := adm.AlterTopicConfigs(harness.Context(t), []kadm.AlterConfig{{Name: "retention.ms", Value: new("1")}}, "orders")
			if err != nil {
				return err
			}
			return r[0].Err
		},
		"deletion": func(t *testing.T, adm *kadm.Client) error {
			_, err := adm.DeleteTopic(harness.Context(t), "orders")
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := harness.NewCluster(t, harness.MemDir, fmt.Sprint("log.reserve.bytes=", reserve), "log.retention.check.interval.ms=50",
				"offsets.topic.num.partitions=1", "offset.metadata.max.bytes=30000", "replica.fetch.backoff.ms=20")
			for _, dir := range c.Dirs {
				harness.DiskOf(dir).(*disk.Mem).Capacity = capacity
			}
			adm := kadm.NewClient(c.StartAll().Client())
			harness.CreateReplicated(t, adm, 1, "orders")
			var conns []*harness.RawConn
			for _, b := range c.Brokers {
				conns = append(conns, harness.Dial(t, b.Endpoint))
			}
			free := func() (all []int64) {
				for _, dir := range c.Dirs {
					n, _ := harness.DiskOf(dir).Free(dir)
					all = append(all, n)
				}
				return all
			}
			var offsets kadm.Offsets
			offsets.Add(kadm.Offset{Topic: "orders", LeaderEpoch: -1})
			if err := adm.CommitAllOffsets(harness.Context(t), "g", offsets); err != nil {
				t.Fatal(err)
			}

			// Leadership moves as the disks fill, so each request goes to all brokers.
			produce := harness.ProduceRequest("orders", 0, harness.Batch(-1, 0, 0, strings.Repeat("x", 100_000)))
			commit := new(wire.OffsetCommitRequest)
			commit.Default()
			commit.GroupID, commit.Topics = "g", []wire.OffsetCommitRequestTopic{{Name: "orders",
				Partitions: []wire.OffsetCommitRequestPartition{{CommittedMetadata: new(strings.Repeat("m", 30_000))}}}}
			produce.Acks = 1
			fill := func(what string, floor int64, send func(*harness.RawConn) wire.ErrorCode) {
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
			fill("records", reserve, func(conn *harness.RawConn) wire.ErrorCode {
				var resp wire.ProduceResponse
				conn.Call(9, produce, &resp)
				return resp.Topics[0].Partitions[0].ErrorCode
			})
			fill("commits", reserve/2, func(conn *harness.RawConn) wire.ErrorCode {
				var resp wire.OffsetCommitResponse
				conn.Call(8, commit, &resp)
				return resp.Topics[0].Partitions[0].ErrorCode
			})

			if err := remedy(t, adm); err != nil {
				t.Fatal(err)
			}
			testenv.Eventually(t, "all disks have space", func() bool { return slices.Min(free()) > reserve+1<<20 })
		})
	}
}
