package broker_test

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"fmt"
	"hash/fnv"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/internal/launch"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// keepForever keeps the records of a released data directory. They are past their retention, and a broker would delete
// them within 30 s.
const keepForever = "log.retention.check.interval.ms=86400000"

// released unpacks a data directory that a released version wrote before it was killed.
func released(t *testing.T, commit string) (dir string) {
	t.Helper()
	f, err := os.Open(filepath.Join("testdata", "released", commit+".tar.gz"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	z, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	dir = memDir(t)
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if err == io.EOF {
			return dir
		}
		name := filepath.Join(dir, strings.TrimPrefix(filepath.Clean("/"+h.Name), "/data"))
		switch {
		case err != nil:
		case h.FileInfo().IsDir():
			err = diskOf(dir).MkdirAll(name)
		default:
			var b []byte
			if b, err = io.ReadAll(r); err == nil {
				err = writeFile(diskOf(dir), name, b)
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// sumsOf checksums the records of topics, by partition. It skips compacted topics, which only guarantee the latest
// record of each key.
func sumsOf(t *testing.T, addr string, but ...string) map[string]string {
	t.Helper()
	ctx := within(t, testTimeout)
	adm := kadm.NewClient(client(t, addr))
	ends, err := adm.ListEndOffsets(ctx)
	starts, serr := adm.ListStartOffsets(ctx)
	if err != nil || serr != nil || ends.Error() != nil {
		t.Fatal(err, serr, ends.Error())
	}
	out, left, from := map[string]string{}, 0, map[string]map[int32]kgo.Offset{}
	ends.Each(func(o kadm.ListedOffset) {
		begin, _ := starts.Lookup(o.Topic, o.Partition)
		if strings.HasPrefix(o.Topic, "__") || strings.Contains(strings.Join(but, " "), o.Topic) || o.Offset == begin.Offset {
			return
		}
		if from[o.Topic] == nil {
			from[o.Topic] = map[int32]kgo.Offset{}
		}
		from[o.Topic][o.Partition] = kgo.NewOffset().At(begin.Offset)
		left++
	})
	c := client(t, addr, kgo.ConsumePartitions(from), kgo.KeepControlRecords())
	sums := map[string]uint64{}
	for left > 0 {
		f := c.PollFetches(ctx)
		if err := f.Err(); err != nil {
			t.Fatal(err)
		}
		f.EachRecord(func(r *kgo.Record) {
			at := fmt.Sprintf("%s-%d", r.Topic, r.Partition)
			h := fnv.New64a()
			fmt.Fprint(h, sums[at], r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value, r.Headers, r.ProducerID)
			sums[at] = h.Sum64()
			if end, _ := ends.Lookup(r.Topic, r.Partition); r.Offset == end.Offset-1 {
				out[at] = fmt.Sprintf("%d %x", end.Offset, sums[at])
				left--
			}
		})
	}
	return out
}

// A standalone broker with a released data directory grows into a cluster of three under load. It is then removed, and
// the other two have all the data.
func TestGrowth(t *testing.T) {
	t.Parallel()
	dir := released(t, "0054844")
	members := launch.NewCluster(freeport.Find(t, 6))
	first := start(t, dir, "listeners=PLAINTEXT://"+members[0].Client, keepForever)
	addr := first.addr
	want := sumsOf(t, addr, "compacted", "going")
	if len(want) != 12 {
		t.Fatalf("the release has written to 12 partitions, and these have records: %v", want)
	}
	adm := kadm.NewClient(client(t, addr))
	if _, err := adm.CreateTopic(within(t, testTimeout), 3, 1, nil, "going"); err != nil {
		t.Fatal(err)
	}

	ctx, stop := context.WithCancel(within(t, forever))
	defer stop()
	var clients sync.WaitGroup
	sent := 0
	clients.Go(func() {
		c := client(t, addr, kgo.DefaultProduceTopic("going"), kgo.ProducerLinger(0))
		for ctx.Err() == nil {
			if err := c.ProduceSync(t.Context(), kgo.StringRecord(fmt.Sprint(sent))).FirstErr(); err != nil {
				t.Errorf("record %d: %v", sent, err)
				return
			}
			sent++
		}
	})
	seen := map[string]int{}
	var reading sync.WaitGroup
	done, finish := context.WithCancel(within(t, forever)) // the last record follows the expansion
	defer finish()
	reading.Go(func() {
		c := client(t, addr, kgo.ConsumeTopics("going"), kgo.ConsumerGroup("readers-of-going"),
			kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
		for done.Err() == nil {
			c.PollFetches(done).EachRecord(func(r *kgo.Record) {
				if seen[string(r.Value)]++; string(r.Value) == "last" {
					finish()
				}
			})
		}
	})

	first.stop()
	first = start(t, dir, append(members[0].Settings(), keepForever)...) // gains an inter-broker listener
	second := start(t, memDir(t), append(members[1].Settings(members[0].Peer), keepForever)...)
	start(t, memDir(t), append(members[2].Settings(members[0].Peer), keepForever)...)
	a := connect(t, addr)
	left := 0
	if _, err := a.SetReplicationFactor(within(t, testTimeout), 3,
		admin.ReassignOptions{Progress: func(now, _ int) { left = now }}); err != nil || left > 0 {
		t.Fatalf("%v; %d partitions were last out of sync", err, left)
	}
	if _, err := a.AlterSettings(within(t, testTimeout), admin.Resource{},
		map[string]string{"default.replication.factor": "3", "min.insync.replicas": "2"}, nil, false); err != nil {
		t.Fatal(err)
	}
	testenv.Eventually(t, "all replicas are in sync, including internal topics", func() bool {
		o, err := a.Overview(within(t, testTimeout))
		return err == nil && len(o.Remarks) == 0 && o.Moving == 0
	})
	stop()
	clients.Wait()
	if err := client(t, addr).ProduceSync(within(t, testTimeout), &kgo.Record{Topic: "going", Value: []byte("last")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	reading.Wait()
	for i := range sent {
		if seen[fmt.Sprint(i)] == 0 {
			t.Errorf("record %d of %d was acknowledged but not consumed", i, sent)
		}
	}

	first.stop()
	if got := sumsOf(t, second.addr, "compacted", "going"); !maps.Equal(got, want) {
		t.Errorf("the others have\n%v\nwant\n%v", got, want)
	}
}
