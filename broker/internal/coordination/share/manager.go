package share

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/fair"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/tier"
)

var (
	// ErrSessionNotFound reports that the member has no session here. The client opens one.
	ErrSessionNotFound = errors.New("the share session does not exist")
	// ErrSessionEpoch reports that a request is not the next of its session.
	ErrSessionEpoch = errors.New("invalid share session epoch")
	// ErrSessionLimit reports that the broker has no room for another session, or for more partitions in sessions.
	ErrSessionLimit = errors.New("share session limit reached")
	// ErrPartitionLimit reports that the broker has no room for another share partition.
	ErrPartitionLimit = fmt.Errorf("this broker already serves %d share partitions; add brokers", maxPartitions)
	// ErrSaveTimeout reports that an acknowledgement is applied but not committed yet. Its outcome is unknown.
	ErrSaveTimeout = errors.New("timed out waiting for the group coordinator; the acknowledgement may still be committed")
)

// Limits of one broker.
const (
	maxPartitions = 50_000  // share partitions
	maxEntries    = 500_000 // partitions of all sessions
)

// Options configure a Manager. All fields are required, unless they say otherwise.
type Options struct {
	Tier  *tier.Reader // nil without tiered storage
	Store state.Store
	// Settings returns a group's current settings. It is called for every request, and must be fast.
	Settings    func(group string) *config.Share
	DeadLetters DeadLetterSink
	MaxSessions int
	Lease       time.Duration // Lease in a cluster; 0 on a standalone broker, which has no successor
	// Succeeded returns a channel that is closed once no other broker acts as the leader of a partition that this one
	// leads now. That may never be known. It is needed only with a Lease, and must not block.
	Succeeded func() <-chan struct{}
	Clock     clock.Clock // dates the dead letters; nil: the system's
	// ClockLead returns by how much this broker's clock may be ahead of an earlier leader's. It is nil on a standalone broker.
	ClockLead func() time.Duration
	Logger    *slog.Logger
}

// TopicPartition identifies a partition.
type TopicPartition struct {
	Topic     [16]byte // the topic ID
	Partition int32
}

// Manager holds the share sessions and share partitions of a broker. It is safe for concurrent use.
type Manager struct {
	o        Options
	running  sync.WaitGroup
	counters counters

	cachedBytes  atomic.Int64 // of the share partitions' cached batches
	backlogBytes atomic.Int64 // of their windows

	mu            sync.Mutex
	sessions      map[SessionID]*Session
	partitions    map[state.Key]*sharePartition
	held, entries fair.Ledger       // the sessions and their partitions, by principal
	warned        loglimit.Interval // about them
	lastOwner     window.Owner
	draining      bool
	closed        bool
}

// New returns a Manager. The caller must Close it.
func New(o Options) *Manager {
	o.Clock = clock.OrSystem(o.Clock)
	return &Manager{o: o, sessions: map[SessionID]*Session{}, partitions: map[state.Key]*sharePartition{}}
}

// Drain tells the Manager that the broker is about to close its connections. Their sessions then keep their locks,
// because the workers have not failed.
func (m *Manager) Drain() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.draining = true
}

// closeTimeout is how long Close waits for the saves in progress.
const closeTimeout = time.Second

// Close drops all share partitions, so that their next leader redelivers the locked records without counting an
// attempt; in an ordered group, once their locks have expired. It first lets the acknowledgements in progress commit.
func (m *Manager) Close() {
	m.mu.Lock()
	m.draining, m.closed = true, true
	all := slices.Collect(maps.Values(m.partitions))
	m.mu.Unlock()
	deadline := time.Now().Add(closeTimeout)
	commits := make([]*Commit, len(all))
	for i, p := range all {
		commits[i] = p.flush()
	}
	for i, p := range all {
		_ = commits[i].Wait(context.Background(), deadline) // its requests get the result
		p.drop(partition.ErrClosed)
	}
	m.running.Wait()
}

// attach returns the share partition of a source, and opens it if necessary. The caller must detach from it, and may
// acquire from it once gate is committed: a Save reveals whether the offsets were reset since the state was loaded.
func (m *Manager) attach(key state.Key, from Source) (p *sharePartition, gate *Commit, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, nil, partition.ErrClosed
	}
	if p = m.partitions[key]; p != nil && p.log.serves(from) {
		if gate, ok := p.attach(); ok {
			return p, gate, nil
		}
	}
	if p == nil && len(m.partitions) >= maxPartitions {
		return nil, nil, ErrPartitionLimit
	}
	log, ok := newLog(from)
	if !ok {
		return nil, nil, partition.ErrNotLeader
	}
	p = newPartition(m, key, log)
	m.partitions[key] = p // one of an earlier leadership drops itself
	m.running.Go(p.watch)
	m.running.Go(p.persist)
	return p, nil, nil
}

// find returns a share partition, or nil.
func (m *Manager) find(key state.Key) *sharePartition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.partitions[key]
}

// remove forgets a dropped share partition.
func (m *Manager) remove(p *sharePartition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.partitions[p.key] == p {
		delete(m.partitions, p.key)
	}
}

// signal wakes the receiver of a channel of capacity 1, without blocking.
func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
