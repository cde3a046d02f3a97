package tier

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/loglimit"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// Options configure a Manager. All are required.
type Options struct {
	Node       int32
	Bucket     bucket.Store
	Directory  bool // the bucket is one, so it can be unmounted
	Topics     *topics.Manager
	Commit     CommitFunc
	FS         disk.FS
	Dir        string // the data directory
	CacheBytes int64
	Retention  time.Duration // between retention checks
	Clock      clock.Clock
	Logger     *slog.Logger
}

// Manager runs tiered storage on one broker. It is safe for concurrent use.
type Manager struct {
	*Reader
	o        Options
	uploader uploader
	commits  commitQueue
	cancel   context.CancelFunc
	running  sync.WaitGroup
	finished chan *task
	refills  *semaphore
	owner    atomic.Bool // this broker has seen the cluster's ID in the bucket

	checkErr    atomic.Pointer[error] // of the last store check, until one passes
	schemasLate atomic.Bool           // the last wait for the upload of _schemas was long, and has not succeeded

	// Only run uses these.
	tiered         bool // whether the topics reflect an image with tiered storage enabled
	queue          []*task
	refilling      map[*partition.Refill]bool
	active         int
	checked        time.Time // the last retention check
	failing        int       // leaders whose last round failed
	warned         bool      // about them
	uploadWarnings loglimit.Interval

	mu    sync.Mutex // for Stats; only run changes tasks
	tasks map[*partition.Partition]*task
}

// task is a leader and the state of its rounds.
type task struct {
	*leader
	ctx      context.Context // ends with the leadership
	cancel   context.CancelFunc
	busy     bool // it is queued or in a round
	urgent   bool // other rounds or producers wait for that round, so it waits for none
	err      error
	failures int
	retryAt  time.Time
}

// Open starts tiered storage. It does not wait for the bucket (R8). The caller must call Close.
func Open(o Options) *Manager {
	ctx, cancel := context.WithCancel(context.Background())
	settings := func() config.Remote { return o.Topics.Live().View().Remote() }
	m := &Manager{o: o, cancel: cancel, finished: make(chan *task), tasks: map[*partition.Partition]*task{},
		commits: commitQueue{send: o.Commit, wake: make(chan struct{}, 1)}}
	m.Reader = newReader(ctx, bucket.CancelStalled(o.Bucket), o.Topics.Store().Image, settings, o.CacheBytes, o.Logger)
	m.onDefect, m.refills = m.suspectBelow, &semaphore{limit: func() int { return maxRefills }}
	m.outage.after = o.Retention
	link := &congestion{configured: func() int { return settings().Uploads }}
	m.uploader = uploader{Reader: m.Reader, commit: m.commitChecked, clock: o.Clock,
		objectBytes: format.MaxObjectBytes, puts: &semaphore{limit: link.limit}, congestion: link,
		throttle: &throttle{rate: func() int64 { return settings().UploadBytesPerSecond }}}
	o.Topics.SetAdvanceStart(m.commits.advanceStart)
	if err := m.known.load(o.FS, o.Dir); err != nil {
		o.Logger.Warn("cannot read the checkpoint of tiered storage; continuing without it", "file", checkpointName, "err", err)
	}
	m.running.Go(func() { m.known.run(ctx, o.FS, o.Dir, o.Logger) })
	m.running.Go(func() { m.commits.run(ctx) })
	m.running.Go(func() { m.enable(ctx) })
	m.running.Go(func() { m.awaitOwnership(ctx) })
	m.running.Go(func() { m.settleCopies(ctx) })
	m.running.Go(func() { m.run(ctx) })
	return m
}

// Close cancels all uploads and downloads. What was not committed is uploaded again by the next leader.
func (m *Manager) Close() {
	m.cancel()
	m.running.Wait()
	for _, t := range m.o.Topics.All() {
		for n := range t.Partitions {
			if p, _ := t.Local(n); p != nil && t.Tier.Enabled {
				m.Log(t.Name, t.ID, int32(n), p).noteDeletions()
			}
		}
	}
	if err := m.known.flush(m.o.FS, m.o.Dir); err != nil {
		m.logger.Warn("cannot write the checkpoint of tiered storage", "err", err)
	}
}

