package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/cluster/quorum"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/freeport"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/steady"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	testenv.SetParallel(16)
	if testenv.Race { // The heartbeats of that many clusters would take all of a busy machine's CPU time.
		testenv.SetParallel(6)
	}
	goleak.VerifyTestMain(m)
}

// longTimeout is the nodes' default timeout, so that leadership changes only when a node stops, however busy the
// machine is.
const longTimeout = 20 * time.Second

// shortTimeouts is for nodes that must detect a hang.
func shortTimeouts(o *Options) {
	o.Dialer, o.Election, o.Session = &transport.Dialer{Timeout: time.Second}, 300*time.Millisecond, time.Second
}

// node is a broker without clients, on a disk that survives restarts.
type node struct {
	t         *testing.T
	id        int32
	at        string
	all       []string
	disk      *disk.Mem
	engine    *engine.Engine
	store     *meta.Store
	c         *Cluster
	ln        net.Listener
	conns     sync.Map
	accepting sync.WaitGroup // the accept loop
	wg        sync.WaitGroup // the connections
	skew      atomic.Int64   // how far its clock is ahead, in nanoseconds
	hangs     atomic.Bool    // it accepts connections and never responds, like a stopped process
	narrow    atomic.Bool    // large packets to it are lost, which blocks the connection
	stuck     sync.RWMutex   // while held, its disk stalls
	tune      func(*Options)
	loses     atomic.Bool // it drops the response to the next forwarded request

	ignores atomic.Bool  // it ignores forwarded requests
	unready atomic.Bool  // closes new connections at their greeting, which ignored counts too
	ignored atomic.Int32 // how many
}

func newNodes(t *testing.T, n int) []*node {
	overdue.Watch(t)
	nodes := make([]*node, n)
	var all []string
	for i, port := range freeport.Find(t, n) {
		nodes[i] = &node{t: t, id: int32(i + 1), at: fmt.Sprint("127.0.0.1:", port), disk: disk.NewMem()}
		nodes[i].listen()
		all = append(all, nodes[i].at)
	}
	for _, x := range nodes {
		x.all = all
	}
	return nodes
}

// start returns when the node is unfenced.
func (n *node) start() {
	n.t.Helper()
	n.begin()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	if err := errors.Join(n.c.Open(ctx), n.c.Lifecycle.Ready(ctx)); err != nil {
		n.t.Errorf("node %d: %v", n.id, err)
	}
}

// begin opens the node's storage and starts serving other nodes.
func (n *node) begin() {
	n.t.Helper()
	if n.ln == nil {
		n.listen()
	}
	var err error
	if n.engine, err = engine.Open(n.t.Context(),
		engine.Options{Dir: "/d", FS: disk.Inject(n.disk, n.write), CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1}); err != nil {
		n.t.Fatal(err)
	}
	journal, err := partition.Open(n.engine, "__cluster_metadata-0", 0, meta.LogOptions())
	if err != nil {
		n.t.Fatal(err)
	}
	if n.store, err = meta.OpenMember(n.t.Context(), journal, func(err error) { n.t.Error(err) }); err != nil {
		n.t.Fatal(err)
	}
	host, _, _ := net.SplitHostPort(n.at)
	o := Options{
		Node: n.id, Listener: "P", Endpoints: []meta.Endpoint{{Listener: "P", Host: host, Port: uint16(n.ln.Addr().(*net.TCPAddr).Port)}},
		Store: n.store, Servers: n.all, Dialer: &transport.Dialer{Timeout: longTimeout}, Election: longTimeout, Session: longTimeout,
		Policy: decisions.Policy{MinISR: func(*meta.Topic) int { return 2 }, Unclean: func(*meta.Topic) bool { return false }},
		Serve: func(_ context.Context, who rpc.Caller, request []byte) ([]byte, error) {
			return append([]byte(who.Principal+": "), request...), nil
		},
		Now:        func() time.Time { return time.Now().Add(time.Duration(n.skew.Load())) },
		Partitions: leadsNothing{},
		Expiry:     expiresNothing{},
		Logger:     slog.New(slog.DiscardHandler),
	}
	if n.tune != nil {
		n.tune(&o)
	}
	n.c = New(o)
	n.accepting.Go(n.accept)
}

// expiresNothing is a lifecycle.ExpiryClock.
type expiresNothing struct{}

func (expiresNothing) SteadyTime() time.Time   { return time.Time{} }
func (expiresNothing) MajorityTime() time.Time { return time.Time{} }

func (expiresNothing) ObserveClocks(others []steady.Peer, brokers int) steady.Observation {
	r := steady.Reading{Wall: time.Now()}
	return steady.New(r, steady.MaxSkew).Observe(r, others, brokers)
}

// write is called before each disk operation.
func (n *node) write(op disk.Op, _ string) error {
	if op == "write" || op == "sync" {
		n.stuck.RLock()
		defer n.stuck.RUnlock()
	}
	return nil
}

