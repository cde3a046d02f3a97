package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/wire"
)

// spread is how far the other brokers have followed the controller. A change counts when most of the voters have it, but a client's next request goes to
// any broker: one that lags would let in a user who is deleted, or name the replicas from before a move, on which the next move is planned.
type spread struct {
	*peers

	mu  sync.Mutex
	all map[int32]followed
}

// followed is what is known of one life of a broker.
type followed struct {
	life  int64
	index uint64 // it acts on metadata that is as new
	late  bool   // it did not follow in time when it was last waited for
}

const (
	// spreadTime is how long the controller waits for a broker that answers it, and does not follow. One that is silent is fenced sooner.
	spreadTime = 5 * time.Second
	// lateTime is the same for one that was late before. Its disk may be full, and who deletes topics to make room must not wait for it each time.
	lateTime = 100 * time.Millisecond
)

// Spread returns when all brokers that serve clients act on the metadata as it is here now. It does without those that are fenced meanwhile, late, or of
// a release that does not say; and it returns when ctx ends.
func (s *spread) Spread(ctx context.Context) {
	i := s.o.Store.Image()
	var all sync.WaitGroup
	for id, b := range i.Registered {
		if known := s.followedBy(b); id != s.o.Node && !b.Fenced && known.index < i.Index() {
			all.Go(func() { s.await(ctx, i, b, known.late) })
		}
	}
	all.Wait()
}

// await waits for one broker.
func (s *spread) await(ctx context.Context, i *meta.Image, b *meta.Broker, late bool) {
	patience := spreadTime
	if late {
		patience = lateTime
	}
	soon, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	_, err := s.calls.Call(soon, addressOf(b), &wire.PeerRequest{ClusterID: wire.UUID(i.ClusterID), Call: rpc.CallAwaitIndex, Body: rpc.Encode(rpc.MetadataIndex{Index: i.Index()})})
	switch {
	case err == nil:
		s.note(b, followed{life: b.Epoch, index: i.Index()})
	case ctx.Err() == nil && errors.Is(soon.Err(), context.DeadlineExceeded):
		if !late {
			s.o.Logger.Warn("a broker is slow to follow the metadata, and its clients see changes late: look at its disk and its log", "broker", b.ID, "waited", patience)
		}
		s.note(b, followed{life: b.Epoch, late: true})
	}
}

func (s *spread) followedBy(b *meta.Broker) followed {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.all[b.ID]; f.life == b.Epoch {
		return f
	}
	return followed{}
}

// note may be overtaken by an older answer. That costs one more call.
func (s *spread) note(b *meta.Broker, f followed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all[b.ID] = f
}

// follow is the other broker's part: it returns when this one acts on an entry of the metadata. Errors: the context's.
func (s *spread) follow(ctx context.Context, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, 2*spreadTime) // the controller has given up long before
	defer cancel()
	if err := s.o.Store.Await(ctx, index); err != nil || s.o.Await == nil {
		return err
	}
	return s.o.Await(ctx, index)
}
