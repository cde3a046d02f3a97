package brokertest

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestOnDiskUsesTheConfiguredBackend(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{"disk.io=auto": engine.IO(), "disk.io=sync": "system calls, as configured"} {
		if logs := Start(t, OnDisk(), Set(setting)).Logs(); !strings.Contains(logs, `io="`+want) {
			t.Errorf("with %s, the broker does not use %s:\n%s", setting, want, logs)
		}
	}
}

// The broker stays connected here, so that a record reaches its engine after the kill.
func TestKillStopsWritesOnDisk(t *testing.T) {
	t.Parallel()
	c := Start(t, OnDisk(), Topic("orders", 1))
	b := c.Broker(1)
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("orders"), kgo.DisableIdempotentWrite(),
		kgo.RecordRetries(0), kgo.ProducerBatchCompression(kgo.NoCompression()))
	c.check(err)
	defer cl.Close()
	c.check(cl.ProduceSync(t.Context(), kgo.StringRecord("before the kill")).FirstErr())

	b.killed.Store(true)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		_ = b.broker.Run(ctx) // It returns once a write has failed.
		cancel()
	}()
	if cl.ProduceSync(ctx, kgo.StringRecord("after the kill")).FirstErr() == nil {
		t.Fatal("a killed broker acknowledged a record")
	}
	<-ctx.Done()
	b.Kill()

	var stored []byte
	c.check(fs.WalkDir(os.DirFS(b.dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		data, err := fs.ReadFile(os.DirFS(b.dir), name)
		stored = append(stored, data...)
		return err
	}))
	for value, want := range map[string]bool{"before the kill": true, "after the kill": false} {
		if got := bytes.Contains(stored, []byte(value)); got != want {
			t.Errorf("%q is on disk: %t, want %t", value, got, want)
		}
	}
}

// Like io_uring, this backend's queue writes without the layer below it.
func TestKillStopsTheBackendsQueue(t *testing.T) {
	b := &Broker{killed: new(atomic.Bool)}
	fsys := b.fileSystem().(*realDisk).Above(disk.OS{})
	f, err := fsys.Create(t.TempDir() + "/file")
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	q := disk.NewQueue(fsys)
	defer q.Close()

	for i, want := range []error{nil, errKilled} {
		op := &disk.WriteOp{File: f, Off: int64(i), Bufs: [][]byte{{1}}}
		q.Write(op)
		q.Wait()
		syncErr := q.Sync([]disk.SyncOp{{File: f}})
		if size, _ := f.Size(); size != 1 || !errors.Is(op.Err, want) || !errors.Is(syncErr, want) {
			t.Errorf("write: %v, sync: %v, size %d; want %v and 1", op.Err, syncErr, size, want)
		}
		b.killed.Store(true)
	}
}
