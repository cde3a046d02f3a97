package remote

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/coordinators"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/txn"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// stallingLog is a log whose appends never complete once stalled is set.
type alone struct{ away atomic.Bool }

func (l *alone) Append(_ batch.Batch, _ engine.Owner, w partition.Waiter) (engine.Appended, error) {
	if !l.away.Load() {
		w.Done(nil)
	}
	return engine.Appended{}, nil
}
func (l *alone) Replay(func(batch.Batch) error) error { return nil }
func (l *alone) Epoch() batch.Epoch                   { return 1 }

// NewProducerID implements txn.IDs.
func (l *alone) NewProducerID(context.Context) (batch.ProducerID, error) { return 1, nil }

// TestLocalCoordinatorTimeout checks that a local coordinator is subject to the same timeout as a remote one.
func TestNobodyWaitsForEverHere(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := new(alone)
		here, err := txn.Open(t.Context(), txn.Options{Limits: txn.Limits{Version: 2}, IDs: log, Logs: func(context.Context, bool) ([]txn.Log, error) { return []txn.Log{log}, nil }})
		if err != nil {
			t.Fatal(err)
		}
		defer here.Close()
		who, err := here.InitProducerID(t.Context(), "id", 60_000, txn.None).Wait(t.Context())
		if err != nil || who.Err != nil {
			t.Fatal(err, who.Err)
		}
		log.away.Store(true)
		c := &Coordinators{Here: coordinators.Standalone(here), Where: func(string) Place { return Place{Exists: true, Here: true} }}
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		errs, err := c.Admit(ctx, "id", who.Producer, []txn.TopicPartition{at("t", 0)}, true)
		if err != nil || len(errs) != 1 || !errors.Is(errs[0], txn.ErrNotAvailable) {
			t.Errorf("%v, %v", errs, err)
		}
	})
}
