package tier

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// BenchmarkBackup_Restore restores a compacted topic, verification included. The baseline downloads the same objects to
// files and syncs them, with the same concurrency.
func BenchmarkBackup_Restore(b *testing.B) {
	testenv.Heavy(b)
	const partitions = 8
	eachLatency(b, benchStores(b), func(b *testing.B, store bucket.Store) {
		c, ctx := benchBroker(b, store), b.Context()
		harness.CreateTopic(b, c.adm, "t", partitions, "cleanup.policy=compact")
		each, first := *tierMiB<<20/benchRecord/partitions, kgo.AbortingFirstErrPromise(c.Client)
		value := make([]byte, benchRecord)
		for n := range each * partitions {
			c.Produce(ctx, &kgo.Record{Topic: "t", Partition: int32(n / each), Key: fmt.Append(nil, n), Value: value}, first.Promise())
		}
		c.must(first.Err())
		c.await("t", partitions, harness.EarliestUpload, int64(each))
		_, err := c.adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "remote.backup.interval.ms", Value: new("1000")}})
		c.must(err)
		for uploaded := time.Now(); ; time.Sleep(50 * time.Millisecond) {
			if listed, _ := backup.List(ctx, store); len(listed) > 0 && listed[len(listed)-1].At().After(uploaded) {
				break
			}
		}

		dir := b.TempDir()
		bare := timed(func() {
			var all errgroup.Group
			all.SetLimit(partitions)
			c.must(store.List(ctx, format.TopicsDir, func(o bucket.Object) error {
				all.Go(func() error { return download(b, store, o.Name, filepath.Join(dir, filepath.Base(o.Name))) })
				return nil
			}))
			c.must(all.Wait())
		})
		c.must(os.RemoveAll(dir))
		o := restore.Options{Store: backup.Retrying(store), Dir: dir, FS: disk.OS{}, ReadOnly: true, Now: time.Now, Parallel: partitions}
		reportRates(b, timed(func() { _, err = restore.Run(ctx, o) }), bare)
		c.must(err)
	})
}

func download(b *testing.B, store bucket.Store, name, file string) error {
	r, err := store.Get(b.Context(), name, 0, bucket.ToEnd)
	if err != nil {
		return err
	}
	defer r.Close()
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	defer f.Close()
	if _, err := io.CopyBuffer(struct{ io.Writer }{f}, r, make([]byte, 1<<20)); err != nil {
		return err
	}
	return f.Sync()
}
