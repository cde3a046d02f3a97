package listen

import (
	"net"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/sockets"
)

// tunableSocket returns a socket whose receive buffer the kernel sizes, with a nominal initial size of 10.
func tunableSocket(t *testing.T) *socketState {
	s, _ := serveFake(t, newFake(t), Options{})
	k := &socketState{tcp: connect(t, s).Conn.(*net.TCPConn), initialBuffer: 10}
	if !sockets.CanPauseAutotuning(k.tcp) {
		t.Skip("the kernel lacks SO_BUF_LOCK")
	}
	return k
}

func wantAutotuning(t *testing.T, want bool, all ...*socketState) {
	t.Helper()
	for i, k := range all {
		if sockets.CanPauseAutotuning(k.tcp) != want {
			t.Errorf("socket %d: autotuning is %v", i, !want)
		}
	}
}

func TestAutotuningSharesItsAllowance(t *testing.T) {
	a := autotuning{left: 1000, buffers: map[*socketState]*tunedBuffer{}}
	large, small, late, fixed := tunableSocket(t), tunableSocket(t), tunableSocket(t), tunableSocket(t)
	if err := fixed.tcp.SetReadBuffer(100_000); err != nil {
		t.Fatal(err)
	}
	a.add(large)
	a.add(small)
	a.add(fixed)
	a.observe(large, 200)
	wantAutotuning(t, true, large, small)
	a.observe(small, 100)
	wantAutotuning(t, false, large)
	wantAutotuning(t, true, small)
	a.observe(small, 800)
	a.add(late)
	wantAutotuning(t, false, large, small, late)
	a.remove(small)
	a.remove(fixed)
	wantAutotuning(t, true, large, small, late)
	wantAutotuning(t, false, fixed)
}

func TestAutotuningIsUnlimitedForProducersThatRetry(t *testing.T) {
	s := &Server{o: Options{SocketBytes: 1}, autotuning: autotuning{buffers: map[*socketState]*tunedBuffer{}}}
	c := &conn{s: s, socket: *tunableSocket(t)}
	for _, kind := range []RequestKind{Handshake, ordinary, AckedProduce, UnackedProduce} {
		(&Frame{from: &c.traffic}).Declare(kind)
		c.limitAutotuning()
		wantAutotuning(t, kind == AckedProduce, &c.socket)
	}
}
