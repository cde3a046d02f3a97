package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/peer"
	"github.com/streambus/streambus/broker/internal/peer/rpc"
	"github.com/streambus/streambus/broker/internal/quorum"
	"github.com/streambus/streambus/wire"
)

// peers are the other brokers, and how this one speaks with them.
type peers struct {
	*ground
	self   string // where the others reach this broker
	began  uint64 // the era of the quorum in which its data was at the start
	calls  peer.Calls
	wires  wires
	spoke  atomic.Int64                                                      // when another member of the quorum was heard of last, in nanoseconds since 1970
	met    atomic.Pointer[[]meta.UUID]                                       // found.go
	decide func(ctx context.Context, call int8, body []byte) ([]byte, error) // what this broker answers while it is the controller
}

func newPeers(g *ground) *peers {
	ps := &peers{ground: g}
	for _, e := range g.o.Endpoints {
		if e.Listener == g.o.Peers {
			ps.self = net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
		}
	}
	ps.began = quorum.KeptEra(g.o.Store.Member().Kept())
	ps.spoke.Store(time.Now().UnixNano())
	ps.calls.Dialer = g.o.Dialer
	GiveUpFenced(g.o.Store, &ps.calls)
	ps.wires = wires{ground: g, at: ps.self, self: MemberOf(g.o.Store.Member().Directory()), filled: map[quorum.Member]time.Time{}, lines: map[quorum.Member]*peer.Line{}, book: map[quorum.Member]string{}}
	return ps
}

// GiveUpFenced has calls end when their broker is fenced. One that hangs, or is cut off, breaks no connection. Who has asked it would wait for a timeout,
// long after others have taken over. One that leaves by plan still answers.
func GiveUpFenced(store *meta.Store, calls *peer.Calls) {
	before := store.Image()
	store.Watch(func(i *meta.Image) {
		for id, b := range i.Registered {
			if was := before.Registered[id]; b.Fenced && !b.Leaving && was != nil && !was.Fenced {
				calls.GiveUp(addressOf(was))
			}
		}
		before = i
	})
}

func addressOf(b *meta.Broker) string {
	if e := b.Endpoint(b.Peers); e != nil {
		return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port)))
	}
	return ""
}

func (ps *peers) greeting() rpc.Greeting {
	i := ps.o.Store.Image()
	g := rpc.Greeting{Node: ps.o.Node, Directory: ps.o.Store.Member().Directory(), Address: ps.self, Cluster: i.ClusterID, Leader: ps.wires.leader(), Index: i.Index(), Now: ps.o.Now(), Era: ps.began}
	if q := ps.quorum.Load(); q != nil {
		s := q.State()
		g.Era, g.Led = s.Era, s.Led
	}
	if met := ps.met.Load(); met != nil {
		g.Met = *met
	}
	return g
}

// greet asks a broker who it is.
func (ps *peers) greet(ctx context.Context, address string) (g rpc.Greeting, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	mine := ps.greeting()
	answer, err := ps.calls.Call(ctx, address, &wire.PeerRequest{Call: rpc.CallGreet, Body: rpc.Encode(mine)})
	if errors.Is(err, io.EOF) {
		return g, fmt.Errorf("it hangs up, as a port for clients does: name the broker's port of the listener in inter.broker.listener.name: %w", err)
	}
	if err != nil {
		return g, err
	}
	if err := rpc.Decode(answer, &g); err != nil {
		return g, fmt.Errorf("greet %s: %w", address, err)
	}
	if !g.Now.IsZero() { // an older broker does not say
		g.ClockSkew = g.Now.Sub(mine.Now) - ps.o.Now().Sub(mine.Now)/2 // it has answered half-way
	}
	ps.hearOf(g)
	return g, nil
}

// hearOf remembers where a broker is, and in which era. All may have come back at other addresses than those that the metadata has.
func (ps *peers) hearOf(g rpc.Greeting) {
	if g.Address == "" || g.Cluster != ps.o.Store.Image().ClusterID {
		return
	}
	ps.wires.note(MemberOf(g.Directory), g.Address)
	if q := ps.quorum.Load(); q != nil {
		q.Hear(g.Era)
	}
}

// others are the brokers that are registered beside this one.
func (ps *peers) others() (all []*meta.Broker) {
	for id, b := range ps.o.Store.Image().Registered {
		if id != ps.o.Node {
			all = append(all, b)
		}
	}
	return all
}

