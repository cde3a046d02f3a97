package topics

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/testsupport/overdue"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/codec"
	"github.com/streambus/streambus/engine/disk"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// live returns the test broker's settings.
func live(t testing.TB) *config.Live {
	t.Helper()
	c, err := config.Load(config.Sources{Set: []string{"num.partitions=2", "log.segment.bytes=1048576", "message.max.bytes=65536"}})
	if err != nil {
		t.Fatal(err)
	}
	return config.NewLive(c)
}

// fixture is a Manager with its engine and log output.
type fixture struct {
	*Manager
	t      testing.TB
	engine *engine.Engine
	logs   *bytes.Buffer
}

func open(t *testing.T, fs disk.FS) *fixture {
	t.Helper()
	overdue.Watch(t)
	r := &fixture{t: t, logs: new(bytes.Buffer)}
	var err error
	if r.Manager, r.engine, err = load(fs, r.logs); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.close)
	return r
}

// load opens a Manager and its engine. On error it closes both.
func load(fs disk.FS, logs io.Writer) (*Manager, *engine.Engine, error) {
	ctx := context.Background()
	e, err := engine.Open(ctx, engine.Options{Dir: "/d", FS: fs, CommitFileBytes: 1 << 20, CommitFiles: 2, ReserveBytes: -1})
	if err != nil {
		return nil, nil, err
	}
	k, err := loadOn(ctx, e, logs)
	if err != nil {
		return nil, nil, errors.Join(err, e.Close())
	}
	return k, e, nil
}

func loadOn(ctx context.Context, e *engine.Engine, logs io.Writer) (*Manager, error) {
	journal, err := partition.Open(e, MetadataTopic+"-0", 0, meta.LogOptions())
	if err != nil {
		return nil, err
	}
	store, err := meta.Open(ctx, journal)
	if err != nil {
		return nil, err
	}
	cfg, err := config.Load(config.Sources{Set: []string{"num.partitions=2", "log.segment.bytes=1048576", "message.max.bytes=65536"}})
	if err != nil {
		return nil, err
	}
	return Open(ctx, e, store, config.NewLive(cfg), slog.New(slog.NewTextHandler(logs, nil)))
}

// tryOpen is load for callers that expect failures.
func tryOpen(fs disk.FS) (k *Manager, done func()) {
	k, e, err := load(fs, io.Discard)
	if err != nil {
		return nil, func() {}
	}
	return k, func() {
		k.Close()
		_ = e.Close()
	}
}

func (r *fixture) close() {
	r.Close()
	if err := r.engine.Close(); err != nil {
		r.t.Error(err)
	}
}

func (r *fixture) create(name string, partitions int) *Topic {
	r.t.Helper()
	topic, err := r.Create(r.t.Context(), Spec{Name: name, Partitions: partitions})
	if err != nil {
		r.t.Fatal(err)
	}
	return topic
}

// logNames returns the engine's logs, except the metadata log.
func (r *fixture) logNames() []string {
	return slices.DeleteFunc(r.engine.Names(), func(n string) bool { return n == "__cluster_metadata-0" })
}

func (r *fixture) wantLogs(want ...string) {
	r.t.Helper()
	if got := r.logNames(); !slices.Equal(got, want) {
		r.t.Errorf("logs %q, want %q", got, want)
	}
}

func write(t *testing.T, topic *Topic) {
	t.Helper()
	p, err := topic.Partition(0)
	if err != nil {
		t.Fatal(err)
	}
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, []byte("v"))
	if err := p.Write(t.Context(), b.Batch()); err != nil {
		t.Fatal(err)
	}
}

func TestTopicLifecycle(t *testing.T) {
	fs := disk.NewMem()
	r := open(t, fs)
	a := r.create("a", 0)
	r.create("b", 1)
	r.wantLogs("a-0", "a-1", "b-0")
	write(t, a)
	if _, err := r.Create(t.Context(), Spec{Name: "a"}); !errors.Is(err, ErrExists) {
		t.Error(err)
	}
	for i, want := range map[int32]error{-1: ErrPartition, 0: nil, 1: nil, 2: ErrPartition} {
		if _, err := a.Partition(i); !errors.Is(err, want) || want == nil && err != nil {
			t.Errorf("partition %d: %v, want %v", i, err, want)
		}
	}
	p, _ := a.Partition(0)
	if err := r.Delete(t.Context(), a.ID); err != nil {
		t.Fatal(err)
	}
	if r.Topic("a") != nil || r.ByID(a.ID) != nil || !errors.Is(p.Err(), partition.ErrClosed) {
		t.Error("the topic is still there")
	}
	r.wantLogs("b-0")
	if err := r.Delete(t.Context(), a.ID); !errors.Is(err, ErrNoTopic) {
		t.Error(err)
	}
	again := r.create("a", 1)
	if p, _ := again.Partition(0); p.HighWatermark() != 0 || again.ID == a.ID {
		t.Error("T3: the new topic has the old one's data")
	}
	write(t, again)
	r.close()
	r = open(t, fs)
	if p, err := r.Topic("a").Partition(0); err != nil || p.HighWatermark() != 1 || p.Epoch() != 1 || len(r.All()) != 2 {
		t.Errorf("after a restart: %v, %d topics", err, len(r.All()))
	}
}

