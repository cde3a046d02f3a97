package remote

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// stallingLog is a log whose appends never complete once stalled is set.
type stallingLog struct{ stalled atomic.Bool }

func (l *stallingLog) Append(_ batch.Batch, _ engine.Owner, w partition.Waiter) (engine.Appended, error) {
	if !l.stalled.Load() {
		w.Done(nil)
	}
	return engine.Appended{}, nil
}
func (l *stallingLog) Replay(func(batch.Batch) error) error { return nil }
func (l *stallingLog) Epoch() batch.Epoch                   { return 1 }

// NewProducerID implements txn.IDs.
func (l *stallingLog) NewProducerID(context.Context) (batch.ProducerID, error) { return 1, nil }

// only is the coordinator of every ID.
type only struct{ c *txn.Coordinator }

func (o only) Get(context.Context, string) (*txn.Coordinator, error) { return o.c, nil }
func (o only) TryGet(string) (*txn.Coordinator, error)               { return o.c, nil }

// TestLocalCoordinatorTimeout checks that a local coordinator is subject to the same timeout as a remote one.
func TestLocalCoordinatorTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(stallingLog)
		here, err := txn.Open(txn.Options{Limits: txn.Limits{Version: 2}, IDs: log,
			Log: log})
		if err != nil {
			t.Fatal(err)
		}
		defer here.Close()
		producer, err := here.InitProducerID("id", 60_000, txn.None, "").Wait(t.Context())
		if err != nil || producer.Err != nil {
			t.Fatal(err, producer.Err)
		}
		log.stalled.Store(true)
		c := &Coordinators{Local: only{here}, Timeout: RequestTimeout,
			Locate: func(string) dispatch.Location { return dispatch.Location{Exists: true, Local: true} }}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		errs, err := c.Admit(ctx, "id", producer.Producer, []txn.TopicPartition{at("t", 0)}, true)
		if err != nil || len(errs) != 1 || !errors.Is(errs[0], txn.ErrNotAvailable) {
			t.Errorf("%v, %v", errs, err)
		}
	})
}
