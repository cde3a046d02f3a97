package lifecycle

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// TestDescribe: the text of a repeated failure must not vary, or it would be logged each time.
func TestDescribe(t *testing.T) {
	t.Parallel()
	at := func(port int) net.Addr { return &net.TCPAddr{IP: net.IPv4(10, 0, 0, 3), Port: port} }
	for want, err := range map[string]error{
		"i/o timeout": &net.OpError{Op: "read", Net: "tcp", Source: at(44322), Addr: at(9093), Err: errors.New("i/o timeout")},
		"it rejects this broker's certificate, and its log says why: tls: certificate required": &net.OpError{Op: "remote error",
			Err: errors.New("tls: certificate required")},
		"x509: no name": errors.New("x509: no name"),
	} {
		if got := describe(fmt.Errorf("%w", err)); got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

var errSilent = errors.New("timeout")

// TestOutages reports a link only when it has failed for the whole timeout, and the broker is not fenced.
func TestOutages(t *testing.T) {
	t.Parallel()
	o, start := outages{}, time.Now()
	for _, step := range []struct {
		second int
		link   link
		want   bool
	}{
		{0, link{err: errSilent}, false},
		{2, link{err: errSilent}, false},
		{3, link{err: errSilent}, true},
		{4, link{}, false},
		{60, link{err: errSilent}, false}, // the first failure after a pause of this process
		{70, link{err: errSilent, fenced: true}, false},
		{71, link{err: errSilent}, false},
	} {
		step.link.broker = 2
		got := o.update([]link{step.link, {broker: 3}}, start.Add(time.Duration(step.second)*time.Second), 3*time.Second)
		if slices.Equal(got, []int32{2}) != step.want || !step.want && len(got) > 0 {
			t.Errorf("at %d s: unreachable %v, want broker 2: %t", step.second, got, step.want)
		}
	}
}

func TestAssessIsolation(t *testing.T) {
	t.Parallel()
	silent := func(id int32, voter bool) link { return link{broker: id, voter: voter, err: errSilent} }
	exited := func(id int32) link { return link{broker: id, voter: true, err: transport.ErrRefused} }
	up := func(id int32, index uint64, leader string) link {
		return link{broker: id, greeting: rpc.Greeting{Index: index, Leader: leader}}
	}
	for name, c := range map[string]struct {
		links  []link
		rivals []int32
	}{
		"both other voters are silent":      {[]link{silent(2, true), silent(3, true)}, []int32{2, 3}},
		"both have exited":                  {[]link{exited(2), exited(3)}, nil},
		"one has exited, so none can lead":  {[]link{exited(2), silent(3, true)}, nil},
		"only learners are silent":          {[]link{exited(2), exited(3), silent(4, false), silent(5, false)}, nil},
		"a learner is on this side":         {[]link{silent(2, true), silent(3, true), up(4, 10, "old")}, []int32{2, 3}},
		"a peer has newer metadata":         {[]link{silent(2, true), up(3, 11, "b2")}, []int32{2, 3}},
		"a peer is ahead but has no leader": {[]link{exited(2), up(3, 11, "")}, nil},
	} {
		i := assessIsolation(c.links, 3, 10)
		for id := range int32(6) {
			if got, want := i.Covers([]int32{1, id}), slices.Contains(c.rivals, id); got != want {
				t.Errorf("%s: covers the ISR [1 %d]: %t, want %t", name, id, got, want)
			}
		}
	}
}

// TestRedirects checks that an isolated broker sends clients away at once and again later, and serves them in between.
func TestRedirects(t *testing.T) {
	t.Parallel()
	i := &Isolation{Since: time.Now()}
	for second, want := range map[int]bool{0: true, 4: true, 5: false, 14: false, 15: true, 3606: false} {
		if got := i.Redirects(i.Since.Add(time.Duration(second) * time.Second)); got != want {
			t.Errorf("after %d s: %t, want %t", second, got, want)
		}
	}
	if (*Isolation)(nil).Redirects(time.Now()) {
		t.Error("a broker that is not isolated redirects")
	}
}

// TestSkewedClocks names a broker once, until its clock is right again.
func TestSkewedClocks(t *testing.T) {
	t.Parallel()
	s := skewedClocks{}
	for n, step := range []struct {
		skew  time.Duration
		named int
	}{{0, 0}, {time.Minute, 1}, {time.Minute, 0}, {0, 0}, {-time.Minute, 1}} {
		if got := s.update([]rpc.Greeting{{Node: 1}, {Node: 2, ClockSkew: step.skew}}); len(got) != step.named {
			t.Errorf("step %d: named %v, want %d brokers", n, got, step.named)
		}
	}
}
