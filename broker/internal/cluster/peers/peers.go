// Package peers is a broker's view of the other brokers: where they are, which one is the controller, and which have
// failed. It carries calls and Raft messages to them, and makes no decisions.
//
//	peers.go       Peers: greetings, and calls to one broker
//	controller.go  finding and calling the controller
//	transport.go   the Raft transport
//	detector.go    Detector: which brokers are suspected to have failed, before the controller fences them
package peers

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/streambus/streambus/wire"
)

// RetryBackoff is the pause between two attempts to reach a broker.
const RetryBackoff = 50 * time.Millisecond

// greetTimeout bounds a greeting, including the dial.
const greetTimeout = time.Second

// Options configure Peers. All are required.
type Options struct {
	Node    int32
	Address string   // of this broker's inter-broker listener
	Servers []string // controller.quorum.bootstrap.servers
	Store   *meta.Store
	Dialer  *transport.Dialer
	Session time.Duration // broker.session.timeout.ms
	Now     func() time.Time
	Steady  func() time.Time // the time by which this broker expires data
	Agreed  func() time.Time // the majority's time, or zero

	// Local handles a call to the controller while this broker is the controller.
	Local func(ctx context.Context, call int8, body []byte) ([]byte, error)
	// OnExit is told that a quorum member's process has exited. It must not block.
	OnExit func(quorum.Member)
}

// Peers talks to the other brokers. It is safe for concurrent use.
type Peers struct {
	// These identify this broker, and never change.
	Node            int32
	Address         string
	Member          quorum.Member
	Incarnation     meta.UUID // of this process
	StartGeneration uint64    // the quorum generation of the data directory at startup

	o           Options
	pool        transport.Pool
	transport   raftTransport
	quorum      atomic.Pointer[quorum.Quorum]
	lastContact atomic.Int64                // with the quorum's leader, or with a follower while leading; Unix nanoseconds
	serverDirs  atomic.Pointer[[]meta.UUID] // see SetServerDirectories
	inviter     atomic.Pointer[string]      // see SetInviter
}

// New returns Peers, which the caller must close.
func New(o Options) *Peers {
	disk := o.Store.Member()
	p := &Peers{
		Node: o.Node, Address: o.Address, Member: transport.MemberOf(disk.Directory()), Incarnation: meta.NewUUID(),
		StartGeneration: quorum.StoredGeneration(disk.QuorumState()), o: o, pool: transport.Pool{Dialer: o.Dialer},
	}
	p.transport.init(o, p.Member)
	p.lastContact.Store(time.Now().UnixNano())
	o.Dialer.Watch(o.Store)
	return p
}

// Close closes all connections.
func (p *Peers) Close() {
	p.pool.Close()
	p.transport.close()
}

// Quorum returns this broker's member of the metadata quorum, or nil before SetQuorum.
func (p *Peers) Quorum() *quorum.Quorum { return p.quorum.Load() }

// SetQuorum starts delivering Raft messages to q.
func (p *Peers) SetQuorum(q *quorum.Quorum) { p.quorum.Store(q) }

// SetServerDirectories adds the directories of all bootstrap servers to this broker's greetings.
func (p *Peers) SetServerDirectories(directories []meta.UUID) { p.serverDirs.Store(&directories) }

// SetInviter adds the address of a broker through which this one is to join a cluster to Addresses.
func (p *Peers) SetInviter(address string) { p.inviter.Store(&address) }

// IsMemberAddress reports whether a registered broker has this address.
func (p *Peers) IsMemberAddress(address string) bool {
	for _, b := range p.o.Store.Image().Registered {
		if transport.TargetOf(b).Address == address {
			return true
		}
	}
	return false
}

// Others returns the other registered brokers, by ID.
func (p *Peers) Others() (brokers []*meta.Broker) {
	for id, b := range p.o.Store.Image().Registered {
		if id != p.Node {
			brokers = append(brokers, b)
		}
	}
	slices.SortFunc(brokers, func(a, b *meta.Broker) int { return cmp.Compare(a.ID, b.ID) })
	return brokers
}

