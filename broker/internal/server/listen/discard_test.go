package listen

import (
	"context"
	"net"
	"testing"
)

// closingSession closes its connection while it serves a request, as happens when the previous response cannot be
// written.
type closingSession struct {
	*fake
	peer Peer
}

func (l *closingSession) Serve(ctx context.Context, f *RequestBuffer) (Pending, error) {
	l.peer.Close()
	return l.fake.Serve(ctx, f)
}

// A response that is never sent is still finished, so that it releases its resources.
func TestUnsentResponsesAreFinished(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f := newFake(t)
	s := Serve([]Listener{{Socket: ln, NewSession: func(p Peer) Session { return &closingSession{f, p} }}}, Options{})
	const all = 50 // a select picks at random
	for range all {
		c := connect(t, s)
		c.send("x")
		c.wantClosed()
	}
	if err := s.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if n := f.ended.Load(); n != all {
		t.Errorf("%d of %d were finished", n, all)
	}
}
