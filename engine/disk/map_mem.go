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
	if len(n.data) > MaxMapBytes {
		return nil, pathError("mmap", name, ErrTooLarge)
	}
	n.mapped++
	return newMapping(n.data[:len(n.data):len(n.data)], func() error {
		m.mu.Lock()
		defer m.mu.Unlock()
		n.mapped--
		return nil
	}), nil
}
