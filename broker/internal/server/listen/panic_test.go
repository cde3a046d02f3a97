package listen

import (
	"context"
	"net"
	"sync/atomic"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// faulty is a span, or any other resource, whose Release panics.
type faulty struct {
	lentSpan
	released atomic.Int32
}

func (f *faulty) Release() {
	f.released.Add(1)
	panic("a bug")
}

// A panic in any step of an inline response closes its connection, and spares the goroutine that completes it (L4).
func TestInlinePanicsAreContained(t *testing.T) {
	for _, step := range []string{"Ready", "Inline", "Release"} {
		t.Run(step, func(t *testing.T) {
			s := serveInline(t)
			c := connect(t, s.Server)
			p := s.begin(c, "x", 1)
			p.panicIn.Store(step)
			p.complete()

			testenv.Eventually(t, "the connection is closed", func() bool { return s.Conns() == 0 })
			if panics, finished := s.Panics.Load(), p.finished.Load(); panics == 0 || finished != 1 {
				t.Errorf("%d panics were counted, and the response was finished %d times", panics, finished)
			}
			other := connect(t, s.Server)
			other.send("ready")
			if got := other.recv(); got != "ready" {
				t.Errorf("another connection got %q", got)
			}
		})
	}
}

type faultyEnder struct{ *fake }

func (faultyEnder) End() { panic("a bug") }

// A bad request makes the server call both OnRefused and End, and neither panic may end the process (L4).
func TestPanicsWhileClosingAreContained(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := Serve([]Listener{{Socket: ln, NewSession: func(Peer) Session { return faultyEnder{newFake(t)} }}},
		Options{OnRefused: func(_, _, _ string) { panic("a bug") }})
	c := connect(t, s)
	c.send("bad")
	c.wantClosed()

	if err := s.Shutdown(context.Background()); err != nil {
		t.Error(err)
	}
	if n := s.Panics.Load(); n != 2 {
		t.Errorf("%d panics were counted, want 2", n)
	}
}

// The cleanup after a panic must not release a resource again, because another connection may own it by then (L4).
func TestNothingIsReleasedTwiceAfterAPanic(t *testing.T) {
	for name, prepare := range map[string]func(*faulty) (step, cleanup func()){
		"held": func(f *faulty) (step, cleanup func()) {
			o := new(Out)
			o.Hold(f)
			return o.reset, o.reset
		},
		"copied span": func(f *faulty) (step, cleanup func()) {
			o := new(Out)
			o.Splice(0, f)
			return func() { _ = o.flattenBelow(copyBelow) }, o.reset
		},
		"loan": func(f *faulty) (step, cleanup func()) {
			l := &loans{open: []loan{{0, f.Release}}}
			end := func() { l.endAllBut(0) }
			return end, end
		},
	} {
		f := new(faulty)
		step, cleanup := prepare(f)
		for _, call := range []func(){step, cleanup} {
			func() {
				defer func() { _ = recover() }()
				call()
			}()
		}
		if n := f.released.Load(); n != 1 {
			t.Errorf("%s: released %d times", name, n)
		}
	}
}
