package backup

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock/clocktest"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// collection is a cluster and its bucket, just before a garbage collection. It is its controller's Metadata and Store.
type collection struct {
	buckettest.Memory
	t           *testing.T
	controller  *Controller
	image       *meta.Image
	now, steady time.Time
	names       map[string]string // of the objects, by their role

	beforeSweep func()            // runs before the partitions are listed
	afterDelete map[string]func() // by name
}

var (
	livePartition    = format.Partition{Topic: "t", ID: meta.UUID{1}}
	unknownPartition = format.Partition{Topic: "u", ID: meta.UUID{2}}
)

// newCollection returns a bucket with an expired backup, a horizon, and one object of each role.
func newCollection(t *testing.T) *collection {
	settings, err := config.Load(config.Sources{})
	if err != nil {
		t.Fatal(err)
	}
	c := &collection{t: t, image: new(meta.Image), names: map[string]string{}, afterDelete: map[string]func(){}}
	c.now, c.steady = time.Unix(1e9, 0), time.Unix(1e9, 0)
	c.controller = &Controller{Store: c, Metadata: c, Settings: config.NewLive(settings).View, Grace: time.Hour,
		Clock: clocktest.Jumped(func() time.Time { return c.now }, func() time.Time { return c.steady }), Logger: slog.New(slog.DiscardHandler)}
	c.must(c.Decide(t.Context(), meta.EnableRemoteStorage))
	c.createTopic(livePartition)

	stamp := func(sequence uint64) format.Stamp { return format.Stamp{Sequence: sequence, Nonce: 1} }
	object := func(sequence uint64) format.Object { return format.Object{End: 1, Size: 100, Stamp: stamp(sequence)} }
	records := make([]byte, 100)
	ref, page := format.NewPage([]format.Object{object(3)}, stamp(3))
	manifest := format.Manifest{Stamp: stamp(3), Pages: []format.PageRef{ref}}
	c.put("garbage", livePartition.Log(object(1)), records)
	c.put("more garbage", livePartition.Log(object(2)), records)
	c.put("records", livePartition.Log(object(3)), records)
	c.put("page", livePartition.Page(stamp(3)), page)
	c.put("manifest", livePartition.Manifest(stamp(3)), manifest.Encode())
	c.put("upload in progress", livePartition.Log(object(4)), records)
	c.put("stray", unknownPartition.Log(object(1)), records)
	c.apply(meta.SetPointer(keyOf(livePartition), meta.Pointer{Manifest: meta.Stamp(stamp(3)), End: 1}))

	c.backup("expired backup")
	c.backup("horizon")
	c.pass(c.controller.Settings().Remote().BackupRetention)
	c.backup("last backup")
	const partial = ".AAAAAAAA.partial"
	c.put("interrupted backup", c.names["expired backup"]+partial, nil)
	c.put("backup in progress", format.BackupID{Number: 4, Nonce: 1, Time: c.now.UnixMilli()}.Name()+partial, nil)
	c.put("foreign file", "notes"+partial, nil)
	return c
}

func (c *collection) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *collection) apply(changes ...meta.Change) {
	next, err := c.image.With(c.image.Index()+1, changes...)
	c.must(err)
	c.image = next
}

func (c *collection) createTopic(p format.Partition) {
	c.apply(meta.NewTopic(p.ID, p.Topic, nil, meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}}})...)
}

func (c *collection) put(role, name string, data []byte) {
	c.names[role] = name
	c.must(c.Put(c.t.Context(), name, bucket.Bytes(data)))
}

func (c *collection) pass(d time.Duration) { c.now, c.steady = c.now.Add(d), c.steady.Add(d) }

func (c *collection) backup(role string) {
	_, err := c.controller.Backup(c.t.Context())
	c.must(err)
	state := c.image.Tiers.Backup
	c.names[role] = format.BackupID{Number: state.Number, Nonce: state.Nonce, Time: state.Time}.Name()
}

// claim makes the last backup the first of a new owner.
func (c *collection) claim() {
	state := c.image.Tiers.Backup
	state.First = state.Number
	c.apply(meta.SetBackup(state))
}