// voices greets brokers side by side. The answers are in their order.
func (ps *peers) voices(ctx context.Context, addresses []string) ([]rpc.Greeting, []error) {
	all, errs := make([]rpc.Greeting, len(addresses)), make([]error, len(addresses))
	var wg sync.WaitGroup
	for i, a := range addresses {
		wg.Go(func() { all[i], errs[i] = ps.greet(ctx, a) })
	}
	wg.Wait()
	return all, errs
}

// Controller is the broker that leads the quorum; meta.NoBroker: nobody is known to. Who does not vote is told of a new leader, never that there is
// none any more: for him it is gone when nothing is heard.
func (ps *peers) Controller() int32 {
	if ps.CutOff() {
		return meta.NoBroker
	}
	ps.wires.mu.Lock()
	m := ps.wires.leading
	ps.wires.mu.Unlock()
	if b := BrokerOf(ps.o.Store.Image(), m); b != nil {
		return b.ID
	}
	return meta.NoBroker
}

// retry is how long to wait before the controller is looked for again.
const retry = 50 * time.Millisecond

// controller asks the controller, wherever it is, until ctx ends. again says that one that was lost before it answered may have done already what it
// was asked for. Errors: peer.Refusal for what the controller refuses, the context's.
func (ps *peers) controller(ctx context.Context, call int8, body []byte) (answer []byte, again bool, err error) {
	var last error
	for {
		answer, err := ps.tryController(ctx, call, body)
		var refusal *peer.Refusal
		if err == nil || errors.As(err, &refusal) && refusal.Code != wire.CodeNotController {
			return answer, again, err
		}
		last, again = err, again || errors.Is(err, peer.ErrUnanswered)
		select {
		case <-time.After(retry):
		case <-ctx.Done():
			return nil, again, fmt.Errorf("%w: %w: %w", meta.ErrNotController, context.Cause(ctx), last)
		}
	}
}

func (ps *peers) tryController(ctx context.Context, call int8, body []byte) ([]byte, error) {
	if ps.o.Store.Decides() {
		return ps.decide(ctx, call, body)
	}
	address := ps.wires.leader()
	if address == "" || ps.CutOff() {
		address = cmp.Or(ps.askForLeader(ctx), address)
	}
	if address == "" {
		return nil, errNoController
	}
	ask := ps.calls.Call
	if call == rpc.CallForward { // all else may be done twice
		ask = ps.calls.CallOnce
	}
	return ask(ctx, address, &wire.PeerRequest{ClusterID: wire.UUID(ps.o.Store.Image().ClusterID), Call: call, Body: body})
}

var errNoController = errors.New("no broker is known to lead the quorum")

// ask is controller for who speaks JSON.
func (ps *peers) ask(ctx context.Context, call int8, question, answer rpc.Message) error {
	got, _, err := ps.controller(ctx, call, rpc.Encode(question))
	if err != nil {
		return err
	}
	if err := rpc.Decode(got, answer); err != nil {
		return fmt.Errorf("the controller's answer to call %d: %w", call, err)
	}
	return nil
}

// CutOff says that nobody in the quorum has said anything for so long that this broker's metadata may be out of date. Who is no member any more hears
// nothing, and would take the last leader that it knew for the controller for ever.
func (ps *peers) CutOff() bool {
	return !ps.o.Store.Decides() && time.Since(time.Unix(0, ps.spoke.Load())) > ps.o.Session
}

// askForLeader asks all that may know where the controller is, side by side: one may be gone without a word.
func (ps *peers) askForLeader(ctx context.Context) string {
	ask := slices.Clone(ps.o.Servers)
	for _, b := range ps.o.Store.Image().Registered {
		if a := addressOf(b); a != "" && !slices.Contains(ask, a) {
			ask = append(ask, a)
		}
	}
	ask = slices.DeleteFunc(ask, func(a string) bool { return a == ps.self })
	ctx, cancel := context.WithCancel(ctx)
	told := make(chan string, len(ask))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, address := range ask {
		asking.Go(func() {
			g, err := ps.greet(ctx, address)
			if err != nil {
				g.Leader = ""
			}
			told <- g.Leader
		})
	}
	for range ask {
		if leader := <-told; leader != "" {
			return leader
		}
	}
	return ""
}
