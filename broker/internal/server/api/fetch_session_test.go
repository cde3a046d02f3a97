package api

import (
	"context"
	"fmt"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// idleConsumer has a session on topics t, u0, u1 and so on, and has found nothing to read.
type idleConsumer struct {
	*fixture
	t         *testing.T
	id, epoch int32
}

func newIdleConsumer(t *testing.T) *idleConsumer {
	c := &idleConsumer{fixture: newFixture(t), t: t}
	c.sessions.slots, c.Draining = 1, nil
	var all []wire.FetchRequestTopic
	for i := range 10 {
		name := fmt.Sprint("u", i)
		if i == 0 {
			name = "t"
		}
		c.create(t, name)
		all = append(all, fetchOf(name, 0, 0).m.(*wire.FetchRequest).Topics...)
	}
	c.fetch(0, all...)
	c.fetch(0)
	return c
}

func (c *idleConsumer) request(wait time.Duration, named ...wire.FetchRequestTopic) sent {
	s := fetchOf("", 0, wait)
	r := s.m.(*wire.FetchRequest)
	r.SessionID, r.SessionEpoch, r.Topics = c.id, c.epoch, named
	c.epoch++
	return s
}

func (c *idleConsumer) fetch(wait time.Duration, named ...wire.FetchRequestTopic) *wire.FetchResponse {
	all, _ := c.pipeline(c.t, nil, c.request(wait, named...))
	resp := all[0].(*wire.FetchResponse)
	c.id = resp.SessionID
	return resp
}

// produce appends a record to t, as another connection would.
func (c *idleConsumer) produce() {
	other := &fixture{Server: c.Server, session: c.Session(listen.Peer{Remote: &net.TCPAddr{}, Listener: "PLAINTEXT"})}
	other.pipeline(c.t, nil, produceOf(-1, batch.Builder{}))
}

// meanwhile runs f once the next fetch has begun, which then normally waits. The test must call wait before it
// returns, which cancels f's requests.
func (c *idleConsumer) meanwhile(f func()) (wait func()) {
	s, epoch := c.sessions.byID[c.id], c.epoch
	var done sync.WaitGroup
	done.Go(func() {
		for begun := false; !begun; time.Sleep(time.Millisecond) {
			s.mu.Lock()
			begun = s.current(epoch)
			s.mu.Unlock()
		}
		f()
	})
	return done.Wait
}

func TestAFetchVisitsOnlyWhatChanged(t *testing.T) {
	c := newIdleConsumer(t)
	s := c.sessions.byID[c.id]
	if len(s.active) != 0 || len(s.watched) != 10 {
		t.Fatalf("%d partitions are active, and %d watched", len(s.active), len(s.watched))
	}
	defer c.meanwhile(c.produce)()
	poll := c.request(time.Hour)
	frame := listen.NewRequestBuffer(frameOf(poll.version, poll.m))
	defer frame.Release()
	p, err := c.session.Serve(t.Context(), frame)
	if err == nil {
		err = p.Finish(t.Context(), new(listen.Out))
	}
	if err != nil || len(s.active) != 1 || s.active[0].name != "t" || s.active[0].high != 1 {
		t.Fatalf("%d partitions are active: %v", len(s.active), err)
	}
	c.epoch = -1
	c.fetch(0)
	if len(s.watched) != 0 {
		t.Errorf("a closed session watches %d partitions", len(s.watched))
	}
}

func TestAnIdlePartitionReportsOtherChanges(t *testing.T) {
	c := newIdleConsumer(t)
	c.produce()
	c.fetch(0, fetchOf("t", 1, 0).m.(*wire.FetchRequest).Topics...)
	c.pipeline(t, nil, trimTo(1))
	c.sessions.byID[c.id].revisited = time.Now().Add(-revisitInterval)
	if resp := c.fetch(0); len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].LogStartOffset != 1 {
		t.Errorf("after a new log start offset: %+v", resp)
	}
	defer c.meanwhile(func() {
		if err := c.Topics.Delete(context.Background(), c.Topics.TopicBytes([]byte("u1")).ID); err != nil {
			t.Error(err)
		}
	})()
	if resp := c.fetch(time.Hour); len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode == wire.CodeNone {
		t.Errorf("after a deletion: %+v", resp)
	}
}
