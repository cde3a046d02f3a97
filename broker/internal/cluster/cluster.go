package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/control"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Options configure a Cluster. All are required, but where it says otherwise.
type Options struct {
	Node      int32
	Rack      string
	Endpoints []meta.Endpoint
	Peers     string        // the listener for brokers, one of Endpoints
	Store     *meta.Store   // of OpenMember
	Servers   []string      // controller.quorum.bootstrap.servers; none: this broker founds the cluster by itself
	Dialer    *peer.Dialer  // to other brokers
	Election  time.Duration // how long the quorum's leader may be silent
	Session   time.Duration // how long a broker may be silent
	Balance   time.Duration // between two looks whether leaders should go back where they belong; 0: never
	Rules     control.Rules
	Factor    func(*meta.Topic) int // replicas that a topic should have as soon as there are so many brokers; 0: as it has; nil: all as they have
	Yielder   Yielder
	Flushing  func() time.Duration // how long the disk has owed an answer; nil: nobody knows
	Exhausted func() bool          // this broker is out of disk space or file descriptors; nil: never
	// Serve answers a client's request that another broker has forwarded, as the controller.
	Serve func(ctx context.Context, who rpc.Caller, request []byte) ([]byte, error)
	// Create creates a topic that another broker needs for itself, as the controller.
	Create func(ctx context.Context, spec rpc.TopicSpec) error
	// Await returns when the topics here are as an entry of the metadata has them; nil: there are none.
	Await  func(ctx context.Context, index uint64) error
	Now    func() time.Time // the wall clock, which others compare theirs with; nil: time.Now
	Logger *slog.Logger
}

// Cluster is this broker among the others. Its methods may be called by any goroutine.
type Cluster struct {
	*ground
	*peers
	*presence
	*lookout
	*doubts
	*probes
	*proposals
	*departure
	*administration
	*spread
	reign *reign
	desk  *desk
}

