package api

import (
	"context"
	"math"
	"reflect"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// throttleOf covers every served response that has a throttle time in the protocol.
func TestResponsesCarryThrottleTime(t *testing.T) {
	for _, r := range Served() {
		m := wire.NewResponse(r.Key)
		at := throttleOf(m)
		if (at != nil) != reflect.ValueOf(m).Elem().FieldByName("ThrottleTimeMs").IsValid() {
			t.Errorf("%v: the throttling column disagrees with the response's fields", r.Key)
		}
		if at == nil {
			continue
		}
		*at = 4711
		back := wire.NewResponse(r.Key)
		frame := wire.AppendResponseFrame(nil, 7, m, r.Max)
		_, body, err := wire.DecodeResponseHeader(frame[wire.SizePrefixBytes:], r.Key, r.Max)
		if err == nil {
			err = wire.Decode(back, r.Max, body)
		}
		if r.Key == wire.KeyFetch || r.Key == wire.KeyProduce {
			continue // encoded by hand, which wire tests
		}
		if err != nil || *throttleOf(back) != 4711 {
			t.Errorf("%v: %d ms, %v", r.Key, *throttleOf(back), err)
		}
	}
}

// limit gives every client a quota.
func (f *fixture) limit(key string, rate float64) {
	f.Quotas.Set(immutable.Of(map[quota.Entity]map[string]float64{{ClientID: quota.DefaultPart}: {key: rate}}))
}

// With a tiny request quota, a request still gets a response, with a throttle time, and only its own connection is
// muted.
func TestRequestTimeIsCharged(t *testing.T) {
	f := newFixture(t)
	f.limit(quota.RequestPercentage, 1e-9)
	ask := func() int32 {
		out, ok := f.do(t.Context(), frameOf(4, &wire.HeartbeatRequest{GroupID: "g"}))
		_, body, err := wire.DecodeResponseHeader(out[wire.SizePrefixBytes:], wire.KeyHeartbeat, 4)
		var resp wire.HeartbeatResponse
		if err == nil {
			err = wire.Decode(&resp, 4, body)
		}
		if !ok || err != nil {
			t.Fatal(ok, err)
		}
		return resp.ThrottleTimeMs
	}
	if ms, muted := ask(), f.session.(*session).muted.Load(); ms <= 0 || muted <= 0 { // at most a second, which may have passed
		t.Errorf("throttled for %d ms, muted until %d", ms, muted)
	}
	if other := f.Session(listen.Peer{}).(*session); other.Muted() != 0 {
		t.Errorf("another connection is muted for %v", other.Muted())
	}
	f.Quotas.Set(quota.Table{})
	if ms := ask(); ms != 0 {
		t.Errorf("throttled for %d ms without a quota", ms)
	}
}

// Default quotas do not throttle other brokers, which replicate and elect the controller.
func TestQuotasAreForClients(t *testing.T) {
	f := newFixture(t)
	f.PeerListener = "BROKERS"
	f.Quotas.Set(immutable.Of(map[quota.Entity]map[string]float64{{User: quota.DefaultPart}: {quota.RequestPercentage: 1e-9}}))
	for listener, held := range map[string]bool{"BROKERS": false, "CLIENTS": true} {
		s := f.Session(listen.Peer{Listener: listener})
		f.session = s
		if _, ok := f.do(t.Context(), frameOf(4, &wire.HeartbeatRequest{GroupID: "g"})); !ok || s.(*session).muted.Load() > 0 != held {
			t.Errorf("%s: muted until %d, responded: %t", listener, s.(*session).muted.Load(), ok)
		}
	}
}

// Charging bytes mutes the connection, which produce and fetch rely on.
func TestChargedBytesMute(t *testing.T) {
	f := newFixture(t)
	f.Quotas.Set(immutable.Of(map[quota.Entity]map[string]float64{{ClientID: quota.Named("c")}: {quota.ProducerByteRate: 10}}))
	s := f.Session(listen.Peer{}).(*session)
	p := caller{session: s, id: s.caller.id, client: "c"}
	if d := p.charge(quota.Produce, 50); d != 0 || s.Muted() != 0 {
		t.Errorf("throttled for %v, muted for %v, within the quota", d, s.Muted())
	}
	if d := p.charge(quota.Fetch, 1<<30); d != 0 {
		t.Errorf("throttled for %v, without a quota of that kind", d)
	}
	d := p.charge(quota.Produce, 10_000)
	if d <= 0 || s.Muted() <= 0 || s.Muted() > d || p.debt(quota.Produce) <= 0 {
		t.Errorf("throttled for %v, muted for %v, debt %v", d, s.Muted(), p.debt(quota.Produce))
	}
	before := s.muted.Load()
	s.mute(time.Nanosecond)
	if s.muted.Load() != before {
		t.Error("a short mute ends a long one")
	}
}

// User quotas apply to the authenticated principal, not to the client ID.
func TestQuotasUseThePrincipal(t *testing.T) {
	f := newFixture(t)
	f.Quotas.Set(immutable.Of(map[quota.Entity]map[string]float64{{User: quota.Named("alice")}: {quota.ProducerByteRate: 10}}))
	for principal, held := range map[string]bool{"User:alice": true, "User:bob": false, Anonymous: false} {
		s := f.Session(listen.Peer{}).(*session)
		c := caller{session: s, id: &Identity{Principal: principal}, client: "alice"}
		if d := c.charge(quota.Produce, 10_000); d > 0 != held || s.Muted() > 0 != held {
			t.Errorf("%s is throttled for %v, muted for %v", principal, d, s.Muted())
		}
	}
}

func TestThrottleMs(t *testing.T) {
	for d, want := range map[time.Duration]int32{0: 0, 1: 1, time.Millisecond: 1, time.Millisecond + 1: 2,
		time.Duration(math.MaxInt32) * time.Second: math.MaxInt32} {
		if got := throttleMs(d); got != want {
			t.Errorf("%v: %d, want %d", d, got, want)
		}
	}
}

// The controller's throttle time mutes the connection on the forwarding broker.
func TestForwardedThrottle(t *testing.T) {
	c := &session{s: &Server{started: time.Now()}}
	r := &request{caller: caller{session: c, key: wire.KeyCreateTopics}, version: 5}
	frame := wire.AppendResponseFrame(nil, 1, &wire.CreateTopicsResponse{ThrottleTimeMs: 1 << 30}, r.version)
	if _, err := decodeForwarded(r, frame[wire.SizePrefixBytes:], nil); err != nil || c.Muted() <= 0 {
		t.Errorf("muted for %v, %v", c.Muted(), err)
	}
}

// Building a response counts as work for its client.
func TestResponsesAreCharged(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	for _, s := range []sent{{12, wideFetch(100, 0)}, produceOf(-1, batch.Builder{}), commitOf(1), listOf(-1)} {
		c := f.connect("ann")
		if err := <-c.start(t.Context(), t, s.version, s.m); err != nil || c.session.(*session).work.Take() == 0 {
			t.Errorf("%v: %v, or no work", s.m.Key(), err)
		}
	}
}

// Work outside the handlers reaches the quota with the next request, or at the end of the connection. A client in debt
// waits for the first response of a new connection.
func TestConnectionWorkIsCharged(t *testing.T) {
	f := newFixture(t)
	f.Quotas = quota.New(quota.Windows{Num: 1, Size: time.Hour})
	f.limit(quota.RequestPercentage, 1) // a burst of 36 s
	work := func(c *fixture) {
		for range 400 {
			c.session.(*session).work.Add(100 * time.Millisecond)
		}
	}
	debt := func() time.Duration { return f.Quotas.Debt(time.Now(), quota.Request, "ann", "test") }
	held := func(c *fixture) bool {
		ctx, cancel := context.WithCancel(t.Context())
		p, err := c.session.Serve(ctx, listen.NewRequestBuffer(frameOf(0, &wire.APIVersionsRequest{})))
		cancel()
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = p.Finish(ctx, new(listen.Out)) }()
		return !p.Ready()
	}
	c := f.connect("ann")
	if held(c) || debt() > 0 {
		t.Fatalf("a debt of %v within the quota", debt())
	}
	work(c)
	if held(c) || debt() == 0 || c.session.(*session).Muted() <= 0 {
		t.Errorf("a debt of %v after the next request", debt())
	}
	before := debt()
	work(c)
	c.session.(*session).End()
	if debt() < before+time.Hour {
		t.Errorf("a debt of %v before the end, and of %v after it", before, debt())
	}
	if !held(f.connect("ann")) {
		t.Error("a new connection is served at once")
	}
}

