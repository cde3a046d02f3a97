package replication

import (
	"context"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/base/statelog"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
)

// Options configure a Manager. All but Plug are required.
type Options struct {
	Settings
	Dialer             *transport.Dialer
	ReceiveBufferBytes int                                 // the size of each socket's buffer; autotuned if 0 or less
	Target             func(broker int32) transport.Target // zero if the address is unknown
	BrokerEpoch        func() int64                        // this broker's current broker epoch
	Disconnected       func(broker int32, err error)       // a connection to a leader broke or could not be established
	Connected          func(broker int32)                  // a connection to a leader was established
	Plug               func() engine.Plug                  // makes the batches of a response share one flush

	// BufferBytes bounds the pooled buffers for responses. Responses that do not fit go to the heap.
	BufferBytes int64
}

// Manager replicates partitions, with one fetcher for each leader and Lane. It is safe for concurrent use.
type Manager struct {
	o      Options
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	budget *memory.Budget // limits the response buffers
	states *statelog.Logger
	shared Shared
	roles  *partition.Reader // woken by the role changes of the replicated partitions

	mu          sync.Mutex // taken after assignment.mu, and never held while a fetcher's lock is awaited
	fetchers    map[route]*fetcher
	byPartition map[*partition.Partition]*assignment
	closed      bool
}

// route identifies a fetcher.
type route struct {
	leader int32
	lane   Lane
}

// assignment is the fetcher of one partition.
type assignment struct {
	at decisions.Partition

	mu      sync.Mutex // held across a change of lanes, so that Stop finds the partition
	fetcher *fetcher
	stopped bool
}

// New returns a Manager. The caller must call Close.
func New(o Options) *Manager {
	m := &Manager{o: o, budget: memory.NewBudget(o.BufferBytes), roles: partition.NewListingReader(),
		fetchers: map[route]*fetcher{}, byPartition: map[*partition.Partition]*assignment{}}
	m.states = statelog.New(o.Logger)
	m.shared.Settings, m.shared.LogChange = o.Settings, m.states.Change
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// fetcherFor returns the fetcher for a partition's current role, or nil after Close.
func (m *Manager) fetcherFor(p *partition.Partition, leader int32) *fetcher {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil
	}
	if len(m.fetchers) == 0 {
		m.wg.Go(m.followRoles)
	}
	to := route{leader, LaneOf(p.Role())}
	if m.fetchers[to] == nil {
		m.fetchers[to] = newFetcher(m, leader)
		m.wg.Go(m.fetchers[to].run)
	}
	return m.fetchers[to]
}

func (m *Manager) assignmentOf(p *partition.Partition) *assignment {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.byPartition[p]
}

// Start replicates a partition from a leader. The caller must not change
// the partition's role, or call Stop for it, concurrently.
func (m *Manager) Start(p *partition.Partition, at decisions.Partition, leader int32) {
	f := m.fetcherFor(p, leader)
	if f == nil {
		return
	}
	f.add(p, at)
	m.mu.Lock()
	m.byPartition[p] = &assignment{at: at, fetcher: f}
	m.mu.Unlock()
	p.Await(m.roles, partition.RoleChangeOnly)
}

// Stop ends a partition's replication; no response is applied after it returns. It returns false while the log is still
// being truncated, which may wait for disk space. The partition must then keep its role until free has been called and
// another Stop has returned true. free must not block, and may be nil if the caller is about to close the partition.
func (m *Manager) Stop(p *partition.Partition, free func()) (stopped bool) {
	a := m.assignmentOf(p)
	if a == nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.stopped = true
	p.CancelAwait(m.roles)
	stopped = a.fetcher.remove(p, free)
	if stopped || free == nil {
		m.mu.Lock()
		delete(m.byPartition, p)
		m.mu.Unlock()
	}
	return stopped
}

// laneRetryDelay is the pause before a change of lanes that a Core has refused is tried again.
const laneRetryDelay = 20 * time.Millisecond

// followRoles moves partitions to the other lane as they join and leave the ISR, until the Manager is closed.
func (m *Manager) followRoles() {
	due := map[*partition.Partition]bool{}
	for {
		var retry <-chan time.Time
		if len(due) > 0 {
			retry = time.After(laneRetryDelay)
		}
		select {
		case <-m.roles.C:
		case <-retry:
		case <-m.ctx.Done():
			return
		}
		for _, p := range m.roles.TakeReady(math.MaxInt) {
			due[p] = true
		}
		maps.DeleteFunc(due, func(p *partition.Partition, _ bool) bool { return m.changeLane(p) })
	}
}

// changeLane moves a partition to the lane of its role, and awaits its next role. It returns false if it must be retried.
func (m *Manager) changeLane(p *partition.Partition) (done bool) {
	a := m.assignmentOf(p)
	if a == nil {
		return true
	}
	a.mu.Lock()
	defer a.mu.Unlock()

	// Register for the next role change before fetcherFor reads the role, so that no change is missed.
	if a.stopped || !p.Await(m.roles, partition.RoleChangeOnly) {
		return true
	}
	to := m.fetcherFor(p, a.fetcher.leader)
	if to == nil || to == a.fetcher {
		return true
	}

	if !to.admits(a.at) {
		return false
	}
	h, ok := a.fetcher.release(p)
	if ok {
		to.adopt(p, h)
		a.fetcher = to
	}
	return ok
}

// Behind returns the sum of Core.Behind over all catch-up lanes. If a lane is busy, it returns math.MaxInt instead of
// waiting, because a lane that applies a response may be waiting for the disk.
func (m *Manager) Behind() (n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for to, f := range m.fetchers {
		if to.lane != CatchUp {
			continue
		}
		if !f.mu.TryLock() {
			return math.MaxInt
		}
		n += f.core.Behind()
		f.mu.Unlock()
	}
	return n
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
