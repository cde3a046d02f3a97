package tempdir

import (
	"os"
	"syscall"
)

// OnDisk returns the parent for temporary data whose speed is measured. That is TMPDIR if the user has set it. Otherwise
// it avoids memory, where many distributions keep /tmp, unless no directory on a disk is writable.
func OnDisk() string {
	cache, _ := os.UserCacheDir() // Without a home directory it is empty, and so not writable.
	return choose(os.Getenv("TMPDIR"), []string{os.TempDir(), "/var/tmp", cache}, writableDisk)
}

// choose returns the user's directory, or else the first suitable candidate, or else the first one.
func choose(asked string, candidates []string, suitable func(string) bool) string {
	if asked != "" {
		return asked
	}
	for _, dir := range candidates {
		if suitable(dir) {
			return dir
		}
	}
	return candidates[0]
}

func writableDisk(dir string) bool {
	const tmpfs, ramfs, writeAndSearch = 0x01021994, 0x858458f6, 3 // of statfs(2) and access(2)
	var st syscall.Statfs_t
	if syscall.Statfs(dir, &st) != nil || syscall.Access(dir, writeAndSearch) != nil {
		return false
	}
	return uint32(st.Type) != tmpfs && uint32(st.Type) != ramfs
}
