package api

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination/coordinators"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/remote"
	"github.com/streambus/streambus/broker/internal/coordination/txn"
	txnremote "github.com/streambus/streambus/broker/internal/coordination/txn/remote"
	"github.com/streambus/streambus/broker/internal/replicas/dispatch"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a server with an in-memory disk and no socket.
type fixture struct {
	*Server
	session listen.Session
	engine  *engine.Engine
}

func newFixture(t testing.TB) *fixture {
	t.Helper()
	return newFixtureOn(t, disk.NewMem())
}

func newFixtureOn(t testing.TB, fs disk.FS) *fixture {
	t.Helper()
	return newFixtureSized(t, fs, 1<<20)
}

// newFixtureSized is for tests that make hundreds of fixtures, whose cost is mostly that of zeroing commit log files.
func newFixtureSized(t testing.TB, fs disk.FS, commitFileBytes int64) *fixture {
	t.Helper()
	overdue.Watch(t)
	e, err := engine.Open(context.Background(), engine.Options{Dir: "/d", FS: fs, CommitFileBytes: commitFileBytes,
		CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		t.Fatal(err)
	}
	awaitSecondCommitFile(e, commitFileBytes)
	f := &fixture{engine: e}
	var logs strings.Builder // outside the fixture, because timers hold the logger after the test
	log := slog.New(slog.NewTextHandler(&logs, &slog.HandlerOptions{Level: slog.LevelError}))
	metadataLog, err := partition.Open(e, topics.MetadataTopic+"-0", 0, engine.LogOptions{})
	if err != nil {
		t.Fatal(err)
	}
	store, err := meta.Open(context.Background(), metadataLog)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(config.Sources{Set: []string{"num.partitions=1", "log.segment.bytes=1048576", "message.max.bytes=65536",
		"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"}})
	if err != nil {
		t.Fatal(err)
	}
	manager, err := topics.Open(context.Background(), e, store, config.NewLive(cfg), log)
	if err != nil {
		t.Fatal(err)
	}
	offsetsOf := func(ctx context.Context, _ string) (txn.TopicPartition, error) {
		_, err := manager.EnsureInternal(ctx, topics.OffsetsTopic)
		return txn.TopicPartition{Topic: topics.OffsetsTopic}, err
	}
	limits := group.Limits{MinSession: time.Millisecond, CommitTimeout: group.DefaultCommitTimeout, Topics: imagesOf(manager.Catalog)}
	groups := directoryOf(t, manager, topics.OffsetsTopic, func(_ context.Context, l partition.Leadership) (*group.Coordinator, error) {
		offsets, err := group.OpenOffsets(l.Partition, nil)
		if err != nil {
			return nil, err
		}
		return group.Start(limits, offsets), nil
	})
	txns := txnDirectoryOf(t, manager, offsetsOf)
	here := func(string) dispatch.Location { return dispatch.Location{Local: true} }
	draining := make(chan struct{})
	close(draining) // so that no long poll waits
	shareState := remote.New(remote.Options{Local: remote.Server{Groups: groups}, Locate: here})
	shareSettings := manager.Live().View().Share(nil)
	shares := share.New(share.Options{Store: shareState, Settings: func(string) *config.Share { return &shareSettings },
		MaxSessions: 10, Logger: log})
	f.Server = New(Options{
		Shares: shares,
		NodeID: 1, Endpoints: map[string]Endpoint{"PLAINTEXT": {"h", 9}, "OUTSIDE": {"o", 10}}, AutoCreate: false,
		Limits: Limits{FetchBytes: 1 << 20, ForwardBytes: 1 << 20}, Store: store, Topics: manager, Groups: groups,
		Txns: Txns{Local: txns, Any: &txnremote.Coordinators{Local: txns, Locate: here}, Markers: discardMarkers{},
			OffsetsOf: offsetsOf},
		Disk:   Disk{Dir: "/d", Usage: func() (int64, int64) { return -1, -1 }, Err: e.Err},
		Quorum: func() Quorum { return Quorum{} }, Logger: log, Draining: draining,
	})
	f.session = f.Session(listen.Peer{Remote: &net.TCPAddr{}, Listener: "PLAINTEXT"})
	t.Cleanup(func() {
		shares.Close()
		shareState.Close()
		groups.Close()
		txns.Close()
		manager.Close()
		_ = e.Close()
		if logs.Len() > 0 {
			t.Errorf("logged as errors:\n%s", logs.String())
		}
	})
	return f
}

// awaitSecondCommitFile waits for the file that the engine fills in the background. On a disk in memory, a test that
// measures the heap would count it. Once something is appended, the fill is paced.
func awaitSecondCommitFile(e *engine.Engine, size int64) {
	for {
		for _, b := range e.Stats().Background {
			if b.Task == "zero_fill" && b.Bytes >= size {
				return
			}
		}
		time.Sleep(100 * time.Microsecond)
	}
}

// imagesOf adapts the topic catalog for the group coordinator.
func imagesOf(c *topics.Catalog) func() *consumer.Image {
	var mu sync.Mutex
	var seen map[string]consumer.Topic
	var image *consumer.Image
	version := int64(0)
	return func() *consumer.Image {
		mu.Lock()
		defer mu.Unlock()
		now := map[string]consumer.Topic{}
		for _, t := range c.All() {
			now[t.Name] = consumer.Topic{ID: consumer.ID(t.ID), Partitions: int32(t.Partitions)}
		}
		if image == nil || !maps.Equal(seen, now) {
			version++
			seen, image = maps.Clone(now), consumer.NewImage(version, now)
		}
		return image
	}
}

// directoryOf runs the coordinator of an internal topic with one partition, which it creates on first use.
func directoryOf[C coordinators.Coordinator](t testing.TB, k *topics.Manager, topic string,
	open func(context.Context, partition.Leadership) (C, error)) *coordinators.Directory[C] {
	leaders := dispatch.Locator{Store: k.Store(), Standalone: true}
	d := coordinators.New(coordinators.Options[C]{Open: open, Logger: slog.New(slog.DiscardHandler),
		IsCoordinator: leaders.IsCoordinator(topic), LedPartitions: leaders.LedPartitions(topic),
		CreateTopic: func(ctx context.Context) error {
			_, err := k.EnsureInternal(ctx, topic)
			return err
		}})
	t.Cleanup(d.Close)
	if _, err := k.Watch(context.Background(), func(e topics.Event) {
		if p, _ := e.Topic.Local(0); e.Topic.Name == topic && e.Kind == topics.Created {
			d.SetPartitionCount(1)
			d.Update(0, p)
			if err := d.AwaitLoaded(); err != nil {
				t.Error(err)
			}
		}
	}); err != nil {
		t.Fatal(err)
	}
	return d
}

func txnDirectoryOf(t testing.TB, k *topics.Manager,
	offsetsOf func(context.Context, string) (txn.TopicPartition, error)) *coordinators.Directory[*txn.Coordinator] {
	return directoryOf(t, k, topics.TransactionsTopic, func(_ context.Context, l partition.Leadership) (*txn.Coordinator, error) {
		return txn.Open(txn.Options{Limits: txn.Limits{Version: 2}, Log: l.Partition, Sink: discardMarkers{}, IDs: k.Store(),
			OffsetsPartition: offsetsOf})
	})
}

// discardMarkers is a txn.Sink that succeeds at once.
type discardMarkers struct{}

func (discardMarkers) WriteMarker(_ txn.Marker, done func(error)) { done(nil) }

// do serves one request; ok is false when the connection would be closed.
func (f *fixture) do(ctx context.Context, frame []byte) (out []byte, ok bool) {
	fr := listen.NewRequestBuffer(frame)
	defer fr.Release()
	p, err := f.session.Serve(ctx, fr)
	if err != nil || p == nil {
		return nil, err == nil
	}
	var o listen.Out
	if err := p.Finish(ctx, &o); err != nil {
		return nil, false
	}
	defer o.Discard()
	return slices.Clone(o.Bytes()), true
}

func frameOf(version int16, m wire.Message) []byte {
	h := wire.RequestHeader{Key: m.Key(), Version: version, CorrelationID: 7, ClientID: "test", HasClientID: true}
	return wire.AppendRequestFrame(nil, h, m)[wire.SizePrefixBytes:]
}

// An empty request of every key and version gets a response that decodes in the same version.
func TestEveryVersionRoundTrips(t *testing.T) {
	f := newFixture(t)
	for _, r := range Served() {
		for v := r.Min; v <= r.Max; v++ {
			if wire.Supported(r.Key, v) != nil {
				continue
			}
			req, resp := wire.NewRequest(r.Key), wire.NewResponse(r.Key)
			if p, ok := req.(*wire.ProduceRequest); ok {
				p.Acks = 1
			}
			out, ok := f.do(t.Context(), frameOf(v, req))
			if !ok || len(out) == 0 {
				t.Errorf("%v %d: closed", r.Key, v)
				continue
			}
			corr, body, err := wire.DecodeResponseHeader(out[wire.SizePrefixBytes:], r.Key, v)
			if err == nil {
				err = wire.Decode(resp, v, body)
			}
			if err != nil || corr != 7 {
				t.Errorf("%v %d: correlation id %d, %v", r.Key, v, corr, err)
			}
		}
	}
}

func TestCodesKnowEverySentinel(t *testing.T) {
	f := newFixture(t)
	for _, c := range codes {
		if got := f.codeOf(fmt.Errorf("wrapped: %w", c.err)); got != c.code {
			t.Errorf("%v: %v, want %v", c.err, got, c.code)
		}
	}
	for _, ended := range []error{listen.ErrClientGone, listen.ErrShutdown} {
		if f.codeOf(ended) == wire.CodeUnknownServerError {
			t.Errorf("%v is treated as a bug", ended)
		}
	}
	if f.codeOf(nil) != wire.CodeNone {
		t.Error("nil is an error")
	}
	f.Logger = slog.New(slog.DiscardHandler)
	if f.codeOf(io.EOF) != wire.CodeUnknownServerError {
		t.Error("an unmapped error has a specific code")
	}
	if m := message(fmt.Errorf("%s", strings.Repeat("x", 40_000))); len(*m) > maxMessage {
		t.Errorf("a message of %d bytes; the protocol allows at most 32,767", len(*m))
	}
}

// The allocations of a produce request must not depend on its record count.
func TestProduceAllocatesByRequest(t *testing.T) {
	if testenv.Race {
		t.Skip("pools drop at random under the race detector")
	}
	f := newFixture(t)
	ctx := t.Context()
	if _, err := f.Topics.Create(ctx, topics.Spec{Name: "t"}); err != nil {
		t.Fatal(err)
	}
	cost := func(records int) float64 {
		var b batch.Builder
		for range records {
			b.Add(time.UnixMilli(1), nil, make([]byte, 100))
		}
		frame := frameOf(9, &wire.ProduceRequest{Acks: -1, Topics: []wire.ProduceRequestTopic{
			{Name: []byte("t"), Partitions: []wire.ProduceRequestPartition{{Records: b.Batch()}}}}})
		return testing.AllocsPerRun(50, func() {
			if _, ok := f.do(ctx, frame); !ok { // the engine restamps the same bytes; the CRC does not cover those fields
				t.Fatal("closed")
			}
		})
	}
	one, hundred := cost(1), cost(100)
	const disk = 8 // the in-memory disk allocates for unsynced writes
	if hundred > one+disk || one > 16+disk {
		t.Errorf("%.0f allocations for 1 record, %.0f for 100; want the same and at most 16, plus %d for the disk", one, hundred, disk)
	}
}

// Finish must cope with a client that disconnects just as its response becomes ready.
func TestDisconnectWhenResponseIsReady(t *testing.T) {
	f := newFixture(t)
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	later := []wire.Key{wire.KeyOffsetCommit, wire.KeyWriteTxnMarkers, wire.KeyTxnOffsetCommit, wire.KeyDeleteGroups, wire.KeyOffsetDelete}
	for _, r := range Served() {
		for i := 0; slices.Contains(later, r.Key) && i < 50; i++ { // a select picks at random
			fr := listen.NewRequestBuffer(frameOf(r.Max, wire.NewRequest(r.Key)))
			p, err := f.session.Serve(t.Context(), fr)
			if err != nil {
				t.Fatal(r.Key, err)
			}
			for !p.Ready() {
				runtime.Gosched()
			}
			var o listen.Out
			_ = p.Finish(gone, &o) // a ready response may still be built
			fr.Release()
		}
	}
}

// FuzzServe checks that arbitrary bytes cause no panic or hang, and that any response is a frame.
func FuzzServe(f *testing.F) {
	for _, r := range Served() {
		for v := r.Min; v <= r.Max; v++ {
			if wire.Supported(r.Key, v) == nil {
				f.Add(frameOf(v, wire.NewRequest(r.Key)))
			}
		}
	}
	f.Add(frameOf(5, &wire.CreateTopicsRequest{Topics: []wire.CreateTopicsRequestTopic{{Name: "t", NumPartitions: 1,
		ReplicationFactor: 1}}}))
	f.Add(frameOf(9, &wire.ProduceRequest{Acks: 1,
		Topics: []wire.ProduceRequestTopic{{Name: []byte("t"), Partitions: []wire.ProduceRequestPartition{{Records: make([]byte, 61)}}}}}))
	f.Add(frameOf(4, &wire.JoinGroupRequest{GroupID: "g", ProtocolType: "x", SessionTimeoutMs: 100,
		Protocols: []wire.JoinGroupRequestProtocol{{Name: "p"}}}))
	fx := newFixture(f)
	fx.Logger = slog.New(slog.DiscardHandler)
	f.Fuzz(func(t *testing.T, frame []byte) {
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond) // joins may be parked
		defer cancel()
		if len(frame) > 2 && wire.Key(int16(frame[0])<<8|int16(frame[1])) == wire.KeyCreateTopics {
			return // would fill the memory of the fuzzer with topics
		}
		out, ok := fx.do(ctx, frame)
		if ok && len(out) > 0 && len(out) < 8 {
			t.Errorf("a response of %d bytes", len(out))
		}
	})
}
