package cluster

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/tools/testenv"
)

// TestWhoDoesNotVoteMissesTheController has the one of two brokers that votes hang. Nobody tells the other one, whose quorum keeps the last leader.
func TestWhoDoesNotVoteMissesTheController(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 2)
	for _, n := range nodes {
		n.tune = hurried
	}
	startAll(nodes...)
	votes := controller(nodes)
	other := nodes[2-votes.id]
	testenv.Eventually(t, "it knows the controller", func() bool { return other.c.Controller() == votes.id })
	votes.hangs.Store(true)
	votes.c.Close()
	limit := time.After(time.Minute)
	for !strings.Contains(other.c.Waiting(), "nobody controls the cluster") || !other.c.Silent(votes.id) {
		select {
		case <-time.After(time.Millisecond):
		case <-limit:
			t.Fatalf("it takes broker %d for the controller, and waits for: %q", other.c.Controller(), other.c.Waiting())
		}
	}
	votes.deafen()
	for why := ""; !strings.Contains(why, "connection refused") || strings.Contains(why, "->"); why = other.c.Waiting() { // nor are ports named, which are others each time
		select {
		case <-time.After(time.Millisecond):
		case <-limit:
			t.Fatalf("it does not say why broker %d is silent: %q", votes.id, why)
		}
	}
	if id := other.c.Controller(); id != meta.NoBroker {
		t.Errorf("broker %d controls", id)
	}
	votes.stop()
	other.stop()
}

// TestClocksApart: a broker whose clock is wrong is named once, until it is right again.
func TestClocksApart(t *testing.T) {
	t.Parallel()
	nodes := newNodes(t, 3)
	startAll(nodes...)
	defer stopAll(nodes...)
	asks, wrong := nodes[0].c, nodes[1]
	told := map[int32]bool{}
	for _, step := range []struct {
		skew time.Duration
		want string
	}{{0, "[]"}, {time.Minute, "[2]"}, {time.Minute, "[]"}, {0, "[]"}, {-time.Minute, "[2]"}} {
		wrong.skew.Store(int64(step.skew))
		found := asks.compareClocks(told)
		for until := time.Now().Add(time.Minute); told[wrong.id] != (step.skew != 0) && time.Now().Before(until); { // who answers late is asked another time
			maps.Copy(found, asks.compareClocks(told))
		}
		if got := fmt.Sprint(slices.Collect(maps.Keys(found))); got != step.want {
			t.Errorf("%v ahead: %s are named, want %s", step.skew, got, step.want)
		}
		if ahead, named := found[wrong.id]; named && (ahead-step.skew).Abs() > clockApart {
			t.Errorf("%v ahead: it is said to be %v", step.skew, ahead)
		}
	}
}

// TestBecause: what a broker says of another one is the same each time, or the log would say it each time.
func TestBecause(t *testing.T) {
	t.Parallel()
	at := func(port int) net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 3), Port: port} }
	for want, err := range map[string]error{
		"i/o timeout": &net.OpError{Op: "read", Net: "tcp", Source: at(44322), Addr: at(9093), Err: errors.New("i/o timeout")},
		"it refuses this broker's certificate, and its log says why: tls: certificate required": &net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")},
		"x509: no name": errors.New("x509: no name"),
	} {
		if got := because(fmt.Errorf("%w", err)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
