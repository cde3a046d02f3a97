package broker

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/cluster"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/follow"
	"github.com/streambus/streambus/broker/internal/listen"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/topics"
	"github.com/streambus/streambus/broker/internal/txn/remote"
	"github.com/streambus/streambus/engine"
)

// leaveTimeout is how long a broker that goes down waits for others to lead what it led.
const leaveTimeout = 30 * time.Second

// farewell is how long a broker that leads nothing any more goes on answering before it goes down: whoever asks it is told who leads, while clients that
// find nobody may look for seconds.
const farewell = 500 * time.Millisecond

// others are the other brokers of a cluster, as this one deals with them. A nil one is that of a broker that is alone.
type others struct {
	config   *config.Config
	logger   *slog.Logger
	topics   *topics.Keeper // there once handlers are
	cluster  *cluster.Cluster
	copies   *follow.Followers
	server   *listen.Server             // of the listener that is for them
	handlers atomic.Pointer[api.Server] // of all requests; before the topics are open only the cluster's own calls are answered
	listener config.Listener
	calls    peer.Pool // of transactions
	markers  *remote.Markers
}

// node is this broker's id.
func (o *others) node() int32 { return int32(o.config.Int("node.id")) }

// members are the other brokers; nil: there are none.
func (o *others) members() *cluster.Cluster {
	if o == nil {
		return nil
	}
	return o.cluster
}

// replaced gets why this broker is none of the cluster any more.
func (o *others) replaced() <-chan error {
	if o == nil {
		return nil
	}
	return o.cluster.Lifecycle.Evicted()
}

// door is the listener that is for them; "": there is none.
func (o *others) door() string {
	if o == nil {
		return ""
	}
	return o.listener.Name
}

// rules are for clients of brokers where access rules count, whose requests come here; nil: there are no other brokers.
func (o *others) rules(store *meta.Store) *api.Rules {
	if o == nil {
		return nil
	}
	return followRules(o.config, store)
}

// member is what the topics need of the others.
func (o *others) member() topics.Member {
	return topics.Member{
		Node: o.node(), Lag: millis(o.config, "replica.lag.time.max.ms"),
		Propose:   o.cluster.Lifecycle.ProposeISR,
		Follow:    func(p *partition.Partition, of topics.Copied) { o.copies.Follow(p, of.Partition, of.Leader, of.Anew) },
		Leave:     o.copies.Leave,
		Surrender: o.cluster.Lifecycle.LeaveISR, Shut: o.cluster.Lifecycle.ReportOffline, Resign: o.cluster.Lifecycle.Resign,
		Create: func(ctx context.Context, s topics.Spec) error {
			return errors.Join(o.cluster.Peers.Change(ctx, rpc.CallCreateTopic, rpc.TopicSpec(s)), o.topics.Await(ctx, o.topics.Store().Image().Index()))
		},
	}
}

// createFor creates a topic that another broker needs. Somebody else may have been faster.
func (o *others) createFor(ctx context.Context, spec rpc.TopicSpec) error {
	if o.handlers.Load() == nil {
		return meta.ErrNotController
	}
	if _, err := o.topics.Create(ctx, topics.Spec(spec)); err != nil && !errors.Is(err, topics.ErrExists) {
		return err
	}
	return nil
}

// answerFor answers a request of a client that another broker has passed on.
func (o *others) answerFor(ctx context.Context, who rpc.Caller, request []byte) ([]byte, error) {
	if s := o.handlers.Load(); s != nil {
		return s.Forwarded(ctx, who, request)
	}
	return nil, meta.ErrNotController
}

// await returns when the topics are as an entry of the metadata has them. A broker that has not opened them yet serves nobody.
func (o *others) await(ctx context.Context, index uint64) error {
	if o.handlers.Load() == nil {
		return nil
	}
	return o.topics.Await(ctx, index)
}

// Yield implements lifecycle.Partitions: the topics make ready what others are to lead, once there are any.
func (o *others) Yield(ctx context.Context, all []control.Term) []bool {
	if o.handlers.Load() == nil {
		return make([]bool, len(all))
	}
	return o.topics.Yield(ctx, all)
}

// Takes implements lifecycle.Partitions.
func (o *others) Takes(p control.Partition) bool {
	return o.handlers.Load() != nil && o.topics.Takes(p)
}

// Resume implements lifecycle.Partitions.
func (o *others) Resume(all []control.Term) {
	if o.handlers.Load() != nil {
		o.topics.Resume(all)
	}
}

// Depose implements lifecycle.Partitions.
func (o *others) Depose() {
	if o.handlers.Load() != nil {
		o.topics.Depose()
	}
}

// leave has others lead what this broker leads, as far as they can.
func (o *others) leave(e *engine.Engine) {
	if o == nil || o.handlers.Load() == nil || e.Err() != nil || !o.config.Bool("controlled.shutdown.enable") {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	if err := o.cluster.Lifecycle.Shutdown(ctx); err != nil {
		o.logger.Warn("others could not be asked to lead this broker's partitions: their clients wait until they notice", "err", err)
		return
	}
	i := o.topics.Store().Image()
	if !othersServe(i, o.node()) || o.topics.Await(ctx, i.Index()) != nil {
		return
	}
	select {
	case <-time.After(farewell):
	case <-ctx.Done():
	}
}

// othersServe says whether clients have another broker to go to.
func othersServe(i *meta.Image, node int32) bool {
	for id, b := range i.Registered {
		if id != node && !b.Fenced && !b.Leaving {
			return true
		}
	}
	return false
}

// close ends all that goes on with other brokers.
func (o *others) close() error {
	if o == nil {
		return nil
	}
	if o.copies != nil {
		o.copies.Close()
	}
	if o.markers != nil {
		o.markers.Close() // whoever coordinates their transactions next sends them again
	}
	o.calls.Close()
	o.cluster.Close()
	if o.server == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	return o.server.Shutdown(ctx)
}