// TestRestartCompletesInterruptedChanges stops changes after their metadata record is durable, as a crash would.
func TestRestartCompletesInterruptedChanges(t *testing.T) {
	fs := disk.NewMem()
	r := open(t, fs)
	gone := r.create("gone", 2)
	ctx := context.Background()
	if _, err := r.store.Topics().Create(ctx, "begun", 2, nil); err != nil { // without its logs
		t.Fatal(err)
	}
	if err := r.store.Topics().Delete(ctx, gone.ID); err != nil { // its logs remain
		t.Fatal(err)
	}
	if err := r.engine.Drop("gone-0"); err != nil { // except one
		t.Fatal(err)
	}
	r.close()
	r = open(t, fs)
	r.wantLogs("begun-0", "begun-1")
	if r.Topic("begun") == nil || r.Topic("gone") != nil || len(r.store.Image().Deleted) != 0 {
		t.Error("an interrupted change was not completed")
	}
	r.close()
	r = open(t, fs)
	r.wantLogs("begun-0", "begun-1")
}

func TestOrphanLogsAreKept(t *testing.T) {
	fs := disk.NewMem()
	r := open(t, fs)
	if _, err := r.engine.OpenLog("stranger-0", engine.LogOptions{}); err != nil {
		t.Fatal(err)
	}
	r.close()
	r = open(t, fs)
	r.wantLogs("stranger-0")
	if !strings.Contains(r.logs.String(), "stranger-0") {
		t.Errorf("T2: the orphan log is not reported:\n%s", r.logs)
	}
	if _, err := r.Create(t.Context(), Spec{Name: "stranger", Partitions: 1}); !errors.Is(err, ErrDirConflict) ||
		!strings.Contains(err.Error(), "stranger-0") {
		t.Errorf("T3: %v", err)
	}
}

func TestFailedCreationIsRolledBack(t *testing.T) {
	var full atomic.Bool // asked by the engine's own goroutines too
	mem := disk.NewMem()
	fs := disk.Inject(mem, func(op disk.Op, name string) error {
		if full.Load() && strings.HasSuffix(name, ".log") && op == "create" {
			return syscall.ENOSPC
		}
		return nil
	})
	r := open(t, fs)
	full.Store(true)
	_, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 3})
	full.Store(false)
	if !errors.Is(err, engine.ErrFull) {
		t.Fatalf("%v, want ErrFull", err)
	}
	if r.Topic("a") != nil || r.store.Image().Topics.Len() != 0 || len(r.store.Image().Deleted) != 0 {
		t.Error("the creation was not rolled back")
	}
	r.wantLogs()
	r.create("a", 1)
}

