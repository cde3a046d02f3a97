package listen

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/streambus/streambus/tools/testenv"
)

// deadlines is a socket that counts how often its deadlines are set.
type deadlines struct {
	*net.TCPConn
	reads, writes atomic.Int32
	lastWrite     time.Time
}

func (c *deadlines) SetReadDeadline(at time.Time) error {
	c.reads.Add(1)
	return c.TCPConn.SetReadDeadline(at)
}

func (c *deadlines) SetWriteDeadline(at time.Time) error {
	c.lastWrite = at
	c.writes.Add(1)
	return c.TCPConn.SetWriteDeadline(at)
}

// senderPair is a sender with its socket, and the client's end.
func senderPair(t *testing.T, timeout time.Duration) (*sender, *deadlines, net.Conn) {
	t.Helper()
	in, there := pair(t)
	here := &deadlines{TCPConn: in.conn.(*net.TCPConn)}
	if err := errors.Join(here.SetWriteBuffer(256<<10), there.(*net.TCPConn).SetReadBuffer(256<<10)); err != nil {
		t.Fatal(err)
	}
	s, err := newSender(here, new(Counters), timeout)
	if err != nil {
		t.Fatal(err)
	}
	return s, here, there
}

func TestSmallResponsesNeedNoAllocationAndNoDeadline(t *testing.T) {
	s, here, _ := senderPair(t, time.Minute)
	response := make([]byte, 100)
	if n := testing.AllocsPerRun(100, func() { _ = s.bytes(response, 0) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
	if n := here.writes.Load(); n != 0 {
		t.Errorf("the write deadline was set %d times", n)
	}
}

// A slow reader gets a new deadline whenever it makes progress, and the deadline is cleared afterwards.
func TestWriteTimeoutIsPerStep(t *testing.T) {
	s, here, there := senderPair(t, time.Hour)
	want := make([]byte, 4<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	sent := make(chan error, 1)
	go func() { sent <- s.send(&Out{buf: want}) }()
	testenv.Eventually(t, "the write blocks", func() bool { return here.writes.Load() > 0 })
	got := make([]byte, len(want))
	if _, err := io.ReadFull(there, got); err != nil || !bytes.Equal(got, want) {
		t.Fatalf("the response differs: %v", err)
	}
	if err := <-sent; err != nil {
		t.Fatal(err)
	}
	if n := here.writes.Load(); n < 3 || !here.lastWrite.IsZero() {
		t.Errorf("the write deadline was set %d times, last to %v; want it set, renewed and cleared", n, here.lastWrite)
	}
}

func TestWriteTimesOutInAnyPartOfAResponse(t *testing.T) {
	const size = 4 << 20
	file := t.TempDir() + "/segment"
	if err := os.WriteFile(file, make([]byte, size), 0o600); err != nil {
		t.Fatal(err)
	}
	var span Out
	span.Splice(0, openSpan(t, file, size))
	for name, o := range map[string]*Out{"bytes": {buf: make([]byte, size)}, "span": &span} {
		s, _, _ := senderPair(t, time.Millisecond)
		if err := s.send(o); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("%s that the client does not read: %v", name, err)
		}
	}
}

// tlsSenderPair is senderPair for a TLS connection, without the encryption.
func tlsSenderPair(t *testing.T, timeout time.Duration) (*sender, *deadlines, net.Conn) {
	t.Helper()
	_, here, there := senderPair(t, timeout)
	g, err := newTLSSocket(here)
	if err != nil {
		t.Fatal(err)
	}
	g.stopWaiting()
	return &sender{conn: g, tlsSocket: g, count: new(Counters), timeout: timeout}, here, there
}

func TestTLSSetsOneDeadlineForEachChunkThatMayWait(t *testing.T) {
	// The last call clears the deadline.
	for size, want := range map[int]int32{100: 0, recordBytes: 0, recordBytes + 1: 2, chunkBytes + 1: 3} {
		s, here, there := tlsSenderPair(t, time.Hour)
		go func() { _, _ = io.CopyN(io.Discard, there, int64(size)) }()
		err := s.send(&Out{buf: make([]byte, size)})
		if n := here.writes.Load(); err != nil || n != want || !here.lastWrite.IsZero() {
			t.Errorf("%d bytes: the write deadline was set %d times, last to %v; want %d times (%v)", size, n, here.lastWrite, want, err)
		}
	}
}

func TestTLSWriteTimesOutForAnySize(t *testing.T) {
	for _, size := range []int{1000, recordBytes, 4 << 20} {
		s, _, _ := tlsSenderPair(t, time.Millisecond)
		var err error
		for err == nil {
			err = s.send(&Out{buf: make([]byte, size)})
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("responses of %d bytes that the client does not read: %v", size, err)
		}
	}
}

type countedRelease struct{ n int }

func (r *countedRelease) Release() { r.n++ }

// Without scratch memory a response is sent from its spans, without a copy, and is the same on the wire (L8).
func TestSendWithAndWithoutScratch(t *testing.T) {
	const spans, size = 40, 20 << 10
	data := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	file := t.TempDir() + "/segment"
	if err := os.WriteFile(file, data, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, chunked := range []bool{false, true} {
		for _, free := range []int64{0, 16 << 20} {
			s, _, there := senderPair(t, time.Hour)
			s.scratch = (&scratch{size: free})
			if chunked {
				s.raw = nil
			}
			var o Out
			var want []byte
			var held countedRelease
			o.Hold(&held)
			for i := range spans {
				o.SetBytes(append(o.Bytes(), byte(i)))
				o.Splice(i+1, openSpan(t, file, size))
				want = append(append(want, byte(i)), data...)
			}
			sent := make(chan error, 1)
			go func() { sent <- s.send(&o) }()
			got := make([]byte, len(want))
			if _, err := io.ReadFull(there, got); errors.Join(err, <-sent) != nil || !bytes.Equal(got, want) {
				t.Fatalf("chunked %v, %d bytes of scratch: the response differs: %v", chunked, free, err)
			}
			if uncopied := s.count.SendfileBytes.Load() > 0; uncopied != (free == 0 && !chunked) ||
				s.scratch.used.Load() != 0 || held.n != 1 {
				t.Errorf("chunked %v, %d bytes of scratch: sendfile %v, %d bytes still borrowed, released %d times",
					chunked, free, uncopied, s.scratch.used.Load(), held.n)
			}
		}
	}
}

// lentSpan is a span in memory that may be sent without a copy.
type lentSpan [][]byte

func (s lentSpan) Size() int                  { return len(bytes.Join(s, nil)) }
func (lentSpan) File() (uintptr, int64, bool) { return 0, 0, false }
func (s lentSpan) Buffers() [][]byte          { return s }
func (s lentSpan) AppendTo(dst []byte) ([]byte, error) {
	return append(dst, bytes.Join(s, nil)...), nil
}
func (lentSpan) Release()     {}
func (lentSpan) Loan() func() { return func() {} }

// More readers stall than there are pipes, and some disconnect. No reader may get another's bytes.
func TestLentSpansReachTheirReaders(t *testing.T) {
	for round := range byte(2) {
		var finish []func()
		for i := range byte(10) {
			s, here, there := senderPair(t, time.Hour)
			want := make([]byte, 2<<20)
			_, _ = rand.NewChaCha8([32]byte{round, i}).Read(want)
			sent := make(chan error, 1)
			go func() { sent <- s.span(lentSpan{want[:1], want[1:300_001], want[300_001:]}) }()
			testenv.Eventually(t, "the write blocks", func() bool { return here.writes.Load() > 0 })
			finish = append(finish, func() {
				if i%3 == 0 {
					_ = there.Close()
					if <-sent == nil {
						t.Error("a span was sent to a closed connection")
					}
					return
				}
				got := make([]byte, len(want))
				if _, err := io.ReadFull(there, got); errors.Join(err, <-sent) != nil || !bytes.Equal(got, want) {
					t.Errorf("the response of reader %d differs: %v", i, err)
				}
			})
		}
		for _, f := range finish {
			f()
		}
	}
}