// ground is what all parts of a Cluster stand on.
type ground struct {
	o      Options
	quorum atomic.Pointer[quorum.Quorum] // nil: not open yet
	ctx    context.Context               // ends with the Cluster
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// New prepares for a cluster: Answer may be called from now on, and must be, or the others wait. The caller must call Close.
func New(o Options) *Cluster {
	if o.Now == nil {
		o.Now = time.Now
	}
	if o.Factor == nil {
		o.Factor = func(*meta.Topic) int { return 0 }
	}
	if o.Exhausted == nil {
		o.Exhausted = func() bool { return false }
	}
	exhausted := &exhaustion{log: o.Logger, reported: map[int32]time.Time{}}
	o.Rules.Exhausted = exhausted.has
	g := &ground{o: o}
	g.ctx, g.cancel = context.WithCancel(context.Background())
	c := &Cluster{ground: g, peers: newPeers(g)}
	c.presence = &presence{peers: c.peers, life: meta.NewUUID(), replaced: make(chan error, 1)}
	c.lookout = &lookout{presence: c.presence}
	c.doubts = &doubts{ground: g, all: map[int32]doubt{}}
	c.probes = &probes{peers: c.peers, doubts: c.doubts, all: map[int32]*probe{}}
	c.proposals = &proposals{presence: c.presence, more: make(chan struct{}, 1), wanted: map[control.Partition]wanted{}}
	c.departure = &departure{presence: c.presence}
	c.reign = &reign{peers: c.peers, doubts: c.doubts, alive: control.Alive{Session: o.Session}, soon: make(chan struct{}, 1)}
	c.administration = &administration{lookout: c.lookout, hands: hands{c.peers}, hurry: c.reign.hurry}
	c.spread = &spread{peers: c.peers, all: map[int32]followed{}}
	c.reign.elect = c.Elect
	c.doubts.ended = c.reign.gone
	c.desk = &desk{ground: g, reign: c.reign, exhausted: exhausted}
	c.peers.decide = c.desk.answer
	c.wires.gone = c.gone
	return c
}

// Open founds the cluster, joins it, or goes on in it, and registers this broker: when it returns the metadata holds that, and is as new as the
// cluster's was then. It waits for the others as long as it must. Errors: the context's, ErrOther, ErrCopied, quorum.ErrForgotten, control's for a registration
// that is refused, the disk's.
func (c *Cluster) Open(ctx context.Context) error {
	era, led, err := c.chooseEra(ctx)
	if err != nil {
		return err
	}
	if era > c.began {
		c.o.Logger.Warn("since this broker ran, another one was told to decide alone (`streambus log repair --new-quorum`): this one takes over what that has decided, and what it has decided itself since is void")
	}
	if len(c.o.Store.Member().Kept()) == 0 {
		found, err := c.decideToFound(ctx)
		if err != nil {
			return err
		}
		if found {
			if err := c.o.Store.Member().Found(ctx, c.o.Node, quorum.Found(c.wires.self)); err != nil {
				return err
			}
		}
	}
	q, err := quorum.Open(quorum.Options{
		Self: c.wires.self, Machine: c.o.Store.Member().Machine(), Kept: c.o.Store.Member().Kept(), Send: c.wires.send, Era: era, Led: led, Logger: c.o.Logger,
	}, c.o.Election)
	if err != nil {
		return err
	}
	c.wires.led(q.State().Leader)
	q.Watch(func(s quorum.State) {
		c.wires.led(s.Leader)
		c.reign.hurry()
	})
	c.o.Store.Agree(q)
	c.quorum.Store(q)
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	c.wg.Go(func() {
		if err := q.Wait(); !errors.Is(err, quorum.ErrClosed) {
			cancel(err)
			c.end(err)
		}
	})
	c.wg.Go(c.reign.run)
	c.wg.Go(c.proposals.run)
	c.wg.Go(c.lookAround)
	c.wg.Go(c.explainWaits)
	if err := c.register(ctx); err != nil {
		if why := context.Cause(ctx); errors.Is(why, quorum.ErrForgotten) { // and not what it was about to do
			return why
		}
		return err
	}
	c.joined.Store(true)
	c.wg.Go(c.stay)
	c.wg.Go(c.reportExhaustion)
	if c.o.Flushing != nil {
		c.wg.Go(c.watchDisk)
	}
	return nil
}

// Close ends it.
func (c *Cluster) Close() {
	c.cancel()
	c.calls.Close()
	if q := c.quorum.Load(); q != nil {
		q.Close()
	}
	c.wg.Wait()
	c.wires.close()
}

// gone is told that nobody listens where a member did.
func (c *Cluster) gone(m quorum.Member) {
	if q := c.quorum.Load(); q != nil {
		q.Gone(m)
	}
	if b := BrokerOf(c.o.Store.Image(), m); b != nil {
		c.Lost(b.ID, peer.ErrGone)
	}
}

// ProducerIDs gets a block of producer ids from the controller, for meta.Store.IDsFrom.
func (c *Cluster) ProducerIDs(ctx context.Context) (lo, hi batch.ProducerID, err error) {
	var b rpc.ProducerIDBlock
	err = c.ask(ctx, rpc.CallProducerIDs, rpc.Empty{}, &b)
	return b.First, b.End, err
}

// LoginSecret gives meta.Image.LoginSecret; the controller makes it where there is none.
func (c *Cluster) LoginSecret(ctx context.Context) (meta.UUID, error) {
	if i := c.o.Store.Image(); i.LoginSecret != (meta.UUID{}) {
		return i.LoginSecret, nil
	}
	var r rpc.MetadataIndex
	if err := c.ask(ctx, rpc.CallLoginSecret, rpc.Empty{}, &r); err != nil {
		return meta.UUID{}, err
	}
	err := c.o.Store.Await(ctx, r.Index)
	return c.o.Store.Image().LoginSecret, err
}

// FirstUsers is that of meta.Users, by the controller.
func (c *Cluster) FirstUsers(ctx context.Context, all []meta.ScramUpsert) (made bool, err error) {
	var r rpc.FirstUsersResult
	if err := c.ask(ctx, rpc.CallFirstUsers, rpc.FromCredentials(all), &r); err != nil {
		return false, err
	}
	return r.Made, c.o.Store.Await(ctx, r.Index)
}

// Create has the controller create a topic that the brokers need for themselves. The broker's own metadata has it then.
func (c *Cluster) Create(ctx context.Context, spec rpc.TopicSpec) error {
	var r rpc.MetadataIndex
	if err := c.ask(ctx, rpc.CallCreateTopic, spec, &r); err != nil {
		return err
	}
	return c.o.Store.Await(ctx, r.Index)
}

// Quorum is how the quorum stands, and how far its members are, where this broker leads it.
func (c *Cluster) Quorum(ctx context.Context) (quorum.State, []quorum.Progress, error) {
	q := c.quorum.Load()
	if q == nil {
		return quorum.State{}, nil, nil
	}
	all, err := q.Members(ctx)
	return q.State(), all, err
}

// refuse is an error as another broker hears of it.
func refuse(code wire.ErrorCode, err error) error {
	return &peer.Refusal{Code: code, Text: err.Error()}
}