// Suspect makes the leaders on this broker check objects that may be missing or corrupt, and upload their local records
// again. It ignores the objects of other partitions, and does not block.
func (m *Manager) Suspect(names ...string) { m.suspectBelow(math.MaxInt64, names...) }

// suspectBelow is Suspect for objects whose records end at an offset. If those are no longer local, there is nothing to
// upload, and a consumer that retries must not keep stopping local retention.
func (m *Manager) suspectBelow(end batch.Offset, names ...string) {
	byPartition := map[meta.TierKey][]string{}
	for _, name := range names {
		if n, ok := format.ParseName(name); ok {
			at := meta.TierKey{Topic: n.Partition.ID, Partition: n.Partition.Index}
			byPartition[at] = append(byPartition[at], name)
		}
	}
	m.mu.Lock()
	tasks := m.tasks
	m.mu.Unlock()
	for _, t := range tasks {
		if names := byPartition[t.key()]; names != nil && end > t.log.Start() {
			t.suspect(names...)
		}
	}
}

func (m *Manager) run(ctx context.Context) {
	poll := time.NewTimer(0)
	defer poll.Stop()
	for {
		select {
		case <-poll.C:
			m.poll(ctx, time.Now())
			poll.Reset(min(max(min(m.settings().UploadInterval, m.o.Retention)/2, 5*time.Millisecond), 500*time.Millisecond))
		case t := <-m.finished:
			m.settle(t, time.Now())
		case <-ctx.Done():
			return
		}
		m.startRounds(ctx)
	}
}

// poll visits every local replica.
func (m *Manager) poll(ctx context.Context, now time.Time) {
	image, settings := m.image(), m.settings()
	if image.Tiered() != m.tiered {
		m.tiered = image.Tiered()
		if err := m.o.Topics.RefreshTiers(ctx); err != nil && ctx.Err() == nil { // the topics retry it
			m.logger.Warn("cannot apply tiered storage to all logs", "err", err)
		}
	}
	retention := now.Sub(m.checked) >= m.o.Retention
	if retention {
		m.checked = now
		m.dropCounters(image)
		m.known.dropDeleted(image)
	}
	tasks := make(map[*partition.Partition]*task, len(m.tasks))
	refilling := map[*partition.Refill]bool{}
	for _, t := range m.o.Topics.All() {
		for n := range t.Partitions {
			if r := t.Refill(n); r != nil {
				refilling[r] = true
				if !m.refilling[r] {
					m.running.Go(func() { m.refill(ctx, t, int32(n), r) })
				}
			}
			p, _ := t.Local(n)
			if p == nil {
				continue
			}
			at, live := image.Tiers.Pointer(t.ID, int32(n))
			role := p.Role()
			if t.Tier.Enabled {
				m.Log(t.Name, t.ID, int32(n), p).noteDeletions()
			} else if role.Leads() {
				replicaOf(p).ResumeTxns(role.Epoch)
			}
			switch {
			case role.Leads() && t.Tier.Enabled:
				tasks[p] = m.lead(ctx, t, int32(n), p, role)
				m.visit(tasks[p], t.Tier, now, settings, retention)
				if start := p.Start(); !live && start > 0 && m.owner.Load() { // the log may be empty, and then nothing is uploaded
					m.commits.enqueue(advanceStart(tasks[p].key(), role.Epoch, start), nil)
				}
			case role.Leads() && live && m.disabled(image, t):
				p.Log().SetUploaded(0) // tiering may be on again before the next poll (R1)
				m.commits.enqueue(decisions.PointerCommit{TierKey: meta.TierKey{Topic: t.ID, Partition: int32(n)}, Op: decisions.Disable,
					Epoch: role.Epoch}, nil)
			case t.Tier.Compact:
				p.Log().SetUploaded(at.End)
				p.Log().SetCompactAhead(true)
			default: // if it becomes the leader, it first checks the objects (R10)
				p.Log().SetUploaded(0)
			}
		}
	}
	for p, t := range m.tasks {
		if tasks[p] != t {
			t.cancel()
			m.setFailures(t, 0)
		}
	}
	m.refilling = refilling
	m.mu.Lock()
	m.tasks = tasks
	m.mu.Unlock()
}

