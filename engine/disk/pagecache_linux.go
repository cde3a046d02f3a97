//go:build !portable

package disk

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// PageCacheID implements the function of that name with the boot ID, the identity of the mounted file system, and the
// file's inode number and creation time.
func (OS) PageCacheID(name string) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	var st unix.Statx_t
	if err != nil || unix.Statx(unix.AT_FDCWD, name, 0, unix.STATX_INO|unix.STATX_BTIME|unix.STATX_MNT_ID_UNIQUE, &st) != nil {
		return ""
	}
	mount := mountID(&st)
	if mount == "" {
		return ""
	}
	return fmt.Sprintf("boot %s %s inode %d created %d.%09d", strings.TrimSpace(string(boot)), mount, st.Ino, st.Btime.Sec, st.Btime.Nsec)
}

// mountID returns a text that changes when the file system is mounted again, or "". ext4 and XFS have a directory in
// sysfs for as long as they are mounted anywhere, so its inode number outlasts the mount namespace of a container or a
// systemd unit. Other file systems have only the ID of one mount, from Linux 6.8 on.
func mountID(st *unix.Statx_t) string {
	if device, err := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", st.Dev_major, st.Dev_minor)); err == nil {
		for _, kind := range []string{"ext4", "xfs"} {
			var dir unix.Stat_t
			if unix.Stat(filepath.Join("/sys/fs", kind, filepath.Base(device)), &dir) == nil {
				return fmt.Sprintf("%s %d", kind, dir.Ino)
			}
		}
	}
	if st.Mask&unix.STATX_MNT_ID_UNIQUE != 0 {
		return fmt.Sprintf("mount %d", st.Mnt_id)
	}
	return ""
}
