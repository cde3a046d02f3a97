//go:build linux && !portable

package uring

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"

	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
)

// breaking is a ring whose submissions fail from some call on.
type breaking struct {
	queue
	left int
}

func (b *breaking) submit() (int, error) {
	b.left--
	if b.left < 0 {
		return 0, syscall.ENXIO
	}
	return b.queue.submit()
}

// More reads than the ring holds, each of which starts another from its callback, get what ReadAt would return. So do
// those that meet a failure of the ring, or come after Close.
func TestStartRead(t *testing.T) {
	content := make([]byte, 100_000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(content)
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, submissions := range []int{0, 1, 2, 3, 1 << 30} {
		s := newFS(disk.OS{}, openers["kernel"](t, 0, 4), 4)
		f, err := s.Open(name)
		if err == nil && submissions < 1<<30 {
			s.stream, err = newStream(&breaking{openers["kernel"](t, 0, streamEntries), submissions}, s.failStream)
		}
		if err != nil {
			t.Fatal(err)
		}
		var reads sync.WaitGroup
		var start func(off, more int)
		start = func(off, more int) {
			op := &disk.ReadOp{File: f, Off: int64(off), P: make([]byte, 3000)}
			reads.Add(1)
			s.StartRead(op, func() {
				defer reads.Done()
				want := content[min(off, len(content)):min(off+3000, len(content))]
				if !bytes.Equal(op.P[:op.N], want) || (op.Err == io.EOF) != (len(want) < 3000) {
					t.Errorf("%d bytes at %d: %v", op.N, off, op.Err)
				}
				if more > 0 {
					start(off+1000, more-1)
				}
			})
		}
		for i := range 3 * streamEntries {
			start(i*550, 4)
		}
		reads.Wait()
		start(0, 10)
		if err := s.Close(); errors.Is(err, syscall.ENXIO) != (submissions < 1<<30) || s.stream == nil {
			t.Errorf("after %d submissions: %v", submissions, err)
		}
		start(0, 1)
		reads.Wait()
		if err := f.Close(); err != nil { // waits for ever if a read still holds the file
			t.Error(err)
		}
	}
}

// The kernel reports a thread that sleeps in io_uring_enter as waiting for I/O, so an idle one must sleep elsewhere.
func TestIdleStreamDoesNotWaitInTheRing(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f")
	if err := os.WriteFile(name, make([]byte, 100), 0o600); err != nil {
		t.Fatal(err)
	}
	onKernel(t, func(t *testing.T, s *FS, _ *rand.Rand) {
		f, err := s.Open(name)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		for range 3 { // each read must also wake the idle thread
			thread := make(chan int)
			s.StartRead(&disk.ReadOp{File: f, P: make([]byte, 100)}, func() { thread <- syscall.Gettid() })
			state := fmt.Sprintf("/proc/self/task/%d/syscall", <-thread)
			testenv.Eventually(t, "the stream's thread to sleep in ppoll", func() bool {
				call, err := os.ReadFile(state)
				if err != nil {
					t.Skipf("this kernel does not show a thread's system call: %v", err)
				}
				return bytes.HasPrefix(call, fmt.Appendf(nil, "%d ", syscall.SYS_PPOLL))
			})
		}
	})
}

// readAll starts all reads, and waits for them.
func readAll(s *FS, ops []disk.ReadOp) {
	var reads sync.WaitGroup
	reads.Add(len(ops))
	for i := range ops {
		s.StartRead(&ops[i], reads.Done)
	}
	reads.Wait()
}

// onKernel runs a test of reads, which need the kernel's ring.
func onKernel(t *testing.T, f func(t *testing.T, s *FS, rng *rand.Rand)) {
	rng, seed := testenv.RandAndSeed(t)
	s := newFS(disk.OS{}, openers["kernel"](t, seed, 4), 4)
	f(t, s, rng)
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

// randomOps returns reads at random ranges, including empty ones and those past the end of the file.
func randomOps(rng *rand.Rand, files []disk.File, size, n int) []disk.ReadOp {
	ops := make([]disk.ReadOp, n)
	for i := range ops {
		length := rng.IntN(20 << 10)
		if rng.IntN(8) == 0 {
			length = 0
		}
		f, off := files[rng.IntN(len(files))], int64(rng.IntN(size+size/8))
		ops[i] = disk.ReadOp{File: f, Off: off, P: make([]byte, length), N: 99, Err: io.ErrNoProgress}
		if rng.IntN(8) == 0 {
			ops[i].Off = int64(size - length) // ends at the end of the file
		}
	}
	return ops
}

// compare checks each op against a ReadAt of the wrapped file, which never uses the ring.
func compare(t *testing.T, ops []disk.ReadOp) {
	t.Helper()
	for i, op := range ops {
		p := make([]byte, len(op.P))
		n, err := plain(op.File).ReadAt(p, op.Off)
		same := (op.Err == nil) == (err == nil) && (err == nil || op.Err.Error() == err.Error())
		if op.N != n || !same || !bytes.Equal(op.P[:n], p[:n]) {
			t.Fatalf("op %d, %d bytes at %d: %d, %v; ReadAt gives %d, %v (bytes equal: %t)", i, len(p), op.Off, op.N,
				op.Err, n, err, bytes.Equal(op.P, p))
		}
	}
}

func TestReadsAgreeWithReadAt(t *testing.T) {
	const size = 100_000
	onKernel(t, func(t *testing.T, s *FS, rng *rand.Rand) {
		a, _ := create(t, s, rng, size)
		b, _ := create(t, s, rng, size)
		foreign, _ := create(t, disk.OS{}, rng, size)
		mem, _ := create(t, disk.NewMem(), rng, size)
		for range 200 {
			ops := randomOps(rng, []disk.File{a, b, a, b, foreign, mem}, size, rng.IntN(40))
			readAll(s, ops)
			compare(t, ops)
			for i := range ops {
				ops[i].N, ops[i].Err = ops[i].File.ReadAt(ops[i].P, ops[i].Off)
			}
			compare(t, ops)
		}
	})
}

func TestLargerThanOneRequest(t *testing.T) {
	onKernel(t, func(t *testing.T, s *FS, rng *rand.Rand) {
		f, content := create(t, s, rng, 3<<20)
		ops := []disk.ReadOp{
			{File: f, P: make([]byte, 3<<20)}, {File: f, P: make([]byte, 4<<20)}, {File: f, Off: 1 << 20, P: make([]byte, 2<<20)},
		}
		readAll(s, ops)
		compare(t, ops)
		if !bytes.Equal(ops[0].P, content) || ops[1].Err != io.EOF {
			t.Errorf("%v, %v", ops[0].Err, ops[1].Err)
		}
	})
}

func TestErrorsAreThoseOfReadAt(t *testing.T) {
	onKernel(t, func(t *testing.T, s *FS, rng *rand.Rand) {
		dir := t.TempDir()
		d, err := os.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		good, _ := create(t, s, rng, 100)
		closed, _ := create(t, s, rng, 100)
		if err := closed.Close(); err != nil {
			t.Fatal(err)
		}
		dirFile := wrapDescriptor(t, s, d)
		ops := []disk.ReadOp{
			{File: closed, P: make([]byte, 10)}, {File: dirFile, P: make([]byte, 10)}, {File: good, P: make([]byte, 10), Off: -1},
			{File: good, P: make([]byte, 10)}, {File: good, P: nil, Off: 5000}, {File: good, P: make([]byte, 10), Off: 5000}, {File: closed},
		}
		readAll(s, ops)
		compare(t, ops)
		for i, want := range []error{fs.ErrClosed, syscall.EISDIR, nil, nil, nil, io.EOF} {
			if want != nil && !errors.Is(ops[i].Err, want) {
				t.Errorf("op %d: %v, want %v", i, ops[i].Err, want)
			}
		}
		if ops[2].Err == nil || ops[3].N != 10 {
			t.Errorf("%v, %d", ops[2].Err, ops[3].N)
		}
		if err := s.Err(); err != nil {
			t.Error("a file error failed the ring:", err)
		}
	})
}

// plainFile is a disk.File around any os.File.
type plainFile struct {
	disk.File
	f *os.File
}

func (p plainFile) ReadAt(b []byte, off int64) (int, error) { return p.f.ReadAt(b, off) }
func (p plainFile) Descriptor() (uintptr, bool)             { return p.f.Fd(), true }
func (p plainFile) Close() error                            { return p.f.Close() }

func wrapDescriptor(t *testing.T, s *FS, f *os.File) disk.File {
	t.Helper()
	w, err := s.wrap(f.Name())(plainFile{f: f}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// TestLocalBufferIsMovedToTheHeap reads into a local array while stacks grow and shrink. If the array were on the
// stack, the kernel would write to its old address. The slot makes it escape, as the allocation count shows.
func TestLocalBufferIsMovedToTheHeap(t *testing.T) {
	onKernel(t, func(t *testing.T, s *FS, rng *rand.Rand) {
		f, content := create(t, s, rng, 64<<10)
		read := func(off int) bool {
			var buf [512]byte
			ops := [1]disk.ReadOp{{File: f, Off: int64(off), P: buf[:]}}
			readAll(s, ops[:])
			return ops[0].Err == nil && bytes.Equal(buf[:], content[off:off+512])
		}
		if n := testing.AllocsPerRun(50, func() { read(0) }); n < 1 {
			t.Error("the buffer stays on the stack, which moves")
		}
		stop := make(chan struct{})
		var wg, gc sync.WaitGroup
		gc.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					runtime.GC() // shrinks the stacks of goroutines that wait
				}
			}
		})
		for i := range 16 {
			wg.Go(func() {
				for k := range 20 {
					if off := (i*20 + k) * 128; !deep(40, func() bool { return read(off) }) {
						t.Errorf("wrong bytes at %d", off)
					}
				}
			})
		}
		wg.Wait()
		close(stop)
		gc.Wait()
	})
}

// deep calls f with n large frames below it.
func deep(n int, f func() bool) bool {
	var pad [1024]byte
	if n > 0 {
		pad[n] = 1
		return deep(n-1, f) && pad[n] == 1
	}
	return f()
}