// Addresses returns the bootstrap servers, followed by the other known addresses except this broker's.
func (p *Peers) Addresses() []string {
	addresses := slices.Clone(p.o.Servers)
	if a := p.inviter.Load(); a != nil && !slices.Contains(addresses, *a) {
		addresses = append(addresses, *a)
	}
	for _, b := range p.o.Store.Image().Registered { // this broker's previous address too
		if a := transport.TargetOf(b).Address; a != "" && a != p.Address && !slices.Contains(addresses, a) {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// Call makes an idempotent call to a registered broker.
func (p *Peers) Call(ctx context.Context, b *meta.Broker, call int8, request rpc.Message) ([]byte, error) {
	return p.pool.Call(ctx, transport.TargetOf(b), p.request(call, rpc.Encode(request)))
}

// CallOnce is Call for a request that must not arrive twice. Only transport.ErrNoResponse leaves its outcome unknown.
func (p *Peers) CallOnce(ctx context.Context, b *meta.Broker, call int8, request rpc.Message) ([]byte, error) {
	return p.pool.CallOnce(ctx, transport.TargetOf(b), p.request(call, rpc.Encode(request)))
}

// Proxy sends a client's request to the one broker that can handle it. It does not retry, because only the client knows
// what may be repeated. Errors: decisions.ErrNotRegistered, and those of the connection.
func (p *Peers) Proxy(ctx context.Context, id int32, caller rpc.Caller, request []byte) ([]byte, error) {
	b := p.o.Store.Image().Registered[id]
	if b == nil {
		return nil, fmt.Errorf("%w: broker %d", decisions.ErrNotRegistered, id)
	}
	return p.pool.CallOnce(ctx, transport.TargetOf(b), p.request(rpc.CallServe, rpc.EncodeForward(caller, request)))
}

// redialTimeout limits the attempts of ProxyUnacknowledged. It is the default request.timeout.ms of Kafka's producers.
const redialTimeout = 30 * time.Second

// ProxyUnacknowledged is Proxy for a request whose client does not learn of a failure, and so never repeats it. It tries
// again while the request is certainly unsent, unless the broker is fenced.
func (p *Peers) ProxyUnacknowledged(ctx context.Context, id int32, caller rpc.Caller, request []byte) ([]byte, error) {
	for start := time.Now(); ; {
		response, err := p.Proxy(ctx, id, caller, request)
		_, refused := errors.AsType[*transport.RemoteError](err)
		if err == nil || refused || errors.Is(err, transport.ErrNoResponse) {
			return response, err
		}
		b := p.o.Store.Image().Registered[id]
		if b == nil || b.Fenced || time.Since(start) > redialTimeout || sleep.For(ctx, RetryBackoff) != nil {
			return nil, err
		}
	}
}

// ProxyIdempotent is Proxy on a pooled connection, for a request that may arrive twice.
func (p *Peers) ProxyIdempotent(ctx context.Context, id int32, caller rpc.Caller, request []byte) ([]byte, error) {
	b := p.o.Store.Image().Registered[id]
	if b == nil {
		return nil, fmt.Errorf("%w: broker %d", decisions.ErrNotRegistered, id)
	}
	return p.pool.Call(ctx, transport.TargetOf(b), p.request(rpc.CallServe, rpc.EncodeForward(caller, request)))
}

// Observe sends a query of the console to a registered broker.
func (p *Peers) Observe(ctx context.Context, b *meta.Broker, caller rpc.Caller, query []byte) ([]byte, error) {
	return p.pool.Call(ctx, transport.TargetOf(b), p.request(rpc.CallObserve, rpc.EncodeForward(caller, query)))
}

func (p *Peers) request(call int8, body []byte) *wire.PeerRequest {
	return &wire.PeerRequest{ClusterID: wire.UUID(p.o.Store.Image().ClusterID), Call: call, Body: body}
}

// Greeting describes this broker.
func (p *Peers) Greeting() rpc.Greeting {
	i := p.o.Store.Image()
	g := rpc.Greeting{
		Node: p.Node, Directory: p.o.Store.Member().Directory(), Incarnation: p.Incarnation, Address: p.Address,
		Cluster: i.ClusterID, Index: i.Index(), Leader: p.leader().Address, Now: p.o.Now(), QuorumGeneration: p.StartGeneration,
		Brokers:    len(i.Registered),
		Generation: i.Generation(),
		Steady:     p.o.Steady(),
		Agreed:     p.o.Agreed(),
	}
	if q := p.Quorum(); q != nil {
		s := q.State()
		g.QuorumGeneration, g.HadLeader = s.Generation, s.HadLeader
	}
	if serverDirs := p.serverDirs.Load(); serverDirs != nil {
		g.ServerDirectories = *serverDirs
	}
	return g
}

// Greet exchanges greetings with a broker.
func (p *Peers) Greet(ctx context.Context, to transport.Target) (g rpc.Greeting, err error) {
	ctx, cancel := context.WithTimeout(ctx, greetTimeout)
	defer cancel()
	own := p.Greeting()
	if p.IsMemberAddress(to.Address) {
		own.Member = to.Address
	}
	body, err := p.pool.Call(ctx, to, &wire.PeerRequest{Call: rpc.CallGreet, Body: rpc.Encode(own)})
	if errors.Is(err, io.EOF) {
		return g, fmt.Errorf("the connection was closed, as a client listener would; "+
			"use the port of the listener in inter.broker.listener.name: %w", err)
	}
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return g, errTimeout
	}
	if err != nil {
		return g, err
	}
	if err := rpc.Decode(body, &g); err != nil {
		return g, fmt.Errorf("greet %s: %w", to.Address, err)
	}
	if err := CheckGeneration(own, g); err != nil {
		return g, err
	}
	g.ClockSkew = g.Now.Sub(own.Now) - p.o.Now().Sub(own.Now)/2 // assumes a symmetric round trip
	p.Learn(g)
	return g, nil
}

var errTimeout = errors.New("timeout")

// GreetAll greets whichever brokers are at the addresses, concurrently. The results are in the same order.
func (p *Peers) GreetAll(ctx context.Context, addresses []string) ([]rpc.Greeting, []error) {
	greetings, errs := make([]rpc.Greeting, len(addresses)), make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, a := range addresses {
		wg.Go(func() { greetings[i], errs[i] = p.Greet(ctx, transport.Target{Address: a}) })
	}
	wg.Wait()
	return greetings, errs
}

// Learn records the address and quorum generation of a broker that has greeted this one. After a restart of the whole
// cluster, all addresses in the metadata may be stale.
func (p *Peers) Learn(g rpc.Greeting) {
	if g.Address == "" || g.Cluster != p.o.Store.Image().ClusterID || CheckGeneration(p.Greeting(), g) != nil {
		return
	}
	p.transport.setAddress(transport.MemberOf(g.Directory), g.Address)
	if q := p.Quorum(); q != nil {
		q.ObserveGeneration(g.QuorumGeneration)
	}
}

var (
	// ErrSuperseded means that a broker's data belongs to a cluster that has since been restored from its bucket.
	ErrSuperseded = errors.New("the cluster was restored from a backup, and this data directory is from before the restore. " +
		"It may have records that the backup lacks: move it aside, and start the broker with an empty one")
	errPredecessor = errors.New("its data directory is from before this cluster's restore")
)

// CheckGeneration keeps a restored cluster apart from the one that wrote the backup, although they share an ID. It returns
// ErrSuperseded if own is the older one.
func CheckGeneration(own, other rpc.Greeting) error {
	switch {
	case own.Cluster != other.Cluster || own.Cluster == meta.UUID{} || other.Generation == 0 || own.Generation == other.Generation:
		return nil
	case own.Generation < other.Generation:
		return fmt.Errorf("%w; broker %d at %s is in the restored cluster", ErrSuperseded, other.Node, other.Address)
	}
	return fmt.Errorf("broker %d: %w", other.Node, errPredecessor)
}

// ErrCopied means that two brokers run on copies of one data directory.
var ErrCopied = errors.New("the data directory was copied")

// CheckNotCopied returns ErrCopied if the greeting broker uses the directory of a broker that is starting at address.
func CheckNotCopied(g rpc.Greeting, directory meta.UUID, address string) error {
	if g.Directory != directory || g.Address == address {
		return nil
	}
	return fmt.Errorf("%w: broker %d at %s runs on the same one, and both would count as one broker. "+
		"Stop one of them, and restart it only with an empty data directory", ErrCopied, g.Node, g.Address)
}
