//go:build e2e

package harness

import (
	"fmt"
	"testing"

	"golang.org/x/sys/unix"
)

// StartClusterOnDisk starts a cluster in this process on the real file system.
func StartClusterOnDisk(t *testing.T, set ...string) *Cluster {
	t.Helper()
	return NewCluster(t, (*testing.T).TempDir, set...).StartAll()
}

// MountTmpfs mounts a small file system.
func MountTmpfs(t *testing.T, sizeBytes int) string {
	t.Helper()
	dir := t.TempDir()
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%d", sizeBytes)); err != nil {
		t.Skipf("cannot mount a small file system to fill: %v (run as root)", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(dir, unix.MNT_DETACH); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	return dir
}