// disabled reports whether tiering is off for a topic in the image, which may be newer than the topic.
func (m *Manager) disabled(image *meta.Image, t *topics.Topic) bool {
	now := image.ByID.Get(t.ID)
	return now != nil && !m.o.Topics.Live().View().RemoteTopic(now.Settings).Enabled
}

// lead returns the task of a leadership, which may be new.
func (m *Manager) lead(ctx context.Context, t *topics.Topic, n int32, p *partition.Partition, role *partition.Role) *task {
	if old := m.tasks[p]; old != nil && old.epoch == role.Epoch {
		return old
	}
	name := format.Partition{Topic: t.Name, ID: t.ID, Index: n}
	next := &task{leader: m.uploader.newLeader(name, role.Epoch, replicaOf(p), t.Tier)}
	next.ctx, next.cancel = context.WithCancel(ctx)
	return next
}

// visit updates a leader, and queues it if it has work.
func (m *Manager) visit(t *task, tier topics.Tier, now time.Time, settings config.Remote, retention bool) {
	t.observe(now, tier, settings)
	if retention {
		if start, ok := t.localRetention(); ok {
			from := t.pointer().Start
			m.commits.enqueue(advanceStart(t.key(), t.epoch, start), func() { t.logRetention(from, start, tier) })
		}
	}
	switch {
	case t.busy || now.Before(t.retryAt) || !m.owner.Load():
	case !t.plan(now, settings).due():
		m.setFailures(t, 0)
	case t.name.Topic == topics.SchemasTopic || t.log.TxnsHeld():
		t.busy, t.urgent, m.queue = true, true, slices.Insert(m.queue, 0, t)
	default:
		t.busy, t.urgent, m.queue = true, false, append(m.queue, t)
	}
}

// startRounds starts queued rounds in order. There are more of them than concurrent requests, because a round also waits
// for its commit. The more there are, the shorter each is, so that a backlog does not starve other partitions.
func (m *Manager) startRounds(ctx context.Context) {
	settings := m.settings()
	limit := 4 * settings.Uploads
	for ; len(m.queue) > 0 && (m.active < limit || m.queue[0].urgent); m.queue = m.queue[1:] {
		t, maxObjects := m.queue[0], max(limit/(m.active+len(m.queue)), 1)
		m.active++
		retrying := t.failures > 0 && t.tier.Compact
		m.running.Go(func() {
			now := time.Now()
			p, postponed := m.postponeUpload(t.ctx, t.name.ID, t.plan(now, settings))
			if p.due() && t.ctx.Err() == nil {
				if retrying { // compaction pauses during a round, so it must not begin in an outage
					t.err = m.checkOwner(t.ctx)
				} else {
					t.err = m.checkMount(t.ctx)
				}
				if t.err == nil {
					t.err = t.run(t.ctx, p, now, maxObjects)
				}
			}
			t.err = cmp.Or(t.err, postponed)
			select {
			case m.finished <- t:
			case <-ctx.Done():
			}
		})
	}
}

// settle handles the end of a round. A leader never gives up.
func (m *Manager) settle(t *task, now time.Time) {
	err := t.err
	m.active, t.busy, t.err = m.active-1, false, nil
	switch {
	case t.ctx.Err() != nil:
	case err == nil:
		m.setFailures(t, 0)
		m.visit(t, t.tier, now, m.settings(), false)
	default:
		// these only mean that the partition or its pointer has changed, unless they persist
		changed := errors.Is(err, decisions.ErrPointer) || errors.Is(err, engine.ErrClosed) || errors.Is(err, engine.ErrOffsetOutOfRange) ||
			errors.Is(err, errUnsettled) || errors.Is(err, errChanged)
		if (!changed || t.failures > 3) && m.uploadWarnings.Due(now, time.Minute) {
			m.warned = true
			t.logger.Warn("cannot upload to tiered storage; retrying. Records stay on the local disk until they are uploaded", "err", err)
		}
		m.setFailures(t, t.failures+1)
		t.retryAt = now.Add(m.backoff(t.failures))
	}
}

func (m *Manager) setFailures(t *task, n int) {
	if t.failures == 0 && n > 0 {
		m.failing++
	} else if t.failures > 0 && n == 0 {
		m.failing--
		if m.failing == 0 && m.warned {
			m.warned = false
			m.logger.Info("no upload to tiered storage is failing any more")
		}
	}
	t.failures = n
}
