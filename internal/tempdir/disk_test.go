package tempdir

import (
	"os"
	"strings"
	"testing"
)

func TestChoose(t *testing.T) {
	for _, c := range []struct{ asked, disks, want string }{
		{"", "/a /b /c", "/a"}, {"", "/b /c", "/b"}, {"", "/c", "/c"}, {"", "", "/a"}, {"/memory", "/a /b /c", "/memory"},
	} {
		got := choose(c.asked, []string{"/a", "/b", "/c"}, func(dir string) bool { return strings.Contains(c.disks, dir) })
		if got != c.want {
			t.Errorf("with TMPDIR=%q and the disks %q: got %s, want %s", c.asked, c.disks, got, c.want)
		}
	}
}

func TestMemoryIsNoDisk(t *testing.T) {
	if mounts, _ := os.ReadFile("/proc/mounts"); !strings.Contains(string(mounts), " /dev/shm tmpfs ") {
		t.Skip("/dev/shm is no tmpfs")
	}
	for _, dir := range []string{"/dev/shm", "/no-such-directory", ""} {
		if writableDisk(dir) {
			t.Errorf("%q counts as a writable disk", dir)
		}
	}
}
