package listen

import (
	"context"
	"log/slog"
	"net"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
)

// A panic before the first request closes one connection, not the listener.
func TestPanicInNewSession(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	f, log := newFake(t), &safeLog{}
	var came atomic.Int32
	s := Serve([]Listener{{Socket: ln, NewSession: func(Peer) Session {
		if came.Add(1) == 1 {
			panic("a bug")
		}
		return f
	}}}, Options{Logger: slog.New(slog.NewTextHandler(log, nil))})
	defer func() {
		ctx, cancel := context.WithCancel(context.Background())
		cancel() // at once
		_ = s.Shutdown(ctx)
	}()
	connect(t, s).wantClosed()
	if s.Panics.Load() != 1 || !strings.Contains(log.String(), "BUG") {
		t.Errorf("%d panics; log:\n%s", s.Panics.Load(), log)
	}
	c := connect(t, s)
	c.send("fine")
	if c.recv() != "fine" {
		t.Error("others are not served after a panic")
	}
}

func TestStats(t *testing.T) {
	f := newFake(t)
	s, _ := serveFake(t, f, Options{MaxConns: 1, BudgetBytes: 1 << 20})
	c := connect(t, s)
	c.send("kept")
	c.recv()
	st := s.Stats()
	if st.Conns != 1 || st.MaxConns != 1 || st.Accepted != 1 || st.Refused != 0 || st.Panics != 0 {
		t.Errorf("%+v", st)
	}
	if st.ReceivedBytes != 8 || st.CopiedBytes != 8 {
		t.Errorf("a request of 4 bytes is 8 on the wire: %+v", st)
	}
	if st.BudgetBytes != 1<<20 || st.BudgetUsed == 0 || st.BudgetWaiting != 0 {
		t.Errorf("a retained request is not charged: %+v", st)
	}
	(<-f.kept).Release()
	connect(t, s).wantClosed()
	for s.Stats().BudgetUsed != 0 { // the connection also holds a reference for a moment
		runtime.Gosched()
	}
	if st := s.Stats(); st.Accepted != 2 || st.Refused != 1 {
		t.Errorf("%+v", st)
	}
}
