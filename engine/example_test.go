package engine_test

import (
	"context"
	"fmt"
	"log"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// firstFlush is an Observer that delivers the outcome of a log's first flush. It never blocks the engine.
type firstFlush chan error

func (c firstFlush) Flushed(batch.Offset) { c.Failed(nil) }

func (c firstFlush) Failed(err error) {
	select {
	case c <- err:
	default:
	}
}

// This example appends a batch to a log, waits until it is durable, and reads it back.
func Example() {
	// Without FS, the engine uses the real file system.
	e, err := engine.Open(context.Background(), engine.Options{Dir: "/data", FS: disk.NewMem(), CommitFileBytes: 4 << 20})
	if err != nil {
		log.Fatal(err)
	}
	defer e.Close()

	flushed := make(firstFlush, 1)
	orders, err := e.OpenLog("orders-0", engine.LogOptions{Observer: flushed})
	if err != nil {
		log.Fatal(err)
	}

	// Append assigns the offsets. The records are durable and readable only once the observer has been told.
	var records batch.Builder
	records.Add(time.Now(), []byte("order-1"), []byte("placed"))
	records.Add(time.Now(), []byte("order-1"), []byte("paid"))
	const leaderEpoch = 0
	if _, err := orders.Append(records.Batch(), leaderEpoch, nil); err != nil {
		log.Fatal(err)
	}
	if err := <-flushed; err != nil {
		log.Fatal(err)
	}

	// Read returns whole batches, as they are stored.
	span, err := orders.Read(0, orders.FlushedEnd(), 1<<20)
	if err != nil {
		log.Fatal(err)
	}
	defer span.Release()
	stored, err := span.AppendTo(nil)
	if err != nil {
		log.Fatal(err)
	}

	first, err := batch.First(stored)
	if err != nil {
		log.Fatal(err)
	}
	err = first.Each(func(r batch.Record) bool {
		fmt.Printf("%d %s %s\n", r.Offset, r.Key, r.Value)
		return true
	})
	if err != nil {
		log.Fatal(err)
	}

	// Output:
	// 0 order-1 placed
	// 1 order-1 paid
}
