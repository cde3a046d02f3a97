package disk

// PageCacheID returns a text that identifies a file and the page cache that holds it, or "" if d cannot tell. While the
// text stays the same, the machine has not rebooted and the file system has stayed mounted, so unsynced writes have not
// been lost unless the disk has failed. A copy of the file has another text.
func PageCacheID(d FS, name string) string {
	if p, ok := d.(interface{ PageCacheID(name string) string }); ok {
		return p.PageCacheID(name)
	}
	return ""
}
