package disk

import "slices"

// contents is the bytes of a file of a Mem. Its pages never change, so the live and the durable state of a file, and every
// state that Crash returns, can share them. Zeros take no memory, and most of a commit log is zeros.
type contents struct {
	size  int64
	pages []*memPage // nil: zeros. The bytes beyond size are zeros too
}

type memPage = [PageSize]byte

var zeroPage memPage

func (c *contents) clone() contents { return contents{c.size, slices.Clone(c.pages)} }

// page returns the read-only page that has the byte at off, which may lie beyond the end.
func (c *contents) page(off int64) *memPage {
	if i := off / PageSize; i < int64(len(c.pages)) && c.pages[i] != nil {
		return c.pages[i]
	}
	return &zeroPage
}

// resize truncates the contents, or extends them with zeros.
func (c *contents) resize(size int64) {
	if cut := min(PageUp(size), c.size) - size; cut > 0 {
		c.write(size, zeroPage[:cut])
	}
	if n := int(PageUp(size) / PageSize); n < len(c.pages) {
		c.pages = slices.Delete(c.pages, n, len(c.pages))
	} else {
		c.pages = append(c.pages, make([]*memPage, n-len(c.pages))...)
	}
	c.size = size
}

// write stores p at off. It may keep references to p, which must never change.
func (c *contents) write(off int64, p []byte) {
	if end := off + int64(len(p)); len(p) > 0 && end > c.size {
		c.resize(end)
	}
	for len(p) > 0 {
		var page *memPage
		n := min(len(p), PageSize-int(off%PageSize))
		if n == PageSize {
			page = (*memPage)(p)
		} else {
			page = (*memPage)(slices.Clone(c.page(off)[:]))
			copy(page[off%PageSize:], p)
		}
		if *page == zeroPage {
			page = nil
		}
		c.pages[off/PageSize] = page
		off, p = off+int64(n), p[n:]
	}
}

// read copies the bytes at off to p, and returns how many there were.
func (c *contents) read(off int64, p []byte) (n int) {
	p = p[:min(int64(len(p)), max(c.size-off, 0))]
	for n < len(p) {
		at := off + int64(n)
		n += copy(p[n:], c.page(at)[at%PageSize:])
	}
	return n
}