func TestNamesAndSettings(t *testing.T) {
	r := open(t, disk.NewMem())
	r.create("with.dot", 1)
	r.create("plain", 1)
	cases := map[string]struct {
		spec Spec
		want error
	}{
		"fine":                   {Spec{Name: "A-z.0_9"}, nil},
		"longest":                {Spec{Name: strings.Repeat("x", 249)}, nil},
		"empty":                  {Spec{}, ErrName},
		"dot":                    {Spec{Name: "."}, ErrName},
		"dots":                   {Spec{Name: ".."}, ErrName},
		"slash":                  {Spec{Name: "a/b"}, ErrName},
		"umlaut":                 {Spec{Name: "ä"}, ErrName},
		"zero byte":              {Spec{Name: "a\x00"}, ErrName},
		"too long":               {Spec{Name: strings.Repeat("x", 250)}, ErrName},
		"metadata":               {Spec{Name: MetadataTopic}, ErrName},
		"offsets":                {Spec{Name: OffsetsTopic}, ErrName},
		"offsets, by the broker": {Spec{Name: OffsetsTopic, Internal: true}, nil},
		"metrics":                {Spec{Name: "with_dot"}, ErrName},
		"exists":                 {Spec{Name: "plain"}, ErrExists},
		"negative":               {Spec{Name: "x", Partitions: -1}, ErrPartitions},
		"too many":               {Spec{Name: "x", Partitions: meta.MaxPartitions + 1}, ErrPartitions},
		"good settings": {Spec{Name: "x", Settings: map[string]string{"cleanup.policy": "compact,delete",
			"retention.ms": "-1", "segment.bytes": "65536", "min.cleanable.dirty.ratio": "0.1", "preallocate": "true"}}, nil},
		"policy":              {Spec{Name: "x", Settings: map[string]string{"cleanup.policy": "shred"}}, ErrSetting},
		"number":              {Spec{Name: "x", Settings: map[string]string{"retention.ms": "-2"}}, ErrSetting},
		"ratio":               {Spec{Name: "x", Settings: map[string]string{"min.cleanable.dirty.ratio": "2"}}, ErrSetting},
		"switch":              {Spec{Name: "x", Settings: map[string]string{"preallocate": "yes"}}, ErrSetting},
		"unsupported setting": {Spec{Name: "x", Settings: map[string]string{"remote.storage.enable": "true"}}, ErrSetting},
		"unknown setting":     {Spec{Name: "x", Settings: map[string]string{"a.b": "1"}}, ErrSetting},
	}
	for name, c := range cases {
		if err := r.Check(&c.spec); !errors.Is(err, c.want) || c.want == nil && err != nil {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
	e := r.Configs.Effective(Spec{Settings: map[string]string{"segment.bytes": "65536"}}, 1)
	i := slices.IndexFunc(e, func(s config.Entry) bool { return s.Name == "segment.bytes" })
	j := slices.IndexFunc(e, func(s config.Entry) bool { return s.Name == "max.message.bytes" })
	if *e[i].Value != "65536" || e[i].Origin != config.FromTopic || *e[j].Value != "65536" || e[j].Origin != config.FromStatic {
		t.Errorf("%+v, %+v", e[i], e[j])
	}
}

func TestSettingsReachTheLog(t *testing.T) {
	r := open(t, disk.NewMem())
	topic, err := r.Create(t.Context(), Spec{Name: "a", Partitions: 1, Settings: map[string]string{"max.message.bytes": "100"}})
	if err != nil {
		t.Fatal(err)
	}
	p, _ := topic.Partition(0)
	var b batch.Builder
	b.Add(time.UnixMilli(1), nil, make([]byte, 100))
	if err := p.Write(t.Context(), b.Batch()); !errors.Is(err, engine.ErrTooLarge) {
		t.Errorf("%v, want ErrTooLarge", err)
	}
}

func TestSettingsReachTheEngine(t *testing.T) {
	week := 7 * 24 * time.Hour
	for name, c := range map[string]struct {
		given    map[string]string
		internal bool
		want     engine.LogOptions // apart from the default sizes
	}{
		"nothing set": {nil, false, engine.LogOptions{RetentionTime: week}},
		"flush interval": {map[string]string{"flush.messages": "1000", "flush.ms": "50"}, false,
			engine.LogOptions{Durability: engine.Interval, FlushInterval: 50 * time.Millisecond, FlushRecords: 1000, RetentionTime: week}},
		"flush by count": {map[string]string{"flush.messages": "10"}, false,
			engine.LogOptions{Durability: engine.PageCache, FlushRecords: 10, RetentionTime: week}},
		"Kafka's defaults": {map[string]string{"flush.messages": "9223372036854775807", "flush.ms": "9223372036854775807"}, false,
			engine.LogOptions{RetentionTime: week}},
		"Kafka's default count with an interval": {map[string]string{"flush.messages": "9223372036854775807", "flush.ms": "50"}, false,
			engine.LogOptions{Durability: engine.Interval, FlushInterval: 50 * time.Millisecond, RetentionTime: week}},
		"largest count that relaxes": {map[string]string{"flush.messages": "9223372036854775806"}, false,
			engine.LogOptions{Durability: engine.PageCache, FlushRecords: 9223372036854775806, RetentionTime: week}},
		"flush every record":  {map[string]string{"flush.messages": "1", "flush.ms": "50"}, false, engine.LogOptions{RetentionTime: week}},
		"zero flush interval": {map[string]string{"flush.messages": "1000", "flush.ms": "0"}, false, engine.LogOptions{RetentionTime: week}},
		"unlimited retention": {map[string]string{"retention.ms": "-1"}, false, engine.LogOptions{}},
		"zero retention": {map[string]string{"retention.ms": "0", "retention.bytes": "77"}, false,
			engine.LogOptions{RetentionTime: time.Millisecond, RetentionBytes: 77}},
		"compacted": {map[string]string{"cleanup.policy": "compact", "retention.bytes": "77"}, false,
			engine.LogOptions{Compact: true, MinDirtyRatio: 0.5, DeleteRetention: 24 * time.Hour}},
		"both": {map[string]string{"cleanup.policy": "compact,delete", "retention.bytes": "77"}, false,
			engine.LogOptions{Compact: true, MinDirtyRatio: 0.5, DeleteRetention: 24 * time.Hour, RetentionTime: week, RetentionBytes: 77}},
		"compaction settings": {map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "0",
			"min.compaction.lag.ms": "1000", "max.compaction.lag.ms": "2000", "delete.retention.ms": "5"}, false,
			engine.LogOptions{Compact: true, MinDirtyRatio: 1e-9, MinCompactionLag: time.Second,
				MaxCompactionLag: 2 * time.Second, SegmentAge: 2 * time.Second, DeleteRetention: 5 * time.Millisecond}},
		"compaction lag above segment age": {map[string]string{"cleanup.policy": "compact",
			"max.compaction.lag.ms": "7200000", "segment.ms": "3600000"}, false,
			engine.LogOptions{Compact: true, MinDirtyRatio: 0.5, MaxCompactionLag: 2 * time.Hour, SegmentAge: time.Hour,
				DeleteRetention: 24 * time.Hour}},
		"not compacted": {map[string]string{"max.compaction.lag.ms": "1000", "segment.ms": "3600000"},
			false, engine.LogOptions{RetentionTime: week, SegmentAge: time.Hour}},
		"rolled every hour": {map[string]string{"segment.ms": "3600000"}, false,
			engine.LogOptions{RetentionTime: week, SegmentAge: time.Hour}},
		"small index": {map[string]string{"segment.index.bytes": "80"}, false,
			engine.LogOptions{RetentionTime: week, SegmentBytes: 40960}},
		"preallocated": {map[string]string{"preallocate": "true", "segment.jitter.ms": "5"}, false,
			engine.LogOptions{RetentionTime: week, Preallocate: true, SegmentJitter: 5 * time.Millisecond}},
		"empty cleanup policy": {map[string]string{"cleanup.policy": ""}, false, engine.LogOptions{}},
		"tiny segments": {map[string]string{"segment.bytes": "14"}, false,
			engine.LogOptions{RetentionTime: week, SegmentBytes: 64 << 10}},
		"a tiny index": {map[string]string{"segment.index.bytes": "4"}, false,
			engine.LogOptions{RetentionTime: week, SegmentBytes: 4 << 10}},
		"each batch indexed": {map[string]string{"index.interval.bytes": "0"}, false,
			engine.LogOptions{RetentionTime: week, IndexIntervalBytes: 64}},
		"negative retention bytes": {map[string]string{"retention.bytes": "-2"}, false, engine.LogOptions{RetentionTime: week}},
		"zero max message bytes": {map[string]string{"max.message.bytes": "0"}, false,
			engine.LogOptions{RetentionTime: week, MaxBatchBytes: 1}},
		"compression levels": {map[string]string{"compression.gzip.level": "9", "compression.lz4.level": "17",
			"compression.zstd.level": "19"}, false,
			engine.LogOptions{RetentionTime: week, Levels: codec.Levels{Gzip: 9, LZ4: 17, Zstd: 19}}},
		"internal topic": {map[string]string{"flush.messages": "1000"}, true, engine.LogOptions{Reserve: true}},
	} {
		t.Run(name, func(t *testing.T) {
			got := logOptions(live(t).View(), c.given, c.internal)
			want := c.want
			if want.SegmentBytes == 0 {
				want.SegmentBytes = 1 << 20
			}
			want.IndexIntervalBytes = cmp.Or(want.IndexIntervalBytes, 4096)
			want.MaxBatchBytes = cmp.Or(want.MaxBatchBytes, 1<<16)
			want.Levels = cmp.Or(want.Levels, codec.Levels{Gzip: -1, LZ4: 9, Zstd: 3})
			if c.internal {
				want.MaxBatchBytes = minInternalBatch
			}
			if want.SegmentAge == 0 {
				want.SegmentAge = week
			}
			if got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
		})
	}
}
