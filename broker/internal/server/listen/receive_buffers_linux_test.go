package listen

import (
	"log/slog"
	"net"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/sockets"
	"golang.org/x/sys/unix"
)

const testAllowance = 4 << 20

// bufferFixture is a listener whose connections the test accepts itself.
type bufferFixture struct {
	*receiveBuffers
	t *testing.T
}

func newBufferFixture(t *testing.T, configured int) bufferFixture {
	if !sockets.CanPauseAutotuning() {
		t.Skip("the kernel lacks SO_BUF_LOCK")
	}
	ln, err := sockets.Buffers{Receive: configured}.Listen("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return bufferFixture{newReceiveBuffers(testAllowance, []Listener{{Socket: ln}}, &logLimiter{log: slog.New(slog.DiscardHandler)}), t}
}

func (f bufferFixture) handshake() *net.TCPConn {
	client, err := net.Dial("tcp", f.listeners[0].Addr().String())
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { client.Close() })
	server, err := f.listeners[0].Accept()
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { server.Close() })
	return server.(*net.TCPConn)
}

func (f bufferFixture) connect() *receiveBuffer {
	b := new(receiveBuffer)
	f.add(b, f.handshake())
	return b
}

func (f bufferFixture) wantAutotuned(want bool, all ...*receiveBuffer) {
	f.t.Helper()
	for i, b := range all {
		if sockets.ReceiveBufferOf(b.tcp).Autotuned != want {
			f.t.Errorf("socket %d: autotuning is %v", i, !want)
		}
	}
}

func TestAutotuningSharesItsAllowance(t *testing.T) {
	f := newBufferFixture(t, -1)
	large, small := f.connect(), f.connect()
	f.wantAutotuned(true, large, small)
	f.observe(large, testAllowance/16)
	f.wantAutotuned(false, large)
	f.wantAutotuned(true, small)
	f.observe(large, 2*testAllowance)
	late := f.connect()
	f.wantAutotuned(false, large, small, late)
	f.remove(large)
	f.observe(large, 3*testAllowance) // The sampler may be late.
	f.wantAutotuned(true, small, late)
}

func TestInitialBuffersFitTheirAllowance(t *testing.T) {
	for _, configured := range []int{-1, 102400} {
		f := newBufferFixture(t, configured)
		var all []*receiveBuffer
		var total int64
		for range 100 {
			b := f.connect()
			all, total = append(all, b), total+sockets.ReceiveBufferOf(b.tcp).Size
		}
		if total > testAllowance+100*minReceiveBuffer {
			t.Errorf("with a setting of %d, the buffers have %d bytes", configured, total)
		}
		f.wantAutotuned(configured < 0, all[0])
		f.wantAutotuned(true, all[99])
		for _, b := range all {
			f.remove(b)
		}
		if got := sockets.ReceiveBufferOf(f.connect().tcp); got != f.usual {
			t.Errorf("after the others have closed, a connection gets %+v, want %+v", got, f.usual)
		}
	}
}

func TestBacklogFitsHalfTheAllowance(t *testing.T) {
	f := newBufferFixture(t, 102400)
	raw, err := f.listeners[0].(*net.TCPListener).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 50 {
		var info *unix.TCPInfo
		_ = raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
		if err != nil {
			t.Fatal(err)
		}
		backlog, size := int64(info.Sacked), f.connect().initial // A listener reports its backlog in that field.
		if backlog < 10 || backlog*size > testAllowance/2 {
			t.Fatalf("after %d connections, the backlog holds %d buffers of %d bytes", i, backlog, size)
		}
	}
}