// closeListener makes the node unreachable.
func (n *node) closeListener() {
	_ = n.ln.Close()
	n.accepting.Wait() // a connection accepted last would otherwise stay open
	n.closeConns()
}

// closeConns closes the inbound connections.
func (n *node) closeConns() {
	n.conns.Range(func(c, _ any) bool { _ = c.(net.Conn).Close(); return true })
}

// reopenListener undoes closeListener.
func (n *node) reopenListener() {
	n.t.Helper()
	n.listen()
	n.accepting.Go(n.accept)
}

func (n *node) listen() {
	n.t.Helper()
	var err error
	if n.ln, err = net.Listen("tcp", n.at); err != nil {
		n.t.Fatal(err)
	}
}

// stop looks like kill -9 to the other nodes.
func (n *node) stop() {
	n.closeListener()
	n.c.Close()
	n.wg.Wait()
	_ = n.engine.Close()
	n.ln = nil
}

func (n *node) accept() {
	for {
		c, err := n.ln.Accept()
		if err != nil {
			return
		}
		n.conns.Store(c, true)
		n.wg.Go(func() { n.serve(c) })
	}
}

func (n *node) serve(c net.Conn) {
	defer func() { _ = c.Close() }()
	for lost := false; ; {
		frame, err := wire.ReadFrame(c, 1<<30, nil)
		if err != nil {
			return
		}
		if lost = lost || n.narrow.Load() && len(frame) > 1400; lost {
			continue
		}
		h, body, err := wire.DecodeRequestHeader(frame)
		var r wire.PeerRequest
		if err := errors.Join(err, wire.Decode(&r, 0, body)); err != nil {
			n.t.Error(err)
			return
		}
		if r.Call == rpc.CallGreet && n.unready.Load() {
			n.ignored.Add(1)
			return
		}
		if n.hangs.Load() {
			continue
		}
		if n.ignores.Load() && (r.Call == rpc.CallProducerIDs || r.Call == rpc.CallForward || r.Call == rpc.CallServe) {
			n.ignored.Add(1)
			continue
		}
		got, err := n.c.Handle(n.t.Context(), &r)
		if !HasResponse(r.Call) {
			continue
		}
		if (r.Call == rpc.CallForward || r.Call == rpc.CallServe) && n.loses.CompareAndSwap(true, false) {
			return
		}
		answer := &wire.PeerResponse{Body: got}
		if refusal := (*transport.RemoteError)(nil); errors.As(err, &refusal) {
			answer.ErrorCode, answer.ErrorMessage = refusal.Code, &refusal.Text
		}
		_, _ = c.Write(wire.AppendResponseFrame(nil, h.CorrelationID, answer, 0))
	}
}

// activeController waits for a controller and returns it. It may change on a busy machine.
func activeController(nodes []*node) *node {
	nodes[0].t.Helper()
	var at int
	testenv.Eventually(nodes[0].t, "there is a controller", func() bool {
		at = slices.IndexFunc(nodes, func(n *node) bool { return n.store.IsController() })
		return at >= 0
	})
	return nodes[at]
}

// voters returns the voters as this node knows them.
func (n *node) voters() []quorum.Member { return n.c.Peers.Quorum().State().Voters }

// allVote waits until three nodes know that they are voters. Before that, the cluster cannot survive its first broker.
func allVote(nodes []*node) {
	nodes[0].t.Helper()
	for _, n := range nodes {
		testenv.Eventually(n.t, "all vote", func() bool {
			return len(n.voters()) == 3 && !n.c.Peers.Quorum().State().Joint && n.c.Peers.ControllerID() != meta.NoBroker
		})
	}
}

// startVoters starts three nodes that run until the test ends, and waits until all vote. tune can be nil.
func startVoters(t *testing.T, tune func(*Options)) []*node {
	nodes := newNodes(t, 3)
	for _, n := range nodes {
		n.tune = tune
	}
	startAll(nodes...)
	t.Cleanup(func() { stopAll(nodes...) })
	allVote(nodes)
	return nodes
}

func stopAll(nodes ...*node) {
	for _, n := range nodes {
		n.stop()
	}
}

func startAll(nodes ...*node) {
	var wg sync.WaitGroup
	for _, n := range nodes {
		wg.Go(n.start)
	}
	wg.Wait()
}

func (n *node) until(what string, f func(*meta.Image) bool) {
	n.t.Helper()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	if err := n.store.Until(ctx, f); err != nil {
		n.t.Fatalf("node %d never saw: %s", n.id, what)
	}
}

func fenced(id int32, yes bool) func(*meta.Image) bool {
	return func(i *meta.Image) bool { b := i.Registered[id]; return b != nil && b.Fenced == yes }
}

// quorum returns the node's view of the quorum, and the members' progress if it leads.
func (n *node) quorum(ctx context.Context) (quorum.State, []quorum.Progress, error) {
	q := n.c.Peers.Quorum()
	members, err := q.Members(ctx)
	return q.State(), members, err
}