func (c *collection) Image() *meta.Image { return c.image }
func (c *collection) IsController() bool { return true }

func (c *collection) Decide(_ context.Context, decide func(*meta.Image) ([]meta.Change, error)) error {
	changes, err := decide(c.image)
	c.apply(changes...)
	return err
}

func (c *collection) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	if f := c.beforeSweep; f != nil && dir != format.BackupsDir {
		c.beforeSweep = nil
		f()
	}
	return c.Memory.List(ctx, dir, visit)
}

func (c *collection) Delete(ctx context.Context, name string) error {
	if f := c.afterDelete[name]; f != nil {
		defer f()
	}
	return c.Memory.Delete(ctx, name)
}

// missing returns the roles whose objects are gone, sorted.
func (c *collection) missing() (roles []string) {
	for role, name := range c.names {
		if _, err := bucket.ReadAll(c.t.Context(), c, name, 1<<20); errors.Is(err, bucket.ErrNotFound) {
			roles = append(roles, role)
		}
	}
	slices.Sort(roles)
	return roles
}

// A collection deletes only what it has proof for, and stops when it loses that proof.
func TestCollectionNeedsProof(t *testing.T) {
	const year = 365 * 24 * time.Hour
	allButStrays := []string{"expired backup", "garbage", "interrupted backup", "more garbage"}
	all := append(slices.Clone(allButStrays), "stray")
	for _, x := range []struct {
		name    string
		arrange func(*collection)
		missing []string
		err     error
	}{
		{"nothing is in doubt", func(*collection) {}, all, nil},
		{"only the wall clock says that the backups are old", func(c *collection) { c.steady = c.steady.Add(-time.Hour) }, nil, nil},
		{"the bucket has a later format", func(c *collection) {
			later := bytes.Replace(format.Cluster{}.Encode(), []byte(`"version":`), []byte(`"version":9`), 1)
			c.put("cluster", format.ClusterName, later)
		}, nil, format.ErrVersion},
		{"the horizon is corrupt", func(c *collection) { c.put("horizon", c.names["horizon"], []byte("x")) }, nil, format.ErrCorrupt},
		{"a page is missing", func(c *collection) { c.must(c.Delete(t.Context(), c.names["page"])) },
			[]string{"expired backup", "interrupted backup", "page", "stray"}, nil},
		{"the grace period of a claim is over", func(c *collection) {
			c.claim()
			c.pass(2 * time.Hour)
		}, []string{"expired backup"}, nil},
		{"the clock jumps after a claim", func(c *collection) {
			c.claim()
			c.now = c.now.Add(year)
		}, nil, nil},
		{"the clock jumps before a claim", func(c *collection) {
			c.now = c.now.Add(year)
			c.backup("claim")
			c.claim()
			c.steady = c.steady.Add(time.Hour)
		}, nil, nil},
		{"the bucket is reclaimed while backups expire", func(c *collection) { c.afterDelete[c.names["expired backup"]] = c.claim },
			[]string{"expired backup"}, nil},
		{"the bucket is reclaimed during the sweep", func(c *collection) { c.beforeSweep = c.claim }, allButStrays, nil},
		{"the cluster detaches before the sweep", func(c *collection) {
			c.beforeSweep = func() { c.apply(meta.SetBackup(meta.Backup{Detached: true})) }
		}, []string{"expired backup"}, ErrDetached},
		{"the stray's topic is created during the sweep", func(c *collection) {
			c.beforeSweep = func() { c.createTopic(unknownPartition) }
		}, allButStrays, nil},
		{"only the horizon knows the topic", func(c *collection) {
			c.apply(meta.RemoveTopic(livePartition.ID))
			c.apply(meta.RemoveTombstone(livePartition.ID))
		}, all, nil},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := newCollection(t)
			x.arrange(c)
			err := c.controller.Collect(t.Context())
			if missing := c.missing(); !errors.Is(err, x.err) || !slices.Equal(missing, x.missing) {
				t.Errorf("missing: %q, want %q; error: %v, want %v", missing, x.missing, err, x.err)
			}
		})
	}
}
