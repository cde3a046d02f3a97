package disk

import "io/fs"

var _ Mapper = (*Mem)(nil)

// Map implements Mapper with a view of the file's bytes. While it is open, shrinking the file panics (a real mapping
// would kill the process, M1), and writes do not change the view.
func (m *Mem) Map(name string) (*Mapping, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.live[clean(name)]
	if n == nil || n.dir {
		return nil, pathError("mmap", name, fs.ErrNotExist)
	}
	if n.data.size > MaxMapBytes {
		return nil, pathError("mmap", name, ErrTooLarge)
	}
	n.mapped++
	view := make([]byte, n.data.size)
	n.data.read(0, view)
	return newMapping(view, func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		n.mapped--
		return nil
	}), nil
}
