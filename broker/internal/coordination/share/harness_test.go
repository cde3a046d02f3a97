package share

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	coordinator "github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics/admit"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

var (
	topicID = [16]byte{1}
	image   = consumer.NewImage(1, map[string]consumer.Topic{"jobs": {ID: topicID, Partitions: 3}})
)

// resetTo sets the start offset of partition 0, and gives the others a state.
func resetTo(p *coordinator.Partitions, start int64) {
	p.Reset(image, []coordinator.Offset{{TopicPartition: consumer.TopicPartition{Topic: topicID}, Start: start}})
}

// testStore is the coordinator's state machine. Its calls wait while it is paused.
type testStore struct {
	mu     sync.Mutex
	state  coordinator.Partitions
	paused chan struct{}
	delay  time.Duration // of each call
	tokens state.Token
	saves  int
	bytes  int
	latest []byte // the runs of the latest Save
}

func (s *testStore) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *testStore) pause()  { s.with(func() { s.paused = make(chan struct{}) }) }
func (s *testStore) resume() { s.with(func() { close(s.paused); s.paused = nil }) }

func (s *testStore) call(ctx context.Context, f func()) error {
	time.Sleep(s.delay)
	var paused chan struct{}
	s.with(func() { paused = s.paused })
	if paused != nil {
		select {
		case <-paused:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	s.with(f)
	return nil
}

func (s *testStore) Open(ctx context.Context, o state.Open) (got state.Opened, refused error) {
	err := s.call(ctx, func() { s.tokens++; got, _, refused = s.state.Open(o, s.tokens) })
	return got, errors.Join(err, refused)
}

func (s *testStore) Save(ctx context.Context, x state.Save) (refused error) {
	err := s.call(ctx, func() {
		s.saves, s.bytes, s.latest = s.saves+1, s.bytes+len(x.Runs), x.Runs
		_, refused = s.state.Save(x)
	})
	return errors.Join(err, refused)
}

// invalidKey is the key of the records that a testSink refuses.
const invalidKey = "!"

// testSink collects dead letters, as "offset count cause key=value", the record's own headers, and why a copy is missing.
type testSink struct {
	mu       sync.Mutex
	broken   bool
	maxBytes int
	letters  []string
}

func (s *testSink) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *testSink) fail(broken bool) { s.with(func() { s.broken = broken }) }

func (s *testSink) write(b batch.Batch) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.broken {
		return errors.New("the dead-letter topic is unavailable")
	}
	var letters []string
	refused := len(b) > s.maxBytes
	err := admit.Any.EachRecord(b, func(r batch.Record) bool {
		h, missing := r.Headers(), ""
		if last := h[len(h)-1]; string(last.Key) == "__dlq.errors.copy.missing" {
			h, missing = h[:len(h)-1], string(last.Value)
		}
		own := h[len(h)-6:]
		letters = append(letters, fmt.Sprintf("%s #%s %s %s=%.9s%s%s", own[2].Value, own[4].Value,
			strings.Fields(string(own[5].Value))[1], r.Key, r.Value, h[:len(h)-6], missing))
		refused = refused || string(r.Key) == invalidKey
		return true
	})
	if refused {
		return ErrLetterRefused
	}
	s.letters = append(s.letters, letters...)
	return err
}

func (s *testSink) all() []string {
	synctest.Wait()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.letters)
}

// testLog collects a Manager's log.
type testLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *testLog) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

// count returns how often the log has a text.
func (l *testLog) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), text)
}

// node is a broker that leads the three partitions of a topic, in virtual time.
type node struct {
	*Manager
	t        *testing.T
	engine   *engine.Engine
	logs     []*partition.Partition
	store    *testStore
	sink     *testSink
	log      testLog
	settings atomic.Pointer[config.Share]

	clockLead atomic.Int64 // a time.Duration
}

func inBubble(t *testing.T, f func(*node)) {
	synctest.Test(t, func(t *testing.T) { f(newNode(t)) })
}

