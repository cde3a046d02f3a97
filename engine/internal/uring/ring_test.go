//go:build linux && !portable

package uring

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path"
	"reflect"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"
	"unsafe"

	"github.com/streambus/streambus/engine/disk"
)

func init() {
	openers["kernel"] = func(t *testing.T, _ uint64, entries int) queue {
		q, err := openQueue(entries)
		if err != nil {
			t.Skipf("this kernel or sandbox grants no ring: %v", err)
		}
		return q
	}
}

// TestSQEIsCleared checks U5: an SQE's old content does not leak into the next request.
func TestSQEIsCleared(t *testing.T) {
	buf := make([]byte, 10)
	for _, r := range []request{{fd: 3, tag: 9}, {fd: 3, buf: buf, off: 77, tag: 9}} {
		var fresh, dirty sqe
		for i := range unsafe.Sizeof(dirty) {
			*(*byte)(unsafe.Add(unsafe.Pointer(&dirty), i)) = 0xff
		}
		prepare(&fresh, r)
		prepare(&dirty, r)
		if !reflect.DeepEqual(fresh, dirty) {
			t.Errorf("prepared over an old entry:\n%+v\nover a clear one:\n%+v", dirty, fresh)
		}
	}
}

// A refusal names the setting that usually causes it, and keeps its errno.
func TestSetupErrorsNameTheirCause(t *testing.T) {
	for errno, want := range map[syscall.Errno]string{
		syscall.EPERM: "seccomp", syscall.ENOSYS: "seccomp", syscall.ENOMEM: "ulimit -l", syscall.EMFILE: "too many open files",
	} {
		if err := explainSetup(errno); !errors.Is(err, errno) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %q, want it to name %q", errno, err, want)
		}
	}
}

// plainCounter counts the reads that did not go through the ring.
type plainCounter struct {
	disk.File
	n *int
}

func (p plainCounter) ReadAt(b []byte, off int64) (int, error) {
	*p.n++
	return p.File.ReadAt(b, off)
}

// TestReadsGoThroughTheRing makes sure that the comparison with ReadAt is not one of ReadAt with itself.
func TestReadsGoThroughTheRing(t *testing.T) {
	s, err := Open(disk.OS{}, 4)
	if err != nil {
		t.Skip(err)
	}
	plain := 0
	f, content := create(t, s, rand.New(rand.NewPCG(1, 1)), 10_000)
	w := f.(*file)
	w.File = plainCounter{w.File, &plain}
	for range 100 {
		ops := make([]disk.ReadOp, 10)
		for i := range ops {
			ops[i] = disk.ReadOp{File: f, Off: int64(i) * 1000, P: make([]byte, 1000)}
		}
		readAll(s, ops)
		for i := range ops {
			if ops[i].Err != nil || !bytes.Equal(ops[i].P, content[i*1000:][:1000]) {
				t.Fatal(i, ops[i].Err)
			}
		}
	}
	if err := s.Close(); err != nil || plain != 0 {
		t.Errorf("%v, %d plain reads", err, plain)
	}
}

// TestStrayCompletion makes the kernel complete a request that has no slot.
func TestStrayCompletion(t *testing.T) {
	s, err := Open(disk.OS{}, 4)
	if err != nil {
		t.Skip(err)
	}
	reported := make(chan error, 2)
	s.OnFailure(func(err error) { reported <- err })
	f, _ := create(t, s, rand.New(rand.NewPCG(1, 1)), 10_000)
	s.mu.Lock()
	ok := s.q.push(request{fd: f.(*file).fd, tag: 5 << 32})
	if n, err := s.q.submit(); !ok || n != 1 || err != nil {
		t.Fatal(ok, n, err)
	}
	s.mu.Unlock()
	err = <-reported
	syncTimes(t, s, f, 2)
	if cerr := s.Close(); err == nil || cerr != err {
		t.Errorf("callback got %v, Close returned %v", err, cerr)
	}
}

func descriptors(t *testing.T) int {
	t.Helper()
	list, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}

// TestNothingLeaks opens, uses and closes many rings; goleak watches the goroutines.
func TestNothingLeaks(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	name := path.Join(t.TempDir(), "f")
	round := func(fail bool) {
		s, err := Open(disk.OS{}, 8)
		if err != nil {
			t.Skip(err)
		}
		_ = os.Remove(name)
		f, err := s.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.WriteVec([][]byte{make([]byte, 20_000)}, 0); err != nil {
			t.Fatal(err)
		}
		ops := randomOps(rng, []disk.File{f}, 20_000, 20)
		readAll(s, ops)
		syncTimes(t, s, f, 1)
		if fail {
			s.mu.Lock()
			s.fail(syscall.EIO)
			s.mu.Unlock()
		}
		readAll(s, ops)
		if err := f.Close(); err != nil {
			t.Error(err)
		}
		if err := s.Close(); (err != nil) != fail {
			t.Error(err)
		}
	}
	round(false)
	before, goroutines := descriptors(t), runtime.NumGoroutine()
	for i := range 50 {
		round(i%2 == 0)
	}
	if after := descriptors(t); after != before {
		t.Errorf("%d descriptors before, %d after", before, after)
	}
	// one may be about to return
	for deadline := time.Now().Add(time.Minute); runtime.NumGoroutine() > goroutines; runtime.Gosched() {
		if time.Now().After(deadline) {
			t.Fatalf("%d goroutines before, %d after", goroutines, runtime.NumGoroutine())
		}
	}
}
