package api

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// connect returns another connection of a user.
func (f *fixture) connect(user string) *fixture {
	return &fixture{Server: f.Server,
		session: f.Session(listen.Peer{Remote: &net.TCPAddr{}, Listener: "PLAINTEXT", User: user, Work: new(listen.Work)})}
}

// wideFetch names the one partition of topic t n times.
func wideFetch(n int, wait time.Duration) *wire.FetchRequest {
	req := fetchOf("t", 0, wait).m.(*wire.FetchRequest)
	for t := &req.Topics[0]; len(t.Partitions) < n; {
		t.Partitions = append(t.Partitions, t.Partitions[0])
	}
	return req
}

// start starts a request. The channel receives the result of Finish once its memory is released.
func (f *fixture) start(ctx context.Context, t *testing.T, version int16, m wire.Message) <-chan error {
	frame, done := listen.NewRequestBuffer(frameOf(version, m)), make(chan error, 1)
	defer frame.Release()
	p, err := f.session.Serve(ctx, frame)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		var o listen.Out
		err := p.Finish(ctx, &o)
		o.Discard()
		done <- err
	}()
	return done
}

// Fetches that would wait for an hour fill their memory. Another user's fetch takes that of one of them, which gets a
// response and a pause, and keeps its connection.
func TestWaitingFetchesArePreempted(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	f.Draining = nil
	f.limitMemory(4 * 4 * 101 * elementBytes * 101 / 100)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var idle []*fixture
	var ends []<-chan error
	for range 4 {
		c := f.connect("idle")
		idle, ends = append(idle, c), append(ends, c.start(ctx, t, 12, wideFetch(100, time.Hour)))
	}
	if err := <-f.connect("shop").start(ctx, t, 12, wideFetch(100, 0)); err != nil {
		t.Fatal(err)
	}
	cancel()
	responded := 0
	for i, end := range ends {
		if err, muted := <-end, idle[i].session.(*session).muted.Load() > 0; (err == nil) != muted {
			t.Errorf("fetch %d: %v; muted: %t", i, err, muted)
		} else if muted {
			responded++
		}
	}
	if s := f.Memory.Stats(); responded == 0 || s.Evictions > 0 || s.Used > 0 {
		t.Errorf("%d fetches gave way; %+v", responded, s)
	}
}

// One user gets all fetch sessions and all of their partitions, and loses some to another.
func TestLargestHolderLosesFetchSessions(t *testing.T) {
	for name, limits := range map[string][2]int{"slots": {12, 1000}, "partitions": {1000, 12}} {
		s, now := newFetchSessions(limits[0]), time.Now()
		s.maxParts = limits[1]
		fill := func(user string) (n int) {
			req := wideFetch(1, 0)
			resp := &wire.FetchResponse{Topics: []wire.FetchResponseTopic{{Name: []byte("t"), Partitions: make([]wire.FetchResponsePartition, 1)}}}
			for ; n < 100 && s.create(user, req, resp, false, now) != nil; n++ {
			}
			return n
		}
		if got := fmt.Sprint(fill("careless"), fill("shop"), fill("careless"), len(s.byID)); got != "12 4 0 12" {
			t.Errorf("%s: the users got, and the cache has: %s", name, got)
		}
		now = now.Add(sessionIdle)
		if fill("careless") != 12 {
			t.Errorf("%s: idle sessions are not evicted", name)
		}
	}
}

// A produce request keeps its connection while it waits for the disk, but not if its response stays unsent afterwards.
func TestProduceIsNotEvictedDuringDiskStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var gate flushGate
		f := newFixtureOn(t, gate.disk())
		f.create(t, "t")
		f.limitMemory(1 << 20)
		var closed atomic.Bool
		producer := f.Session(listen.Peer{Remote: &net.TCPAddr{}, Work: new(listen.Work), Close: func() { closed.Store(true) }})
		req := produceOf(-1, batch.Builder{}).m.(*wire.ProduceRequest)
		req.Topics[0].Partitions = slices.Repeat(req.Topics[0].Partitions, 100)
		release := gate.hold()
		p, err := producer.Serve(t.Context(), listen.NewRequestBuffer(frameOf(9, req)))
		if err != nil {
			t.Fatal(err)
		}
		size := f.Memory.Stats().Used
		exhaustMemory := func() {
			for range 100 {
				l := f.Memory.Account(nil).Lease(memory.Normal)
				defer l.Release()
				if err := l.Resize(t.Context(), size); err != nil {
					return
				}
			}
		}
		exhaustMemory()
		during := closed.Load()
		release()
		exhaustMemory()
		if during || !closed.Load() {
			t.Errorf("closed during the stall: %t; afterwards: %t", during, closed.Load())
		}
		var o listen.Out
		_ = p.Finish(t.Context(), &o)
		o.Discard()
	})
}
