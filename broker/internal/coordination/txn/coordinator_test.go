package txn

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestTransactionsSurviveRestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		self := initID(t, c, "id")
		checkErr(t, "add", wait(t, c.AddPartitions("id", self, tps(0, 1), 0)).Err, nil)
		checkErr(t, "add offsets", wait(t, c.AddOffsets(t.Context(), "id", self, "ggg")).Err, nil)
		want, err := c.Describe("id")
		if err != nil || want.State != Ongoing || len(want.Partitions) != 3 ||
			want.StartedMs != time.Now().UnixMilli() || want.TimeoutMs != 60_000 {
			t.Fatalf("%+v, %v", want, err)
		}
		c.Close()
		if n := r.log.count(); n != 3 {
			t.Errorf("%d records, want 3", n)
		}

		c = r.start(t)
		if got, err := c.Describe("id"); err != nil || !cmp.Equal(got, want) {
			t.Errorf("after a restart: %v\n%s", err, cmp.Diff(want, got))
		}
		checkErr(t, "end", wait(t, c.EndTxn("id", self, true, 0)).Err, nil)
		synctest.Wait()
		m := r.markers()
		if len(m) != 3 || m[0] != (Marker{TopicPartition{"__consumer_offsets", 3}, self, true, 3, false, 0}) {
			t.Errorf("%+v", m)
		}
		c.Close()
		c = r.start(t)
		defer c.Close()
		if got, _ := c.Describe("id"); got.State != CompleteCommit || len(got.Partitions) != 0 {
			t.Errorf("%+v", got)
		}
		if len(r.markers()) != 3 {
			t.Error("the restart rewrote the markers of a completed transaction")
		}
	})
}

// TestOpenResumesTransactions checks that Open completes prepared transactions and aborts timed-out ones.
func TestOpenResumesTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		r.hold = true
		for _, id := range []string{"committed", "aborted", "late"} {
			self := initID(t, c, id)
			checkErr(t, id, wait(t, c.AddPartitions(id, self, tps(0), 0)).Err, nil)
			if id != "late" {
				checkErr(t, id, wait(t, c.EndTxn(id, self, id == "committed", 2)).Err, nil)
			}
		}
		c.Close() // both markers are in flight
		r.hold = false
		c = r.start(t)
		defer c.Close()
		time.Sleep(time.Minute + 11*time.Second)
		synctest.Wait()
		for id, want := range map[string]Description{
			"committed": {Producer: Producer{1, 1}, State: CompleteCommit}, "aborted": {Producer: Producer{2, 1}, State: CompleteAbort},
			"late": {Producer: Producer{3, 1}, State: CompleteAbort},
		} {
			if got, err := c.Describe(id); err != nil || got.State != want.State || got.Producer != want.Producer {
				t.Errorf("%s: %+v, %v", id, got, err)
			}
		}
		for _, m := range r.markers() {
			if m.Commit != (m.ID == 1) || m.Epoch != 1 {
				t.Errorf("%+v", m)
			}
		}
		if len(r.markers()) != 3 {
			t.Errorf("%+v", r.markers())
		}
	})
}

func TestResponsesWaitForFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		s := &r.log
		c := r.start(t)
		defer c.Close()
		self := initID(t, c, "id")
		s.manual.Store(true)
		add := c.AddPartitions("id", self, tps(0), 0)
		synctest.Wait()
		if add.Ready() || wait(t, c.Admit("id", self, tps(0), false)).Errs[0] == nil {
			t.Error("X2: partition added before the flush")
		}
		s.flush(nil)
		checkErr(t, "add", wait(t, add).Err, nil)
		checkErr(t, "verify", wait(t, c.Admit("id", self, tps(0), false)).Errs[0], nil)
		end := c.EndTxn("id", self, true, 2)
		synctest.Wait()
		if end.Ready() || len(r.markers()) > 0 {
			t.Error("X2: transaction ended before the flush")
		}
		s.flush(nil)
		if a := wait(t, end); a.Err != nil || a.Epoch != self.Epoch+1 {
			t.Errorf("%+v", a)
		}
		synctest.Wait()
		if d, _ := c.Describe("id"); len(r.markers()) != 1 || d.State != PrepareCommit {
			t.Errorf("%+v, %+v", r.markers(), d)
		}
		s.flush(nil)
		synctest.Wait()
		if d, _ := c.Describe("id"); d.State != CompleteCommit {
			t.Errorf("%+v", d)
		}
		s.flush(nil)
		add = c.AddPartitions("id", Producer{self.ID, self.Epoch + 1}, tps(0), 0)
		synctest.Wait()
		s.flush(errors.New("the disk is broken"))
		checkErr(t, "lost", wait(t, add).Err, ErrNotAvailable)
		checkErr(t, "afterwards", wait(t, c.InitProducerID("id", 1000, None, "")).Err, ErrNotAvailable)
	})
}

func TestFullDiskLeavesNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		r.log.appendErr = engine.ErrFull
		c := r.start(t)
		defer c.Close()
		checkErr(t, "init", wait(t, c.InitProducerID("id", 1000, None, "")).Err, ErrNotAvailable)
		synctest.Wait()
		if c.HasIDs() {
			t.Errorf("%d ids", len(c.txns))
		}
		r.log.appendErr = nil
		if p := initID(t, c, "id"); p != (Producer{2, 0}) {
			t.Errorf("%+v", p)
		}
	})
}

// TestSinkErrors checks that failed markers are retried and that fenced ones count as written.
func TestSinkErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		defer c.Close()
		self := initID(t, c, "id")
		all := make([]int32, 40)
		for i := range all {
			all[i] = int32(i)
		}
		checkErr(t, "add", wait(t, c.AddPartitions("id", self, tps(all...), 0)).Err, nil)
		r.mu.Lock()
		r.hold = true
		r.mu.Unlock()
		checkErr(t, "end", wait(t, c.EndTxn("id", self, true, 0)).Err, nil)
		for i := range 100 {
			synctest.Wait()
			r.mu.Lock()
			held := r.held
			r.held = nil
			r.mu.Unlock()
			for n, done := range held {
				switch {
				case i < 3 && n == 0:
					done(errors.New("offline"))
				case n == 1:
					done(fmt.Errorf("%w: by a newer epoch", ErrMarkerFenced))
				default:
					done(nil)
				}
			}
			time.Sleep(10 * time.Millisecond)
		}
		if d, _ := c.Describe("id"); d.State != CompleteCommit {
			t.Errorf("%+v", d)
		}
	})
}

// TestHungMarkersDoNotBlockOthers checks that any number of markers for a hung broker do not delay other markers.
func TestHungMarkersDoNotBlockOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		defer c.Close()
		end := func(id string, parts ...int32) {
			t.Helper()
			self := initID(t, c, id)
			checkErr(t, "add", wait(t, c.AddPartitions(id, self, tps(parts...), 0)).Err, nil)
			checkErr(t, "end", wait(t, c.EndTxn(id, self, true, 0)).Err, nil)
			synctest.Wait()
		}
		r.mu.Lock()
		r.hold = true
		r.mu.Unlock()
		all := make([]int32, 3000)
		for i := range all {
			all[i] = int32(i)
		}
		end("hangs", all...)
		r.mu.Lock()
		r.hold = false
		r.mu.Unlock()
		end("goes", 1)
		if d, _ := c.Describe("goes"); d.State != CompleteCommit {
			t.Errorf("%+v", d)
		}
	})
}

func TestExpiredIDsAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t, func(o *Options) { o.Expiration = time.Hour })
		initID(t, c, "id")
		time.Sleep(2*time.Hour + time.Minute)
		synctest.Wait()
		_, err := c.Describe("id")
		checkErr(t, "describe", err, ErrNotFound)
		if r.log.count() != 2 || c.HasIDs() || c.timers.Len() != 0 {
			t.Errorf("%d records, %d ids, %d timers", r.log.count(), len(c.txns), c.timers.Len())
		}
		c.Close()
		c = r.start(t)
		defer c.Close()
		_, err = c.Describe("id")
		checkErr(t, "describe after a restart", err, ErrNotFound)
		if p := initID(t, c, "id"); p != (Producer{2, 0}) {
			t.Errorf("after reinitialization: %+v", p)
		}
	})
}

func TestCloseFailsPendingRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		c := r.start(t)
		self := initID(t, c, "id")
		r.log.manual.Store(true)
		add := c.AddPartitions("id", self, tps(0), 0)
		parked := c.Admit("id", self, tps(1), true)
		fresh := c.InitProducerID("other", 1000, None, "")
		synctest.Wait()
		if add.Ready() || parked.Ready() || fresh.Ready() {
			t.Fatal("a request completed without a flush")
		}
		c.Close()
		checkErr(t, "add", wait(t, add).Err, ErrNotAvailable)
		checkErr(t, "init", wait(t, fresh).Err, ErrNotAvailable)
		checkErr(t, "admit", wait(t, parked).Errs[0], ErrNotAvailable)
		checkErr(t, "later add", wait(t, c.AddPartitions("id", self, tps(0), 0)).Err, ErrNotAvailable)
		checkErr(t, "later end", wait(t, c.EndTxn("id", self, true, 0)).Err, ErrNotAvailable)
		checkErr(t, "later init", wait(t, c.InitProducerID("id", 1000, None, "")).Err, ErrNotAvailable)
		_, err := c.Describe("id")
		checkErr(t, "later describe", err, ErrNotAvailable)
		_, _, err = c.List(Filter{})
		checkErr(t, "later list", err, ErrNotAvailable)
		r.log.flush(nil) // the in-flight record becomes durable after all
		c = r.start(t)
		defer c.Close()
		if d, err := c.Describe("id"); err != nil || d.State != Ongoing {
			t.Errorf("%+v, %v", d, err)
		}
	})
}