func newNode(t *testing.T) *node {
	e, err := engine.Open(t.Context(), engine.Options{Dir: "/d", FS: disk.NewMem(), CommitFileBytes: 256 << 10, CommitFiles: 2,
		ReserveBytes: -1, CacheBytes: 1 << 20, LargeCacheBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	n := &node{t: t, engine: e, store: new(testStore), sink: &testSink{maxBytes: 1 << 20}}
	for i := range 3 {
		p, err := partition.Open(e, fmt.Sprint("jobs-", i), 0, engine.LogOptions{MaxBatchBytes: 128 << 10})
		if err != nil {
			t.Fatal(err)
		}
		n.logs = append(n.logs, p)
	}
	n.settings.Store(&config.Share{LockDuration: 30 * time.Second, DeliveryLimit: 5, MaxLocks: 2000, Renew: true,
		MaxBackoff: time.Minute, Reset: config.OffsetReset{Earliest: true}})
	resetTo(&n.store.state, coordinator.Unresolved)
	n.Manager = n.newManager(n.store)
	t.Cleanup(func() { _ = e.Close() })
	return n
}

func (n *node) newManager(store state.Store) *Manager {
	c := &callbacks{node: n, to: store}
	c.m = New(Options{Store: c, Settings: c.settingsOf, DeadLetters: c, MaxSessions: 20, Logger: slog.New(slog.NewTextHandler(&n.log, nil)),
		Succeeded: func() <-chan struct{} { return nil },
		ClockLead: func() time.Duration { return time.Duration(n.clockLead.Load()) }})
	n.t.Cleanup(c.m.Close)
	return c.m
}

// callbacks take all of a Manager's mutexes before they pass a call on, so a violation of S12 deadlocks the test.
type callbacks struct {
	node *node
	to   state.Store
	m    *Manager
}

func (c *callbacks) lockAll() {
	for i := range int32(len(c.node.logs)) {
		if p := c.m.find(state.Key{Group: "g", Topic: topicID, Partition: i}); p != nil {
			p.unpark(nil)
		}
	}
}

func (c *callbacks) settingsOf(string) *config.Share {
	c.lockAll()
	return c.node.settings.Load()
}

func (c *callbacks) Open(ctx context.Context, o state.Open) (state.Opened, error) {
	c.lockAll()
	return c.to.Open(ctx, o)
}

func (c *callbacks) Save(ctx context.Context, s state.Save) error {
	c.lockAll()
	return c.to.Save(ctx, s)
}

func (c *callbacks) Prepare(context.Context, string) (maxBytes int, _ error) {
	c.lockAll()
	c.node.sink.with(func() { maxBytes = c.node.sink.maxBytes })
	return maxBytes, nil
}

func (c *callbacks) Write(_ context.Context, _ string, _ int32, b batch.Batch) error {
	c.lockAll()
	return c.node.sink.write(b)
}

func (n *node) configure(f func(*config.Share)) {
	s := *n.settings.Load()
	f(&s)
	n.settings.Store(&s)
}

// failOver ends the leadership, as if another broker had led for an epoch, and with it everything that is not saved.
func (n *node) failOver() { n.newEpoch(2) }

func (n *node) newEpoch(by batch.Epoch) {
	for _, p := range n.logs {
		r := partition.Standalone(p.Epoch() + by)
		r.PartitionEpoch = p.Role().PartitionEpoch + 1
		p.SetRole(r)
	}
	synctest.Wait()
}

func (n *node) write(index int, b batch.Batch) {
	n.t.Helper()
	if err := n.logs[index].Write(n.t.Context(), b); err != nil {
		n.t.Fatal(err)
	}
}

// produce appends batches whose values are "v" and the offset.
func (n *node) produce(index, batches, each int) {
	n.t.Helper()
	for range batches {
		var b batch.Builder
		for i := range each {
			b.Add(time.Now(), []byte("k"), fmt.Append(nil, "v", int(n.logs[index].HighWatermark())+i))
		}
		n.write(index, b.Batch())
	}
}

// stored returns the start offset of partition 0 at the coordinator.
func (n *node) stored() (start int64) {
	synctest.Wait()
	n.store.with(func() { start = n.store.state.Offsets()[0].Start })
	return start
}

func (n *node) equal(what string, got, want any) {
	n.t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		n.t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// member is a consumer with a session.
type member struct {
	Request
	n          *node
	logs       []*partition.Partition
	disconnect context.CancelFunc
}

// join opens a session for the first partitions of the topic.
func (n *node) join(name string, partitions int32) *member {
	return n.joinAt(n.Manager, n.logs, name, partitions)
}

func (n *node) joinAt(m *Manager, logs []*partition.Partition, name string, partitions int32) *member {
	n.t.Helper()
	conn, disconnect := context.WithCancel(n.t.Context())
	r, err := m.Open(conn, SessionID{"User:u", "g", name}, false)
	for i := int32(0); i < partitions && err == nil; i++ {
		err = r.Update([]TopicPartition{{topicID, i}}, nil)
	}
	if err != nil {
		n.t.Fatal(err)
	}
	return &member{r, n, logs, func() { disconnect(); synctest.Wait() }}
}

func (c *member) options(records int, wait time.Duration) FetchOptions {
	return FetchOptions{MaxRecords: records, Exact: true, MaxBytes: 1 << 20, Deadline: time.Now().Add(wait),
		Resolve: func(at TopicPartition) (Source, error) {
			p := c.logs[at.Partition]
			if !p.Role().Leads() {
				return Source{}, partition.ErrNotLeader
			}
			return Source{"jobs", &admit.Any, p}, nil
		}}
}

// fetchWith returns the ranges as first-last#count, with the partition unless it is 0. It checks S7.
func (c *member) fetchWith(o FetchOptions) string {
	var got []string
	for _, out := range c.Fetch(c.n.t.Context(), o) {
		var sent []window.Range
		for _, s := range out.Spans {
			_ = s.Headers(func(h batch.Batch, _ int) bool {
				if n := len(sent); n > 0 && h.BaseOffset() < sent[n-1].Next {
					c.n.t.Errorf("the batch at %d follows %v", h.BaseOffset(), sent)
				} else if n > 0 && h.BaseOffset() == sent[n-1].Next {
					sent[n-1].Next = h.NextOffset()
				} else {
					sent = append(sent, window.Range{First: h.BaseOffset(), Next: h.NextOffset()})
				}
				return true
			})
			s.Release()
		}
		for _, d := range out.Acquired {
			if !slices.ContainsFunc(sent, func(r window.Range) bool { return r.First <= d.First && d.Next <= r.Next }) {
				c.n.t.Errorf("%v is not within the batches %v", d, sent)
			}
			got = append(got, strings.TrimPrefix(fmt.Sprintf("p%d:%d-%d#%d", out.Partition, d.First, d.Next-1, d.Count), "p0:"))
		}
		if out.Err != nil {
			got = append(got, out.Err.Error())
		}
	}
	return strings.Join(got, " ")
}

// fetch expects the result of a fetch that waits for up to a millisecond.
func (c *member) fetch(records int, want string) {
	c.n.t.Helper()
	c.n.equal(c.id.Member+" fetches", c.fetchWith(c.options(records, time.Millisecond)), want)
}

// poll is a long poll in progress.
type poll struct {
	c    *member
	done chan string
}

func (c *member) poll(records int) poll {
	p := poll{c, make(chan string, 1)}
	go func() { p.done <- c.fetchWith(c.options(records, time.Hour)) }()
	synctest.Wait()
	return p
}

const waits = "still waits"

// is expects the poll's state, without letting time pass.
func (p poll) is(want string) {
	p.c.n.t.Helper()
	synctest.Wait()
	got := waits
	if len(p.done) > 0 {
		got = <-p.done
	}
	p.c.n.equal("the long poll of "+p.c.id.Member, got, want)
}

func (c *member) send(first, last batch.Offset, types ...window.AckType) (*Commit, error) {
	return c.Acknowledge(TopicPartition{Topic: topicID}, []window.Ack{{First: first, Last: last, Types: types}}, true)
}

func (c *member) tryAck(first, last batch.Offset, types ...window.AckType) error {
	commit, err := c.send(first, last, types...)
	if err != nil {
		return err
	}
	return commit.Wait(c.n.t.Context(), time.Now().Add(SaveTimeout))
}

func (c *member) ack(first, last batch.Offset, types ...window.AckType) {
	c.n.t.Helper()
	if err := c.tryAck(first, last, types...); err != nil {
		c.n.t.Fatal(err)
	}
}

func (n *node) fails(what string, err, want error) {
	n.t.Helper()
	if !errors.Is(err, want) {
		n.t.Fatalf("%s: got %v, want %v", what, err, want)
	}
}
