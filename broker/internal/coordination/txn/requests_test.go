package txn

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine/batch"
)

func TestRequestsAreChecked(t *testing.T) {
	r := new(fakeEnv)
	c := r.start(t)
	defer c.Close()
	ctx := t.Context()
	init := func(id string, ms int32, p Producer) error { return wait(t, c.InitProducerID(id, ms, p, "")).Err }
	checkErr(t, "no id", init("", 1000, None), ErrInvalidRequest)
	checkErr(t, "no timeout", init("id", 0, None), ErrInvalidTimeout)
	checkErr(t, "timeout too long", init("id", 15*60*1000+1, None), ErrInvalidTimeout)
	checkErr(t, "id without epoch", init("id", 1000, Producer{5, NoEpoch}), ErrInvalidRequest)
	checkErr(t, "epoch without id", init("id", 1000, Producer{-1, 5}), ErrInvalidRequest)
	checkErr(t, "epoch out of range", init("id", 1000, Producer{5, -2}), ErrInvalidRequest)
	checkErr(t, "id too long", init(string(make([]byte, 1<<15)), 1000, None), ErrInvalidRequest)
	for id, want := range map[string]error{"unknown": ErrInvalidMapping, "": ErrInvalidRequest} {
		checkErr(t, "add", wait(t, c.AddPartitions(id, Producer{1, 0}, tps(0), 0)).Err, want)
		checkErr(t, "add offsets", wait(t, c.AddOffsets(ctx, id, Producer{1, 0}, "g")).Err, want)
		checkErr(t, "end", wait(t, c.EndTxn(id, Producer{1, 0}, true, 2)).Err, want)
		checkErr(t, "verify", wait(t, c.Admit(id, Producer{1, 0}, tps(0, 1), false)).Errs[1], want)
	}
	_, err := c.Describe("unknown")
	checkErr(t, "describe", err, ErrNotFound)
	_, err = c.Describe("")
	checkErr(t, "describe", err, ErrInvalidRequest)
	if len(c.txns) != 0 || r.log.count() != 0 {
		t.Errorf("rejected requests left %d ids and %d records", len(c.txns), r.log.count())
	}
	if a := wait(t, c.InitProducerID("new", 1000, Producer{77, 3}, "")); a.Err != nil || a.Producer != (Producer{1, 0}) {
		t.Errorf("KIP-360 for an expired ID: %+v", a)
	}
}

// An implicit admission waits for a write in flight, and for the markers of the previous transaction up to AdmitWait.
func TestParkedAdmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &fakeEnv{hold: true}
		c := r.start(t)
		defer c.Close()
		self := initID(t, c, "id")
		first, second := c.Admit("id", self, tps(0), true), c.Admit("id", self, tps(1), true)
		checkErr(t, "first", wait(t, first).Errs[0], nil)
		checkErr(t, "second", wait(t, second).Errs[0], nil)

		next := wait(t, c.EndTxn("id", self, true, 2)).Producer
		began := time.Now()
		checkErr(t, "before the markers", wait(t, c.Admit("id", next, tps(0), true)).Errs[0], ErrConcurrent)
		if waited := time.Since(began); waited != 100*time.Millisecond {
			t.Errorf("rejected after %v, want AdmitWait", waited)
		}
		parked := c.Admit("id", next, tps(0), true)
		synctest.Wait()
		for _, done := range r.held {
			done(nil)
		}
		checkErr(t, "after the markers", wait(t, parked).Errs[0], nil)
	})
}

// TestConcurrentProducers checks that concurrent transactions of many IDs all end with the requested outcome.
func TestConcurrentProducers(t *testing.T) {
	r := new(fakeEnv)
	c := r.start(t)
	defer c.Close()
	const ids, rounds = 16, 20
	var wg sync.WaitGroup
	for n := range ids {
		wg.Go(func() {
			id := fmt.Sprint("id-", n)
			self := initID(t, c, id)
			for i := range rounds {
				err := ErrConcurrent
				for errors.Is(err, ErrConcurrent) {
					err = wait(t, c.Admit(id, self, tps(int32(n)), true)).Errs[0]
				}
				if err != nil {
					t.Error(err)
					return
				}
				e := wait(t, c.EndTxn(id, self, i%2 == 0, 2))
				if e.Err != nil {
					t.Error(e.Err)
					return
				}
				self = e.Producer
			}
			for { // until the last is complete
				if d, _ := c.Describe(id); d.State == CompleteAbort {
					return
				}
				runtime.Gosched()
			}
		})
	}
	wg.Wait()
	by := map[batch.ProducerID]int{}
	for _, m := range r.markers() {
		if want := by[m.ID]%2 == 0; m.Commit != want || int(m.Epoch) != by[m.ID]+1 {
			t.Errorf("marker %d of producer %d: %+v", by[m.ID], m.ID, m)
		}
		by[m.ID]++
	}
	if len(by) != ids || len(r.markers()) != ids*rounds {
		t.Errorf("%d producers, %d markers", len(by), len(r.markers()))
	}
}

// TestVersionGatesProtocol2 checks that V2 requests are rejected without effect below transaction.version 2.
func TestVersionGatesProtocol2(t *testing.T) {
	for version := range int16(2) {
		c := new(fakeEnv).start(t, func(o *Options) { o.Version = version })
		self := initID(t, c, "id")
		checkErr(t, "admit", wait(t, c.Admit("id", self, tps(0), true)).Errs[0], ErrUnsupported)
		checkErr(t, "add", wait(t, c.AddPartitions("id", self, tps(0), 0)).Err, nil)
		checkErr(t, "end", wait(t, c.EndTxn("id", self, true, 2)).Err, ErrUnsupported)
		checkErr(t, "V1 end", wait(t, c.EndTxn("id", self, true, 0)).Err, nil)
		c.Close()
	}
	o := new(fakeEnv).options()
	o.Version = 3
	if _, err := Open(o); err == nil {
		t.Error("transaction.version 3 was accepted")
	}
}