func TestIDsAreBounded(t *testing.T) {
	c := new(fakeEnv).start(t, func(o *Options) { o.Budget = newBudget(2 * bytesOfID("a")) })
	defer c.Close()
	initID(t, c, "a")
	b := initID(t, c, "b")
	checkErr(t, "one too many", wait(t, c.InitProducerID("c", 1000, None, "")).Err, ErrNotAvailable)
	if again := initID(t, c, "b"); again != (Producer{b.ID, b.Epoch + 1}) {
		t.Errorf("existing ID: %+v", again)
	}
}

func TestMalformedRecordsFailOpen(t *testing.T) {
	r := new(fakeEnv)
	var b batch.Builder
	b.Add(time.UnixMilli(0), appendKey(nil, "id"), []byte{0, 1, 2})
	r.log.batches = append(r.log.batches, b.Batch())
	if _, err := Open(r.options()); !errors.Is(err, errRecord) {
		t.Errorf("%v", err)
	}
	r.log.batches = nil
	b.Add(time.UnixMilli(0), []byte{0, 9}, []byte{1})
	r.log.batches = append(r.log.batches, b.Batch())
	c, err := Open(r.options())
	if err != nil {
		t.Fatalf("a key of a later version: %v", err)
	}
	c.Close()
}

// TestWallClockJumps checks that stored timestamps follow the wall clock and timeouts do not.
func TestWallClockJumps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const year = 365 * 24 * time.Hour
		var skew atomic.Int64
		now := func() time.Time { return time.Now().Round(0).Add(time.Duration(skew.Load())) }
		r := new(fakeEnv)
		c := r.start(t, func(o *Options) { o.Clock = clock.Func(now) })
		state := func(id string, want State, when string) {
			t.Helper()
			synctest.Wait()
			if d, err := c.Describe(id); err != nil || d.State != want {
				t.Errorf("%s %s: %+v, %v", id, when, d, err)
			}
		}
		initID(t, c, "idle")
		for _, by := range []time.Duration{year, -year, 0} {
			skew.Store(int64(by))
			self := initID(t, c, "busy")
			checkErr(t, "add", wait(t, c.AddPartitions("busy", self, tps(0), 0)).Err, nil)
			if d, _ := c.Describe("busy"); d.StartedMs != now().UnixMilli() {
				t.Errorf("start time %d, wall clock %v", d.StartedMs, now())
			}
			for _, jump := range []time.Duration{0, year, -year} {
				skew.Store(int64(jump))
				time.Sleep(18 * time.Second)
				state("busy", Ongoing, "before the timeout")
				state("idle", Empty, "before expiration")
			}
			time.Sleep(17 * time.Second)
			state("busy", CompleteAbort, "after the timeout and one cleanup interval")
		}
		skew.Store(int64(year))
		checkErr(t, "add", wait(t, c.AddPartitions("idle", Producer{1, 0}, tps(0), 0)).Err, nil)
		c.Close()
		skew.Store(0) // the stored timestamps are now a year ahead
		c = r.start(t, func(o *Options) { o.Clock = clock.Func(now) })
		defer c.Close()
		time.Sleep(59 * time.Second)
		state("idle", Ongoing, "after a restart")
		time.Sleep(12 * time.Second)
		state("idle", CompleteAbort, "after the timeout")
		time.Sleep(8 * 24 * time.Hour)
		for _, id := range []string{"idle", "busy"} {
			if d, err := c.Describe(id); err == nil {
				t.Errorf("%s did not expire after a week: %+v", id, d)
			}
		}
	})
}

// TestWarningsAreRateLimited checks that retries against an unavailable partition do not flood the log.
func TestWarningsAreRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(fakeEnv)
		var log syncBuffer
		c := r.start(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(&log, nil)) })
		for _, id := range []string{"a", "b", "c"} {
			self := initID(t, c, id)
			checkErr(t, id, wait(t, c.AddPartitions(id, self, tps(0, 1), 0)).Err, nil)
			r.markerErr = func(Marker) error { return errors.New("partition unavailable") }
			checkErr(t, id, wait(t, c.EndTxn(id, self, true, 2)).Err, nil)
		}
		for minute := range 3 {
			synctest.Wait()
			if n := strings.Count(log.String(), "partition unavailable"); n < 1 || n > minute+1 {
				t.Fatalf("%d lines in minute %d:\n%s", n, minute, log.String())
			}
			time.Sleep(time.Minute)
		}
		c.Close()
		if !strings.Contains(log.String(), " times=") || strings.Count(log.String(), " times=1\n") > 1 {
			t.Errorf("the log lacks the repeat count:\n%s", log.String())
		}
	})
}

// syncBuffer collects log output.
type syncBuffer struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *syncBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *syncBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}
