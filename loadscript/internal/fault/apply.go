package fault

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/proxy"
)

// activeFault is an injection with resolved targets. The caller calls begin and then end, once each.
type activeFault struct {
	engine  *Engine
	fault   *plan.Fault
	targets Targets

	down     []string       // brokers to restart or resume
	starts   []func() error // start the brokers that hooks have stopped
	heals    []heal         // one per affected disk or clock
	undo     []func()       // removes the proxy rules
	affected []*proxy.Link
	before   proxy.Traffic // traffic on the affected links when the fault began
	members  bool          // group membership was changed
	evidence string        // how the effect was confirmed

	snapshots map[string]func(context.Context) error // rolls back the disk of the broker at each address
}

// heal restores a disk or clock and returns how many operations the fault affected.
type heal func(context.Context) (affected int64, err error)

// errNoEffect means that a fault was active but affected nothing.
var errNoEffect = errors.New("no operation was affected")

// begin applies the fault and confirms its effect (F3). After an error, end still heals whatever was applied.
func (s *activeFault) begin(ctx context.Context) error {
	switch s.fault.Kind {
	case "kill", "pause", "restart":
		if s.engine.Hooks != nil {
			return s.runHooks()
		}
		return s.processes(ctx)
	case "partition", "latency", "packet_loss", "bandwidth":
		return s.links(ctx)
	case "slow_disk", "disk_full", "clock_skew":
		return s.applyFailpoints(ctx)
	case "corrupt_disk":
		return s.corruptDisks(ctx)
	case "rollback_disk":
		return s.snapshotDisks(ctx)
	case "rebalance":
		if s.engine.Members == nil {
			return errors.New("this run does not control the group's members")
		}
		s.members = true
		return s.engine.Members(ctx, s.fault.Group, s.fault.Join, s.fault.Leave)
	}
	return fmt.Errorf("cannot apply faults of kind %s", s.fault.Kind)
}

// end heals the fault and describes its observed effect.
func (s *activeFault) end(ctx context.Context) (detail string, err error) {
	for _, undo := range s.undo {
		undo()
	}
	err = each(s.down, func(addr string) error {
		if s.fault.Kind == "pause" {
			return s.engine.Control.Resume(ctx, addr)
		}
		return s.engine.Control.Launch(ctx, addr)
	})
	err = errors.Join(err, each(s.starts, func(start func() error) error { return start() }))
	if s.members && s.fault.RejoinAfter > 0 {
		err = errors.Join(err, s.engine.Members(ctx, s.fault.Group, s.fault.Leave, s.fault.Join))
	}
	if len(s.heals) > 0 {
		return s.healFailpoints(ctx)
	}
	if len(s.snapshots) > 0 {
		return s.rollBackDisks(ctx)
	}
	if len(s.affected) == 0 {
		return s.evidence, err
	}
	now := totalTraffic(s.affected)
	frames, bytes := now.Frames-s.before.Frames, now.Bytes-s.before.Bytes
	if s.fault.Kind == "packet_loss" || s.fault.Kind == "bandwidth" {
		if bytes == 0 && err == nil {
			err = fmt.Errorf("%w: no traffic crossed the links during the fault", errNoEffect)
		}
	}
	seen := fmt.Sprintf("%s frames, %s over %d links", plan.FormatCount(frames), plan.FormatSize(float64(bytes)), len(s.affected))
	if s.fault.Kind == "packet_loss" {
		seen += fmt.Sprintf(", %d stalls", now.Stalls-s.before.Stalls)
	}
	if s.evidence != "" {
		seen = s.evidence + "; " + seen
	}
	return seen, err
}

