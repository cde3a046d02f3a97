package remote

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

const (
	groupID    = "not UTF-8: \xff"
	partitions = 50
	roundTrip  = time.Millisecond
)

var topicID = consumer.ID{1}

// memLog is a partition of __consumer_offsets whose appends are durable at once.
type memLog struct{ batches []batch.Batch }

func (l *memLog) Append(b batch.Batch, _ engine.Owner, w partition.Waiter) (engine.Appended, error) {
	l.batches = append(l.batches, b)
	w.Done(nil)
	return engine.Appended{}, nil
}

func (l *memLog) Replay(f func(batch.Batch) error) (err error) {
	for _, b := range l.batches {
		err = errors.Join(err, f(b))
	}
	return err
}

// only is the coordinator of every group.
type only struct{ c *group.Coordinator }

func (o only) Get(context.Context, string) (*group.Coordinator, error) { return o.c, nil }
func (o only) TryGet(string) (*group.Coordinator, error)               { return o.c, nil }

// network has a Store, and a coordinator on another broker.
type network struct {
	*Store
	t   *testing.T
	log memLog

	mu     sync.Mutex
	server Server
	at     dispatch.Location
	calls  int
	lose   int // the number of responses to lose
}

func newNetwork(t *testing.T) *network {
	n := &network{t: t}
	n.Store = New(Options{Call: n.call, Locate: func(string) dispatch.Location {
		n.mu.Lock()
		defer n.mu.Unlock()
		return n.at
	}})
	t.Cleanup(n.Close)
	joined, err := n.elect("b1").Shares.Heartbeat(groupID, share.Heartbeat{Member: "m", Topics: []string{"jobs"}}).Wait(t.Context())
	if err = errors.Join(err, joined.Err); err != nil {
		t.Fatal(err)
	}
	return n
}

// elect loads a coordinator from the log.
func (n *network) elect(address string) *group.Coordinator {
	offsets, err := group.OpenOffsets(&n.log, nil)
	if err != nil {
		n.t.Fatal(err)
	}
	image := consumer.NewImage(1, map[string]consumer.Topic{"jobs": {ID: topicID, Partitions: partitions}})
	c := group.Start(group.Limits{Topics: func() *consumer.Image { return image }}, offsets)
	n.t.Cleanup(c.Close)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.server, n.at = Server{Groups: only{c}}, dispatch.Location{Leader: transport.Target{Address: address}}
	return c
}

func (n *network) call(ctx context.Context, to transport.Target, call int8, body []byte) ([]byte, error) {
	time.Sleep(roundTrip)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.calls++
	if to != n.at.Leader {
		return nil, transport.ErrRefused
	}
	response, err := n.server.Handle(ctx, call, body)
	if n.lose > 0 {
		n.lose--
		return nil, transport.ErrNoResponse
	}
	return response, err
}

func (n *network) open(p int32) (state.Key, state.Opened) {
	key := state.Key{Group: groupID, Topic: topicID, Partition: p}
	opened, err := n.Open(n.t.Context(), state.Open{Key: key, LeaderEpoch: 1, Start: 7})
	if err != nil {
		n.t.Fatal(err)
	}
	return key, opened
}

// Concurrent Saves share calls, and each gets its own result.
func TestSavesAreBatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		saves, want := make([]state.Save, partitions), make([]error, partitions)
		for p := range int32(partitions) {
			key, opened := n.open(p)
			saves[p] = state.Save{Key: key, Token: opened.Token, Sequence: 1, State: state.State{Start: int64(p), Runs: []byte{byte(p)}}}
		}
		saves[3].Token, want[3] = 1, state.ErrFenced
		saves[4].Group, want[4] = "other", state.ErrNotFound
		saves[5].Topic, want[5] = consumer.ID{2}, state.ErrNotFound
		n.calls = 0
		var wg sync.WaitGroup
		for p, s := range saves {
			wg.Go(func() {
				if err := n.Save(t.Context(), s); !errors.Is(err, want[p]) {
					t.Errorf("partition %d: %v, want %v", p, err, want[p])
				}
			})
		}
		wg.Wait()
		if n.calls > maxCalls+1 {
			t.Errorf("%d calls for %d saves", n.calls, partitions)
		}
		if _, got := n.open(9); fmt.Sprint(got.State) != fmt.Sprint(saves[9].State) {
			t.Errorf("saved %+v, opened %+v", saves[9].State, got.State)
		}
	})
}

// A token survives lost responses and a coordinator failover.
func TestStoreRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNetwork(t)
		n.lose = 2
		key, opened := n.open(0)
		save := state.Save{Key: key, Token: opened.Token, Sequence: 1, State: state.State{Start: 8}}
		n.server.Groups.(only).c.Close()
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := n.Save(soon, save); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("without a coordinator: %v", err)
		}
		done := make(chan error)
		go func() { done <- n.Save(t.Context(), save) }()
		time.Sleep(time.Second)
		n.elect("b2")
		elected := time.Now()
		if err := <-done; err != nil || time.Since(elected) > maxBackoff+2*roundTrip { // in virtual time
			t.Errorf("%v after the election: %v", time.Since(elected), err)
		}
		if _, got := n.open(0); got.Start != 8 {
			t.Errorf("opened %+v", got)
		}
		n.Close()
		if err := n.Save(t.Context(), save); !errors.Is(err, context.Canceled) {
			t.Errorf("after Close: %v", err)
		}
	})
}

func TestMalformedCallsAreRejected(t *testing.T) {
	for _, call := range []int8{rpc.CallShareOpen, rpc.CallShareSave} {
		if _, err := (Server{}).Handle(t.Context(), call, []byte("[{")); !errors.As(err, new(*transport.RemoteError)) {
			t.Errorf("call %d: %v", call, err)
		}
	}
}
