package fault

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/cluster/proxy"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// links applies the fault's rules to the proxy networks.
func (s *activeFault) links(ctx context.Context, rulesOf func(s side, f *plan.Fault, other *side) []proxy.Rule) error {
	var other *side
	if s.targets.To != nil {
		to := s.side(ctx, *s.targets.To)
		other = &to
	}
	rules := rulesOf(s.side(ctx, s.targets), s.fault, other)
	for _, n := range s.engine.Nets {
		s.undo = append(s.undo, n.Apply(rules...))
		for _, l := range n.Links() {
			if slices.ContainsFunc(rules, func(r proxy.Rule) bool { return r.Match(l) }) {
				s.affected = append(s.affected, l)
			}
		}
	}
	if len(s.affected) == 0 {
		return fmt.Errorf("no proxied link leads to or from %s", s.targets)
	}
	s.before = totalTraffic(s.affected)
	return nil
}

func totalTraffic(links []*proxy.Link) (sum proxy.Traffic) {
	for _, l := range links {
		p := l.Traffic()
		sum.Frames, sum.Bytes, sum.Stalls = sum.Frames+p.Frames, sum.Bytes+p.Bytes, sum.Stalls+p.Stalls
	}
	return sum
}

// side is one side of a network fault, in the terms that identify links.
type side struct {
	ids   []int32
	addrs []string // every address by which clients may know the brokers
	flows []string
}

func (s *activeFault) side(ctx context.Context, targets Targets) side {
	out := side{flows: targets.Flows}
	for _, b := range targets.Brokers {
		out.ids = append(out.ids, b.ID)
		out.addrs = append(out.addrs, b.Addr)
		for _, seed := range s.engine.Seeds {
			if seed != b.Addr && sameListener(ctx, seed, b.Addr) {
				out.addrs = append(out.addrs, seed)
			}
		}
	}
	return out
}

// sameListener reports whether two addresses reach the same listener, like localhost:9092 and 127.0.0.1:9092.
func sameListener(ctx context.Context, a, b string) bool {
	hostA, portA, errA := net.SplitHostPort(a)
	hostB, portB, errB := net.SplitHostPort(b)
	if errA != nil || errB != nil || portA != portB {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	ipsA, errA := net.DefaultResolver.LookupHost(ctx, hostA)
	ipsB, errB := net.DefaultResolver.LookupHost(ctx, hostB)
	return errA == nil && errB == nil && slices.ContainsFunc(ipsA, func(ip string) bool { return slices.Contains(ipsB, ip) })
}

// dials reports whether the link starts on this side, and accepts whether it ends there.
func (s side) dials(l *proxy.Link) bool {
	return slices.Contains(s.flows, l.Flow) && l.Flow != "" || slices.Contains(s.ids, l.From)
}

func (s side) accepts(l *proxy.Link) bool {
	if l.Flow != "" {
		return slices.Contains(s.addrs, l.Upstream)
	}
	return slices.Contains(s.ids, l.To)
}

// crossing returns matchers for the links that leave and that enter the side. If other is set, they match only links
// between the two sides.
func (s side) crossing(other *side) (out, in func(*proxy.Link) bool) {
	out = func(l *proxy.Link) bool { return s.dials(l) && !s.accepts(l) && (other == nil || other.accepts(l)) }
	in = func(l *proxy.Link) bool { return s.accepts(l) && !s.dials(l) && (other == nil || other.dials(l)) }
	return out, in
}

// partitionRules hold the traffic that crosses the side's boundary.
func (s side) partitionRules(f *plan.Fault, other *side) []proxy.Rule {
	out, in := s.crossing(other)
	hold, pass := proxy.Effect{Hold: true}, proxy.Effect{Hold: f.Symmetric}
	return []proxy.Rule{{Match: out, Up: hold, Down: pass}, {Match: in, Up: pass, Down: hold}}
}

// shapingRules slow down all links that touch the side, or those between the two sides.
func (s side) shapingRules(f *plan.Fault, other *side) []proxy.Rule {
	e := proxy.Effect{Delay: f.Delay, Jitter: f.Jitter, Loss: f.Loss, Bandwidth: f.Bandwidth}
	if other != nil {
		out, in := s.crossing(other)
		return []proxy.Rule{{Match: out, Up: e, Down: e}, {Match: in, Up: e, Down: e}}
	}
	return []proxy.Rule{{Match: func(l *proxy.Link) bool { return s.dials(l) || s.accepts(l) }, Up: e, Down: e}}
}

// Ping timeouts. During a partition the ping is expected to time out.
const (
	partitionPingTimeout = 300 * time.Millisecond
	pingTimeout          = 5 * time.Second
)

func (s *activeFault) partition(ctx context.Context) error {
	if err := s.links(ctx, side.partitionRules); err != nil {
		return err
	}
	if took := s.quickestPing(ctx, partitionPingTimeout); took > 0 {
		return fmt.Errorf("a ping crossed the partition in %s", plan.FormatDuration(took.Round(time.Microsecond)))
	}
	s.evidence = "no ping came through"
	return nil
}

// addLatency confirms the delay with a ping. A ping that another fault blocks proves nothing.
func (s *activeFault) addLatency(ctx context.Context) error {
	if err := s.links(ctx, side.shapingRules); err != nil {
		return err
	}
	limit, begun := pingTimeout+3*(s.fault.Delay+s.fault.Jitter), time.Now()
	switch took := s.quickestPing(ctx, limit); {
	case took == 0:
		// shorter if the load ended
		s.evidence = "no ping came back within " + plan.FormatDuration(min(time.Since(begun), limit).Round(time.Millisecond))
	case took < 2*max(s.fault.Delay-s.fault.Jitter, 0):
		return fmt.Errorf("a ping took only %s", plan.FormatDuration(took.Round(time.Microsecond)))
	default:
		s.evidence = "pings took at least " + plan.FormatDuration(took.Round(time.Millisecond))
	}
	return nil
}

// shapeTraffic applies a fault that one ping cannot show.
func (s *activeFault) shapeTraffic(ctx context.Context) error {
	s.needsTraffic = true
	return s.links(ctx, side.shapingRules)
}

// quickestPing pings through every affected link. It returns 0 if there was no response.
func (s *activeFault) quickestPing(ctx context.Context, limit time.Duration) (quickest time.Duration) {
	pings := make([]time.Duration, len(s.affected))
	var wg sync.WaitGroup
	for i, l := range s.affected {
		wg.Go(func() { pings[i], _ = ping(ctx, l.Addr(), limit) })
	}
	wg.Wait()
	for _, d := range pings {
		if d > 0 && (quickest == 0 || d < quickest) {
			quickest = d
		}
	}
	return quickest
}

// pingFrame is an ApiVersions v0 request, which every Kafka broker serves before authentication.
const pingFrame = "\x00\x00\x00\x19\x00\x12\x00\x00\x00\x00\x00\x01\x00\x0floadscript-ping"

// ping measures one round trip to addr. The first request, which includes connecting, is not counted.
func ping(ctx context.Context, addr string, limit time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", addr)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })() // unblocks a pending read
	var took time.Duration
	for range 2 {
		begun := time.Now()
		if _, err := conn.Write([]byte(pingFrame)); err != nil {
			return 0, err
		}
		var size [4]byte
		if _, err := io.ReadFull(conn, size[:]); err != nil {
			return 0, err
		}
		if _, err := io.CopyN(io.Discard, conn, int64(binary.BigEndian.Uint32(size[:]))); err != nil {
			return 0, err
		}
		took = max(time.Since(begun), 1)
	}
	return took, nil
}
