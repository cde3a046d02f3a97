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
	init := func(id string, ms int32, p Producer) error { return wait(t, c.InitProducerID(id, ms, p)).Err }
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
		checkErr(t, "verify", c.Verify(id, Producer{1, 0}, tps(0, 1))[1], want)
	}
	_, err := c.Describe("unknown")
	checkErr(t, "describe", err, ErrNotFound)
	_, err = c.Describe("")
	checkErr(t, "describe", err, ErrInvalidRequest)
	if len(c.txns) != 0 || r.log.count() != 0 {
		t.Errorf("rejected requests left %d ids and %d records", len(c.txns), r.log.count())
	}
	if a := wait(t, c.InitProducerID("new", 1000, Producer{77, 3})); a.Err != nil || a.Producer != (Producer{1, 0}) {
		t.Errorf("KIP-360 for an expired ID: %+v", a)
	}
}

func TestAdmissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		defer c.Close()
		self := initID(t, c, "id")
		admit := func(producer Producer, parts ...int32) *Admission {
			return c.Admit("id", producer, tps(parts...), true)
		}
		a := admit(self, 0, 1)
		b := admit(self, 2) // while the first is being written
		for _, one := range []*Admission{a, b} {
			if errs, err := one.Wait(t.Context()); err != nil || errs[0] != nil {
				t.Fatal(errs, err)
			}
		}
		b.Release()
		next := wait(t, c.EndTxn("id", self, true, 2)).Producer
		early := admit(next, 0) // before the markers are written
		synctest.Wait()
		if len(r.markers()) != 1 || early.Ready() {
			t.Errorf("X5: %+v", r.markers())
		}
		gone := admit(next, 1)
		gone.Release() // before the result: the client disconnected
		a.Release()
		a.Release()
		if errs, err := early.Wait(t.Context()); err != nil || errs[0] != nil {
			t.Fatal(errs, err)
		}
		synctest.Wait()
		if len(r.markers()) != 3 || !gone.Ready() {
			t.Errorf("%+v", r.markers())
		}
		early.Release()
		checkErr(t, "end", wait(t, c.EndTxn("id", next, false, 2)).Err, nil)
		synctest.Wait()
		if d, _ := c.Describe("id"); d.State != CompleteAbort {
			t.Errorf("%+v; want CompleteAbort", d)
		}
	})
}

func TestParkedAdmissionsTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		defer c.Close()
		self := initID(t, c, "id")
		a := c.Admit("id", self, tps(0), true)
		if errs, err := a.Wait(t.Context()); err != nil || errs[0] != nil {
			t.Fatal(errs, err)
		}
		next := wait(t, c.EndTxn("id", self, true, 2)).Producer // a withholds the marker
		began := time.Now()
		parked := c.Admit("id", next, tps(0), true)
		errs, err := parked.Wait(t.Context())
		if err != nil || !errors.Is(errs[0], ErrConcurrent) || time.Since(began) != 100*time.Millisecond {
			t.Errorf("after %v: %v, %v", time.Since(began), errs, err)
		}
		parked.Release()
		a.Release()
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
				var a *Admission
				for {
					a = c.Admit(id, self, tps(int32(n)), true)
					errs, err := a.Wait(t.Context())
					if err != nil {
						t.Error(err)
						return
					}
					if errs[0] == nil {
						break
					}
					a.Release()
					if !errors.Is(errs[0], ErrConcurrent) {
						t.Error(errs[0])
						return
					}
				}
				go a.Release()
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
		a := c.Admit("id", self, tps(0), true)
		errs, _ := a.Wait(t.Context())
		checkErr(t, "admit", errs[0], ErrUnsupported)
		a.Release()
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
