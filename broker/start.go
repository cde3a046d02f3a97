package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"time"

	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/coordination"
	"github.com/streambus/streambus/broker/internal/recovery/metalog"
	"github.com/streambus/streambus/broker/internal/recovery/repair"
	"github.com/streambus/streambus/broker/internal/recovery/restore"
	"github.com/streambus/streambus/broker/internal/registry/rest"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/descriptors"
	"github.com/streambus/streambus/broker/internal/server/failpoint"
	"github.com/streambus/streambus/broker/internal/server/health"
	"github.com/streambus/streambus/broker/internal/server/metrics"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/release"
	"github.com/streambus/streambus/internal/steady"
)

// start runs the steps of a start in order. Close undoes those that have run.
func (b *Broker) start(ctx context.Context) error {
	for _, step := range []func(context.Context) error{
		b.divideResources,
		b.openProbes, // before anything that takes long
		b.openEngine,
		b.openPartitions, // a member joins its cluster first, and stays fenced
		b.openServices,
		b.openCoordinators,
		b.bindListeners,
		b.serveClients,
		b.awaitUnfenced,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	b.createBootstrapTopics(ctx, b.handlers)
	b.openWeb(b.handlers, rest.New(b.schemasFor))
	b.health.Enter(metrics.Ready)
	b.logReady()
	return nil
}

// divideResources divides the limits on memory and file descriptors.
func (b *Broker) divideResources(context.Context) error {
	o := b.o
	b.memory = divideMemory(o.Config, o.OwnsProcess, o.Logger)
	b.capacity = capacityOf(o, b.memory.Limit)
	b.state = &memory.State{Limit: memory.StateBytes(b.capacity.MemoryBytes), Logger: o.Logger}
	if o.OwnsProcess {
		w := memory.NewLimitWatcher(b.memory.Limit, o.Logger)
		b.tasks.Every(memoryLimitInterval, func() { w.Observe(memoryLimit()) })
	}
	return nil
}

// openProbes serves health and metrics, accepts failpoints, and watches the certificates. A broker may wait for peers that
// reject its certificate, and new files may be what ends that wait.
func (b *Broker) openProbes(context.Context) (err error) {
	o := b.o
	for _, x := range b.listeners.certificates {
		b.health.Add(x)
	}
	version, goVersion := release.Running().Version, runtime.Version()
	b.metrics = metrics.New(version, goVersion, b.health.State)
	if b.http, err = b.openHTTP(); err != nil {
		return err
	}
	if o.Failpoints != nil {
		if b.failpoints, err = failpoint.Serve(o.Failpoints, o.Logger); err != nil {
			return err
		}
		b.now = b.failpoints.Now
	}
	for _, x := range b.listeners.certificates {
		x.Announce(o.Logger, b.now())
	}
	if len(b.listeners.certificates) > 0 {
		b.tasks.Every(certificatesInterval, func() { b.listeners.reloadCertificates(o.Logger, b.now, false) })
	}
	return nil
}

// openEngine recovers the data directory.
func (b *Broker) openEngine(ctx context.Context) (err error) {
	c := b.o.Config
	reserve := c.Long("log.reserve.bytes")
	if reserve == 0 {
		reserve = -1 // the engine's value for no reserve
	}
	if err := restore.CheckComplete(cmp.Or[disk.FS](b.o.FS, disk.OS{}), c.DataDir()); err != nil {
		return err
	}
	b.health.Enter(metrics.Recovering)
	b.engine, err = engine.Open(ctx, engine.Options{
		Replayed: b.health.Replayed,
		Dir:      c.DataDir(), FS: b.o.FS, IO: c.Value("disk.io").Raw, Logger: b.o.Logger, ReserveBytes: reserve,
		CommitFileBytes: c.Long("commit.log.file.bytes") &^ 4095, CommitFiles: commitFiles(c),
		CommitInitialBytes: c.Long("commit.log.initial.file.bytes") &^ 4095,
		BurstTime:          burstTime(c), BurstBytes: b.memory.Limit / burstMemoryDivisor,
		TidyInterval: retentionInterval(c), Failpoints: b.failpoints.Disk(), Now: b.now,
		CacheBytes: b.memory.Cache, LargeCacheBytes: cmp.Or(b.memory.LargeCache, -1), ColdReadBytes: b.memory.ColdReads,
		WriteOnceBytes:     cmp.Or(c.Long("write.once.min.bytes"), 1),
		WatermarkInterval:  max(millis(c, "replica.high.watermark.checkpoint.interval.ms"), 100*time.Millisecond),
		ProducerExpiration: millis(c, "producer.id.expiration.ms"), MaxClockJump: steady.MaxSkew,
		MaxProducers: int(min(b.state.Limit/api.ProducerBytes, math.MaxInt32)),
	})
	if err != nil {
		return err
	}
	b.health.SetEngine(b.engine)
	if b.failpoints != nil {
		b.failpoints.CountRefusals(func() int64 { return b.engine.Stats().FullRefusals })
	}
	b.descriptors = descriptors.New(b.capacity, b.engine, func() (string, int) { return b.topics.MostSegments() }, b.o.Logger)
	return nil
}

// burstMemoryDivisor gives the part of the memory limit that bounds a burst. The engine leaves about half of that as dirty
// pages, and Linux by default starts its own write-back when a tenth of the memory is dirty.
const burstMemoryDivisor = 5

// burstTime returns engine.Options.BurstTime, whose values for the default and for never are the reverse of the setting's.
func burstTime(c *config.Config) time.Duration {
	if c.Long("commit.log.burst.ms") < 0 {
		return 0
	}
	return cmp.Or(millis(c, "commit.log.burst.ms"), -1)
}

// commitFiles returns engine.Options.CommitFiles. Only an explicit setting keeps the commit log from growing for a burst.
func commitFiles(c *config.Config) int {
	if c.Value("commit.log.files").Source == config.Default {
		return 0
	}
	return c.Int("commit.log.files")
}

// openPartitions opens the metadata and the topics, and admits further ones within the capacity.
func (b *Broker) openPartitions(ctx context.Context) error {
	store, err := b.openTopics(ctx)
	if err != nil {
		return err
	}
	b.limitState(store)
	store.SetSpaceCheck(b.engine.CheckSettingsSpace)
	b.descriptors.LimitSegments(b.engine) // only now if standalone, where a log that does not open fails the startup
	b.health.Add(health.Partitions{Catalog: b.topics.Catalog})
	if m := b.membership; m != nil {
		m.health = &health.Member{Cluster: m.cluster, Topics: b.topics, Followers: m.followers, Engine: b.engine}
		b.health.Add(m.health)
	}
	return nil
}

// openTopics opens the metadata and the local partitions, standalone or as a member of a cluster.
func (b *Broker) openTopics(ctx context.Context) (store *meta.Store, err error) {
	c, live := b.o.Config, config.NewLive(b.o.Config)
	live.Watch(func(v *config.View) {
		b.logLevel.Set(v.Value("log.level"), b.o.Logger)
		b.engine.SetCleaner(cleanerOptions(v, b.memory))
		b.engine.SetDiskLimits(diskLimits(v))
	})
	if l, clustered := c.InterBrokerListener(); clustered {
		if store, err = b.openMember(ctx, l, live); err != nil {
			return nil, err
		}
		if err := checkBucket(c, store.Image()); err != nil {
			return nil, err
		}
		b.descriptors.LimitSegments(b.engine) // replicas beyond the limits stay offline
		b.topics, err = topics.OpenClustered(ctx, b.engine, store, live, b.o.Logger, b.membership.member())
		b.membership.topics, b.control = b.topics, b.membership
		return store, err
	}
	b.metadataLog, err = partition.Open(b.engine, metalog.Name, 0, meta.LogOptions())
	if errors.Is(err, engine.ErrCorrupt) {
		return nil, metalog.LostError(c.DataDir(), err)
	} else if err != nil {
		return nil, err
	}
	if store, err = meta.Open(ctx, b.metadataLog); errors.Is(err, meta.ErrClustered) {
		return nil, errStandalone(c, err)
	} else if err != nil {
		return nil, err
	}
	if err := checkBucket(c, store.Image()); err != nil {
		return nil, err
	}
	b.control = standalone{store, b.ownOverflow}
	b.recordLosses(context.WithoutCancel(ctx), store)
	b.topics, err = topics.Open(ctx, b.engine, store, live, b.o.Logger)
	if err == nil && b.unrecordedLoss == nil {
		b.engine.ForgetUnflushed() // The logs are suspect until they are open.
	}
	return store, err
}

// restored reports whether the data directory is marked as repaired or restored.
func (b *Broker) restored() bool {
	return coordination.IsRestored(cmp.Or[disk.FS](b.o.FS, disk.OS{}), b.o.Config.DataDir())
}

// recordLosses records which topics of a standalone broker may have lost records since its last run. A failure does not end
// the start, because only a running broker can free a full disk. The evidence then stays for the next start.
func (b *Broker) recordLosses(ctx context.Context, store *meta.Store) {
	restored, unflushed := b.restored(), topics.UnflushedAtCrash(b.engine)
	affected := func(t *meta.Topic) bool { return restored || unflushed[t.Name] }
	err := store.Decide(ctx, func(i *meta.Image) ([]meta.Change, error) { return i.RecordLossyStart(affected), nil })
	if err != nil {
		b.unrecordedLoss = affected
		b.o.Logger.Warn("cannot record that logs may have lost records; the next start tries again", "err", err)
	}
}

func retentionInterval(c *config.Config) time.Duration {
	return max(millis(c, "log.retention.check.interval.ms"), 10*time.Millisecond)
}

// openServices starts what needs only the topics: tiered storage, repairs, quotas, ACLs and the schema registry.
func (b *Broker) openServices(ctx context.Context) error {
	c, store := b.o.Config, b.topics.Store()
	if err := b.openTiering(); err != nil {
		return err
	}
	b.startRepair()
	b.startVerifier()
	b.tasks.Every(retentionInterval(c), b.topics.ExpireCopies)
	b.openBackups()
	b.quotas = quota.New(quota.Windows{
		Num: c.Int("quota.window.num"), Size: config.Duration(c.Long("quota.window.size.seconds"), time.Second),
		ControllerNum:  c.Int("controller.quota.window.num"),
		ControllerSize: config.Duration(c.Long("controller.quota.window.size.seconds"), time.Second),
	})
	store.Watch(func(i *meta.Image) { b.quotas.Set(i.Quotas) })
	b.authorizer.Store(openAuthorizer(c, store, b.o.Logger))
	return b.openSchemas(ctx)
}

// openCoordinators starts the coordinators of groups and transactions.
func (b *Broker) openCoordinators(ctx context.Context) error {
	c := b.o.Config
	b.coordinators.Options = coordination.Options{Config: c, Logger: b.o.Logger, Topics: b.topics, Clock: b.engine.Clock(),
		Tier: b.tiering.reader(), Budget: b.state, FS: cmp.Or[disk.FS](b.o.FS, disk.OS{}), UnrecordedLoss: b.unrecordedLoss}
	if m := b.membership; m != nil {
		b.coordinators.Peers, b.coordinators.ClockLead = &m.calls, m.cluster.Lifecycle.ClockLead
	}
	return b.coordinators.Open(ctx)
}

// bindListeners binds the sockets that joining a cluster has not bound.
func (b *Broker) bindListeners(ctx context.Context) error {
	if b.membership == nil {
		if err := b.listeners.bind(b.o.Logger); err != nil {
			return err
		}
	}
	if b.o.FS == nil { // otherwise the directory is not on the real file system
		b.listeners.bindSocket(ctx, b.o.Config.DataDir(), b.o.Logger)
	}
	return nil
}

// awaitUnfenced publishes a member's components, and waits until the controller lets it serve.
func (b *Broker) awaitUnfenced(ctx context.Context) error {
	m := b.membership
	if m == nil {
		return nil
	}
	// The next attempt follows a failure, and the engine reports a full or failed disk.
	_ = b.memberFile.Update(ctx)
	b.tasks.EveryWithContext(metalog.MemberFileInterval, func(ctx context.Context) { _ = b.memberFile.Update(ctx) })
	m.local.Store(&components{topics: b.topics, handlers: b.handlers, schemas: b.schemas, tier: b.tiering.manager,
		shares: &b.coordinators.ShareServer, repairer: b.repairer, repairs: repair.NewServer(b.topics), verifier: b.verifier})
	if err := m.cluster.Lifecycle.Ready(ctx); err != nil {
		return err
	}
	// The registration has meta.LossyStart now.
	b.coordinators.UnmarkRestored()
	b.engine.ForgetUnflushed()
	b.health.AwaitISR(m.health)
	return nil
}

func (b *Broker) logReady() {
	c := b.o.Config
	bound, advertised := b.listeners.addresses(b.listeners.endpoints())
	s := b.engine.Summary()
	recovery := "clean"
	if !s.Clean {
		recovery = fmt.Sprintf("after a crash: %d group commits replayed", s.Frames)
	}
	b.o.Logger.Info("broker is ready", "listen", bound, "advertised", advertised, "data_dir", c.DataDir(),
		"durability", b.durability(), "io", b.engine.IO(), "recovery", recovery, "logs", s.Logs, "opened_in",
		s.Duration.Round(time.Millisecond))
}
