//go:build !portable

package disk

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// otherDisk is a file system on whose disk every file has the contents of another one.
type otherDisk struct {
	OS
	file string
}

func (d otherDisk) OpenDirect(string) (File, error) { return d.OS.Open(d.file) }

// TestEvictComparesThePagesThatStay pins pages by a mapping, as a socket does after sendfile.
func TestEvictComparesThePagesThatStay(t *testing.T) {
	dir := t.TempDir()
	want := ErrStaleCache
	if InMemory(dir) { // the page cache is all that there is
		want = nil
	}
	name, content := filepath.Join(dir, "f"), bytes.Repeat([]byte{7}, 3*int(osPage)+100)
	stale := otherDisk{file: filepath.Join(dir, "zeros")}
	if err := errors.Join(os.WriteFile(name, content, 0o600), os.WriteFile(stale.file, make([]byte, len(content)), 0o600)); err != nil {
		t.Fatal(err)
	}
	f := must[*os.File](t)(os.Open(name))
	defer func() { _ = f.Close() }()
	pinned := must[[]byte](t)(unix.Mmap(int(f.Fd()), 0, len(content), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE))
	if lost, err := Evict(OS{}, name, 10); lost || err != nil {
		t.Errorf("pinned pages that the disk has too: lost %v, error %v", lost, err)
	}
	if _, err := Evict(stale, name, 10); !errors.Is(err, want) {
		t.Errorf("pinned pages that the disk lacks: error %v", err)
	}
	if err := unix.Munmap(pinned); err != nil {
		t.Fatal(err)
	}
	if _, err := Evict(stale, name, 10); err != nil {
		t.Errorf("pages that can be evicted: error %v", err)
	}
}

// Under a filter that refuses mincore, evicted ranges are not read again, and pinned pages are still compared.
func TestResidentPagesWithoutMincore(t *testing.T) {
	f := must[*os.File](t)(os.Create(filepath.Join(t.TempDir(), "f")))
	defer func() { _ = f.Close() }()
	fd := int(f.Fd())
	if !ownsPageCache(fd) || unix.Cachestat(uint(fd), &unix.CachestatRange{}, &unix.Cachestat_t{}, 0) != nil {
		t.Skip("cachestat is not usable here")
	}
	runtime.LockOSThread() // The thread and its filter end with the test.
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_MINCORE, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		t.Skip("no seccomp filter:", errno)
	}
	must[int](t)(f.WriteAt([]byte{1}, 2*evictStep))
	pages := residentPages(fd, 0, 2*evictStep+1)
	if first := bytes.IndexByte(pages, 1); first != len(pages)-1 {
		t.Errorf("page %d of %d is the first that counts as cached, want the last", first, len(pages))
	}
	TestEvictComparesThePagesThatStay(t)
}
