package disk

// FailWriteBack does to a file of a Mem what a failed write-back does on ext4 (D4). The pages with unsynced writes become
// stale: reads still return them, but neither those writes nor later ones to these pages become durable, until Evict. It
// panics for any other file.
func FailWriteBack(f File) {
	file, ok := f.(*memFile)
	if !ok {
		file = f.(directMemFile).memFile
	}
	file.m.mu.Lock()
	defer file.m.mu.Unlock()
	n := file.n
	if n.stale == nil {
		n.stale = map[int64]bool{}
	}
	writes := n.writes
	n.writes = nil
	for _, w := range writes {
		for page := w.off / PageSize; w.data != nil && page*PageSize < min(w.end(), n.data.size); page++ {
			n.stale[page] = true
		}
		if w.data == nil {
			n.writes = append(n.writes, w)
		}
	}
	n.writes = append(n.writes, write{off: n.data.size}) // the size is metadata
}

func (w write) end() int64 { return w.off + int64(len(w.data)) }

// record notes an unsynced write, without its parts in stale pages.
func (n *inode) record(w write) {
	if len(n.stale) == 0 {
		n.writes = append(n.writes, w)
		return
	}
	for off := w.off; off < w.end(); off = PageUp(off + 1) {
		if !n.stale[off/PageSize] {
			n.writes = append(n.writes, write{off, w.data[off-w.off : min(PageUp(off+1), w.end())-w.off]})
		}
	}
	n.writes = append(n.writes, write{off: n.data.size})
}

// Evict implements Evicter: the stale pages get their durable contents.
func (f *memFile) Evict(from int64) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	n := f.n
	for page := range n.stale {
		if page < from/PageSize {
			continue
		}
		delete(n.stale, page)
		off := page * PageSize
		n.data.write(off, n.durable.page(off)[:min(PageSize, n.data.size-off)])
	}
}
