//go:build e2e

package durability

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sys/unix"
)

func TestFullDisk(t *testing.T) {
	t.Parallel()
	dir := harness.MountTmpfs(t, 32<<20)
	b := harness.Start(t, filepath.Join(dir, "data"), "log.reserve.bytes=2097152")
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 1)
	produce := func() wire.ProduceResponsePartition {
		t.Helper()
		var resp wire.ProduceResponse
		c.Call(9, harness.ProduceRequest("t", 0, harness.Batch(-1, 0, 0, strings.Repeat("x", 500_000))), &resp)
		return resp.Topics[0].Partitions[0]
	}
	if p := produce(); p.ErrorCode != wire.CodeNone {
		t.Fatal(p)
	}
	ballast := filepath.Join(dir, "ballast")
	fill(t, ballast, dir, 4<<20)
	taken := fillsUp(c, "t", produce, 100)
	var committed wire.OffsetCommitResponse
	commit := new(wire.OffsetCommitRequest)
	commit.Default()
	commit.GroupID, commit.Topics = "g",
		[]wire.OffsetCommitRequestTopic{{Name: "t", Partitions: []wire.OffsetCommitRequestPartition{{CommittedOffset: 1}}}}
	c.Call(8, commit, &committed)
	if committed.Topics[0].Partitions[0].ErrorCode != wire.CodeNone {
		t.Errorf("offset commit failed despite the reserve: %v", committed.Topics[0].Partitions[0].ErrorCode)
	}
	if err := os.Remove(ballast); err != nil {
		t.Fatal(err)
	}
	if p := produce(); p.ErrorCode != wire.CodeNone || p.BaseOffset != taken {
		t.Errorf("after space was freed: %+v, want offset %d", p, taken)
	}
}

// fill fills the file system until about the given number of bytes is free.
func fill(t *testing.T, path, dir string, leave int64) {
	t.Helper()
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		t.Fatal(err)
	}
	f, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Fallocate(int(f.Fd()), 0, 0, int64(st.Bavail)*st.Frsize-leave); err != nil {
		t.Fatal(err)
	}
}

func TestDescribeLogDirs(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	b := harness.Start(t, dir)
	c := harness.Dial(t, b.Endpoint)
	c.CreateTopic("t", 2)
	if err := b.Client(kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(),
		&kgo.Record{Topic: "t", Partition: 1, Value: make([]byte, 1000)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "counted", func() bool { // the size is updated just after the acknowledgement
		var resp wire.DescribeLogDirsResponse
		c.Call(1, &wire.DescribeLogDirsRequest{}, &resp)
		return resp.Results[0].Topics[0].Partitions[1].PartitionSize > 0
	})
	type topic = wire.DescribeLogDirsRequestTopic
	for v := int16(1); v <= 5; v++ {
		var resp wire.DescribeLogDirsResponse
		c.Call(v, &wire.DescribeLogDirsRequest{}, &resp)
		if len(resp.Results) != 1 || len(resp.Results[0].Topics) != 1 || len(resp.Results[0].Topics[0].Partitions) != 2 {
			t.Fatalf("version %d: %+v", v, resp)
		}
		d := resp.Results[0]
		if p := d.Topics[0].Partitions; d.LogDir != dir || d.ErrorCode != wire.CodeNone || p[0].PartitionSize != 0 ||
			p[1].PartitionSize < 1000 || p[1].OffsetLag != 0 {
			t.Errorf("version %d: %+v", v, d)
		}
		if v < 4 && d.TotalBytes != -1 || v >= 4 && (d.TotalBytes <= 0 || d.UsableBytes <= 0 || d.UsableBytes > d.TotalBytes) {
			t.Errorf("version %d: %d of %d bytes", v, d.UsableBytes, d.TotalBytes)
		}
		c.Call(v, &wire.DescribeLogDirsRequest{Topics: []topic{{Name: "t", Partitions: []int32{1, 1, 7}},
			{Name: "none", Partitions: []int32{0}}}}, &resp)
		if x := resp.Results[0].Topics; len(x) != 1 || len(x[0].Partitions) != 1 || x[0].Partitions[0].PartitionIndex != 1 {
			t.Errorf("version %d: %+v", v, x)
		}
		c.Call(v, &wire.DescribeLogDirsRequest{Topics: []topic{}}, &resp)
		if len(resp.Results) != 1 || len(resp.Results[0].Topics) != 0 {
			t.Errorf("version %d: %+v", v, resp)
		}
	}
}