// The work before authentication is charged to the user that follows, and not to the anonymous one.
func TestHandshakesAreChargedToTheUser(t *testing.T) {
	f := newFixture(t)
	f.Quotas.Set(immutable.Of(map[quota.Entity]map[string]float64{{User: quota.DefaultPart}: {quota.RequestPercentage: 1e-9}}))
	c := f.connect("").session.(*session)
	c.sasl = new(saslState)
	step := func() listen.Pending {
		r := &request{caller: c.caller, s: f.Server, ctx: t.Context()}
		r.key = wire.KeySASLAuthenticate
		return r.applyThrottle(r.respond(&wire.SASLAuthenticateResponse{}), time.Now().Add(-time.Millisecond))
	}
	debt := func(user string) time.Duration { return f.Quotas.Debt(time.Now(), quota.Request, user, "") }
	if !step().Ready() || debt("ANONYMOUS") > 0 || c.work.Take() < time.Millisecond {
		t.Errorf("before authentication: a debt of %v", debt("ANONYMOUS"))
	}
	c.sasl.user = "ann"
	c.setIdentity(&Identity{Principal: "User:ann"})
	if step().Ready() || debt("ann") == 0 {
		t.Errorf("after it: a debt of %v", debt("ann"))
	}
}

type noSchemas struct{}

func (noSchemas) Decode(_, _ []byte) ([]byte, string) { return nil, "" }
func (noSchemas) Incomplete() bool                    { return false }

// A search counts against the request quota and as load, and one in debt waits for no slot.
func TestSearchesAreCharged(t *testing.T) {
	f := newFixture(t)
	f.create(t, "t")
	f.Console = NewConsole()
	f.Console.Decoder = func(context.Context, audit.Actor, *Identity, *acl.Set) Decoder { return noSchemas{} }
	f.limit(quota.RequestPercentage, 1e-12)
	c := f.callerFor(&Identity{Principal: "User:ann"}, false)
	for step := range 2 {
		if got, err := c.search(t.Context(), search.Request{Topic: "t", Matches: 1}); err != nil || got.ThrottleMs == 0 {
			t.Fatalf("step %d: %+v, %v", step, got, err)
		}
		for f.Console.searches.TryAcquire("User:other") {
		}
	}
	if load := f.Console.Connections.Load(time.Now()); len(load) != 1 || load[0].Principal != "User:ann" || load[0].Requests != 1 {
		t.Errorf("load: %+v", load)
	}
}