// each calls do concurrently for all items and joins the errors.
func each[T any](list []T, do func(T) error) error {
	errs := make([]error, len(list))
	var wg sync.WaitGroup
	for i, item := range list {
		wg.Go(func() { errs[i] = do(item) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

func (s *activeFault) runHooks() error {
	var mu sync.Mutex
	err := each(s.targets.Brokers, func(b Broker) error {
		start, err := s.engine.Hooks.Stop(s.fault.Kind, b.ID)
		mu.Lock()
		defer mu.Unlock()
		s.starts = append(s.starts, start)
		return err
	})
	if err == nil {
		s.evidence = "its connection was confirmed lost"
	}
	return err
}

func (s *activeFault) processes(ctx context.Context) error {
	c := s.engine.Control
	if c == nil {
		return errors.New("this run does not control the broker processes")
	}
	do := map[string]func(string) error{
		"kill": c.Kill, "restart": c.Shutdown, "corrupt_disk": c.Shutdown,
		"pause": func(addr string) error { return c.Pause(ctx, addr) },
	}[s.fault.Kind]
	var mu sync.Mutex
	addrs := s.targets.addrs()
	err := each(addrs, func(addr string) error {
		err := do(addr)
		// A broker that failed to shut down cleanly is still down, and one that was not seen to pause may still do so.
		if err == nil || s.fault.Kind == "pause" || c.Down(addr) {
			mu.Lock()
			s.down = append(s.down, addr)
			mu.Unlock()
		}
		return err
	})
	if err != nil {
		return err
	}
	if s.fault.Kind == "pause" {
		s.evidence = "its process was confirmed paused"
		return nil
	}
	for _, addr := range addrs { // make sure that no other process serves the address
		if conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", addr); err == nil {
			_ = conn.Close()
			return fmt.Errorf("%s still accepts connections", addr)
		}
	}
	s.evidence = "its process was confirmed dead"
	return nil
}

// applyFailpoints makes the targets' disks slow or full, or skews their clocks. Each broker confirms the change at
// once, and reports the affected operations when it is healed.
func (s *activeFault) applyFailpoints(ctx context.Context) error {
	c := s.engine.Control
	if c == nil {
		return errors.New("this run does not control the brokers' disks and clocks")
	}
	do := func(addr string) (func(context.Context) (int64, error), error) {
		if s.fault.Kind == "clock_skew" {
			return c.Clock(ctx, addr, s.fault.Skew)
		}
		return c.Disk(ctx, addr, s.fault.Delay, s.fault.Kind == "disk_full")
	}
	var mu sync.Mutex
	return each(s.targets.addrs(), func(addr string) error {
		undo, err := do(addr)
		if err != nil {
			return err
		}
		mu.Lock()
		s.heals = append(s.heals, undo)
		mu.Unlock()
		return nil
	})
}

func (s *activeFault) healFailpoints(ctx context.Context) (detail string, err error) {
	affected := make([]int64, len(s.heals))
	errs := make([]error, len(s.heals))
	var wg sync.WaitGroup
	for i, undo := range s.heals {
		wg.Go(func() { affected[i], errs[i] = undo(ctx) })
	}
	wg.Wait()
	sum, all := int64(0), true
	for _, n := range affected {
		sum, all = sum+max(n, 0), all && n >= 0
	}
	if err = errors.Join(errs...); err != nil {
		return "", err
	}
	if sum == 0 && !all {
		return "the effect is unknown, because a broker has exited", nil
	}
	if sum > 0 {
		seen := map[string]string{
			"disk_full": "%s allocations were refused", "slow_disk": "%s writes and flushes were slow",
			"clock_skew": "it read the clock %s times",
		}[s.fault.Kind]
		return fmt.Sprintf(seen, plan.FormatCount(sum)), nil
	}
	unseen := map[string]string{
		"disk_full": "nothing was allocated during the fault, because records went into preallocated space; make it last longer, write more, or give the topic " +
			`smaller segments: config = {"segment.bytes": "1048576"}`,
		"slow_disk": "nothing was written during the fault", "clock_skew": "nothing read the clock during the fault",
	}[s.fault.Kind]
	return "", fmt.Errorf("%w: %s", errNoEffect, unseen)
}

// links applies the fault's rules to the proxy networks.
func (s *activeFault) links(ctx context.Context) error {
	var other *side
	if s.targets.To != nil {
		to := s.side(ctx, *s.targets.To)
		other = &to
	}
	rules := s.side(ctx, s.targets).rules(s.fault, other)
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
	return s.confirm(ctx)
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

// rules returns the fault's rules for one side. A partition affects the links that cross the side's boundary, and other
// faults all links that touch it. If other is set, only links between the two sides are affected.
func (s side) rules(f *plan.Fault, other *side) []proxy.Rule {
	out := func(l *proxy.Link) bool { return s.dials(l) && !s.accepts(l) && (other == nil || other.accepts(l)) }
	in := func(l *proxy.Link) bool { return s.accepts(l) && !s.dials(l) && (other == nil || other.dials(l)) }
	if f.Kind == "partition" {
		hold, pass := proxy.Effect{Hold: true}, proxy.Effect{}
		if f.Symmetric {
			pass = hold
		}
		return []proxy.Rule{{Match: out, Up: hold, Down: pass}, {Match: in, Up: pass, Down: hold}}
	}
	e := proxy.Effect{Delay: f.Delay, Jitter: f.Jitter, Loss: f.Loss, Bandwidth: f.Bandwidth}
	if other != nil {
		return []proxy.Rule{{Match: out, Up: e, Down: e}, {Match: in, Up: e, Down: e}}
	}
	return []proxy.Rule{{Match: func(l *proxy.Link) bool { return s.dials(l) || s.accepts(l) }, Up: e, Down: e}}
}

// Ping timeouts. During a partition the ping is expected to time out.
const (
	partitionPingTimeout = 300 * time.Millisecond
	pingTimeout          = 5 * time.Second
)

// confirm pings through every affected link and checks the result against the fault. A ping that another fault blocks
// proves nothing.
func (s *activeFault) confirm(ctx context.Context) error {
	limit := pingTimeout + 3*(s.fault.Delay+s.fault.Jitter)
	if s.fault.Kind == "partition" {
		limit = partitionPingTimeout
	}
	if s.fault.Kind == "packet_loss" || s.fault.Kind == "bandwidth" {
		return nil // one ping cannot show these; end checks the traffic instead
	}
	pings := make([]time.Duration, len(s.affected)) // 0 if there was no response
	begun := time.Now()
	var wg sync.WaitGroup
	for i, l := range s.affected {
		wg.Go(func() { pings[i], _ = ping(ctx, l.Addr(), limit) })
	}
	wg.Wait()
	quickest := time.Duration(0)
	for _, d := range pings {
		if d > 0 && (quickest == 0 || d < quickest) {
			quickest = d
		}
	}
	switch {
	case s.fault.Kind == "partition" && quickest > 0:
		return fmt.Errorf("a ping crossed the partition in %s", plan.FormatDuration(quickest.Round(time.Microsecond)))
	case s.fault.Kind == "partition":
		s.evidence = "no ping came through"
	case quickest == 0:
		// shorter if the load ended
		s.evidence = "no ping came back within " + plan.FormatDuration(min(time.Since(begun), limit).Round(time.Millisecond))
	case quickest < 2*max(s.fault.Delay-s.fault.Jitter, 0):
		return fmt.Errorf("a ping took only %s", plan.FormatDuration(quickest.Round(time.Microsecond)))
	default:
		s.evidence = "pings took at least " + plan.FormatDuration(quickest.Round(time.Millisecond))
	}
	return nil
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
