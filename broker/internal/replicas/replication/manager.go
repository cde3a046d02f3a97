package replication

import (
	"context"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/broker/internal/cluster/control"
	"github.com/streambus/streambus/broker/internal/cluster/peer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
)

// Options configure a Manager. All are required.
type Options struct {
	Settings
	Dialer       *peer.Dialer
	Target       func(broker int32) peer.Target // zero if the address is unknown
	BrokerEpoch  func() int64                   // this broker's current broker epoch
	Disconnected func(broker int32, err error)  // a connection to a leader broke or could not be established
	Connected    func(broker int32)             // a connection to a leader was established

	// BufferBytes bounds the pooled buffers for responses. Responses that do not fit go to the heap.
	BufferBytes int64
}

// Manager replicates partitions, with one fetcher for each leader. It is safe for concurrent use.
type Manager struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	budget *memory.Budget // of buffers
	states *statelog.Logger
	shared Shared

	mu          sync.Mutex
	fetchers    map[int32]*fetcher
	byPartition map[*partition.Partition]*fetcher
	closed      bool
}

// New returns a Manager. The caller must call Close.
func New(o Options) *Manager {
	m := &Manager{o: o, budget: memory.NewBudget(o.BufferBytes), fetchers: map[int32]*fetcher{},
		byPartition: map[*partition.Partition]*fetcher{}}
	m.states = statelog.New(o.Logger)
	m.shared.Settings, m.shared.LogChange = o.Settings, m.states.Change
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Start replicates a partition from a leader. With rebuild it discards the local log first.
func (m *Manager) Start(p *partition.Partition, at control.Partition, leader int32, rebuild bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return
	}
	f := m.fetchers[leader]
	if f == nil {
		f = newFetcher(m, leader)
		m.fetchers[leader] = f
		m.wg.Go(f.run)
	}
	m.byPartition[p] = f
	f.add(p, at, rebuild)
}

// Stop ends a partition's replication; no response is applied after it returns. It returns false while the log is still
// being truncated, which may wait for disk space. The partition must then keep its role until free has been called and
// another Stop has returned true. free must not block, and may be nil if the caller is about to close the partition.
func (m *Manager) Stop(p *partition.Partition, free func()) (stopped bool) {
	m.mu.Lock()
	f := m.byPartition[p]
	m.mu.Unlock()
	stopped = f == nil || f.remove(p, free)
	if stopped || free == nil {
		m.mu.Lock()
		delete(m.byPartition, p)
		m.mu.Unlock()
	}
	return stopped
}

// Received returns the bytes of record batches replicated so far.
func (m *Manager) Received() uint64 { return m.shared.received.Load() }

// Close stops all replication.
func (m *Manager) Close() {
	m.mu.Lock()
	m.closed = true
	m.mu.Unlock()
	m.cancel()
	m.wg.Wait()
	m.states.Flush()
}
