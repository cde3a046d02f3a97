package disk

import "errors"

// ErrStaleCache means that the page cache keeps bytes that the disk does not have (D4).
var ErrStaleCache = errors.New("the page cache differs from the disk after a failed write, and cannot be evicted")

// Evicter is a File that has no descriptor, but simulates a page cache.
type Evicter interface {
	// Evict implements the function of that name.
	Evict(from int64)
}

// Evict makes the page cache of a file agree with the disk from a byte on, so that reads return what a reboot would
// leave, and writes reach the disk (D4). It writes dirty pages back first, and does not sync. lost reports that a
// write-back has failed, now or without any process noticing. Errors: ErrStaleCache, I/O errors.
func Evict(d FS, name string, from int64) (lost bool, err error) {
	f, err := d.Open(name)
	if err != nil {
		return false, err
	}
	defer func() { _ = f.Close() }() // nothing was written
	if e, ok := f.(Evicter); ok {
		e.Evict(from)
	}
	fd, ok := f.Descriptor()
	if !ok {
		return false, nil
	}
	size, err := f.Size()
	if err != nil || size <= from {
		return false, err
	}
	return evictPages(d, name, int(fd), from, size)
}
