package restore

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/cryptotest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/tools/testenv"
)

var (
	modelSeed  = flag.Uint64("sim.seed", 0, "the first seed of TestModel")
	modelSeeds = flag.Int("sim.seeds", testenv.Rounds(200, 3000), "the number of seeds of TestModel")
)

// TestModel runs the real backup rounds, collections, claims and restore plans of several clusters against one bucket.
// Jobs are interleaved at every request, and pause for long. Requests fail, succeed while reporting failure, or arrive late.
// Controllers are deposed, and clusters copied. It checks K1, K2, V1, V4, and that no garbage remains in the end.
// broker/sim plants bugs that it must find.
func TestModel(t *testing.T) {
	c, err := config.Load(config.Sources{Set: []string{"remote.storage.url=/b", "remote.backup.retention.ms=600000"}})
	if err != nil {
		t.Fatal(err)
	}
	first, seen := testenv.Seed(*modelSeed), map[string]int{}
	seeds := []uint64{
		7147187342381266850, // a cluster and its copy retry the same backup
		5326034828243865017, // a restore reads the claim of another, which is about to be withdrawn
	}
	for n := range uint64(*modelSeeds) {
		seeds = append(seeds, first+n)
	}
	for _, seed := range seeds {
		cryptotest.SetGlobalRandom(t, seed)
		w := &world{rng: rand.New(rand.NewPCG(seed, 0)), settings: config.NewLive(c).View(), now: time.Unix(1e9, 0), seen: seen,
			kept: map[string]*keptBackup{}, forked: map[string]*cluster{}}
		w.run()
		if w.violation != "" {
			t.Fatalf("-sim.seed %d: violation of an invariant: %s\n%s", seed, w.violation, strings.Join(w.trace, "\n"))
		}
	}
	for _, event := range []string{"restored", "claimed", "detached", "deleted object", "deleted backup", "late write"} {
		if seen[event] == 0 && *modelSeeds >= 100 {
			t.Errorf("no run had the event %q: %v", event, seen)
		}
	}
}

type world struct {
	rng       *rand.Rand
	settings  *config.View
	now       time.Time
	step      int
	bucket    buckettest.Memory
	clusters  []*cluster
	jobs      []*job
	late      []func() // writes that were reported as failed, and will take effect
	faulty    bool
	contested bool // other clusters may appear
	overdue   bool // a backup has arrived superseded and already expired, against the assumption of K4
	rivals    bool // another cluster has ever tried to use the bucket

	kept      map[string]*keptBackup // the backups in the bucket that were restorable on arrival
	forked    map[string]*cluster    // objects by a cluster that has a copy, and their writers
	seen      map[string]int
	trace     []string
	violation string
}

type keptBackup struct {
	image   *meta.Image
	objects map[string]bool
	writer  *cluster
	arrived int
	claim   bool // a successful one
	routine bool // not a claim, and by a restored cluster without a copy
}

type cluster struct {
	id       int
	image    *meta.Image
	term     int
	forked   bool
	restored bool // by a restore that claimed the bucket
}

func (w *world) logf(format string, args ...any) {
	w.trace = append(w.trace, fmt.Sprintf(format, args...))
}

func (w *world) failf(format string, args ...any) {
	if w.violation == "" {
		w.violation = fmt.Sprintf(format, args...)
	}
}

func (w *world) apply(c *cluster, changes ...meta.Change) {
	next, err := c.image.With(c.image.Index()+1, changes...)
	if err != nil {
		panic(err)
	}
	if next.Tiers.Backup.Detached && !c.image.Tiers.Backup.Detached {
		w.logf("cluster %d detaches", c.id)
		w.seen["detached"]++
		if !w.rivals {
			w.failf("the only cluster has detached")
		}
	}
	c.image = next
}

func (w *world) add(i *meta.Image) *cluster {
	w.clusters = append(w.clusters, &cluster{id: len(w.clusters), image: i})
	return w.clusters[len(w.clusters)-1]
}

func (w *world) run() {
	enable, _ := meta.EnableRemoteStorage(new(meta.Image))
	w.apply(w.add(new(meta.Image)), enable...)
	w.faulty = true
	w.contested = w.rng.IntN(4) > 0
	for ; w.step < 500 && w.violation == ""; w.step++ {
		switch n := w.rng.IntN(100); {
		case n < 2 && len(w.late) > 0:
			at := w.rng.IntN(len(w.late))
			w.late[at]()
			w.late = slices.Delete(w.late, at, at+1)
		case n < 70 && len(w.jobs) > 0:
			w.resume(w.jobs[w.rng.IntN(len(w.jobs))])
		default:
			w.event(w.clusters[w.rng.IntN(len(w.clusters))])
		}
	}
	w.faulty = false
	w.drain()
	for _, f := range w.late {
		f()
	}
	if w.violation == "" {
		w.converge()
	}
}

func (w *world) drain() {
	for len(w.jobs) > 0 {
		w.resume(w.jobs[0])
	}
}

func (w *world) event(c *cluster) {
	topic := c.image.Topics.Get(string(rune('a' + w.rng.IntN(2))))
	switch n := w.rng.IntN(100); {
	case topic == nil && n < 50:
		if name := string(rune('a' + n%2)); c.image.Topics.Get(name) == nil {
			w.apply(c, meta.NewTopic(meta.NewUUID(), name, nil, meta.Placement{Replicas: meta.Replicas{Brokers: []int32{1}}})...)
		}
	case n < 30:
		w.start(c, "upload", func(j *job) error { return j.upload(topic) })
	case n < 34:
		w.elect(c, topic)
	case n < 37:
		w.apply(c, meta.RemoveTopic(topic.ID))
	case n < 58:
		w.start(c, "backup", (*job).backup)
	case n < 70:
		w.start(c, "collect", (*job).collect)
	case n < 74:
		c.term++
	case n < 76:
		w.apply(c, meta.AllocateProducerIDs(c.image.NextProducerID+1000))
	case n < 91 || !w.contested:
		w.now = w.now.Add(time.Duration(w.rng.IntN(8)) * time.Minute)
	case n < 95 && len(w.clusters) < 4:
		w.rivals = true
		w.start(nil, "restore", (*job).restore)
	case n < 96 && len(w.clusters) < 4:
		w.logf("cluster %d is copied", c.id)
		w.rivals, c.forked, w.add(c.image).forked = true, true, true
	default:
		w.start(c, "claim", (*job).claim)
	}
}

func (w *world) elect(c *cluster, t *meta.Topic) {
	r := meta.Replicas{Brokers: []int32{1}, Epoch: decisions.LeaderEpoch(c.image, t, 0) + 1}
	w.apply(c, meta.Place(t.ID, meta.Placement{Replicas: r})...)
}

// takeOver lets a new cluster restore, upload and back up at once, which random interleaving rarely achieves.
func (w *world) takeOver() {
	complete := func(c *cluster, name string, f func(*job) error) {
		w.start(c, name, f)
		for j := w.jobs[len(w.jobs)-1]; slices.Contains(w.jobs, j); j.sleep = 0 {
			w.resume(j)
		}
	}
	w.rivals = true
	complete(nil, "restore", (*job).restore)
	c := w.clusters[len(w.clusters)-1]
	for _, name := range []string{"a", "b"} {
		if t := c.image.Topics.Get(name); t != nil {
			complete(c, "upload", func(j *job) error { return j.upload(t) })
		}
	}
	complete(c, "backup", (*job).backup)
}

// converge checks that at most one cluster stays attached, and that its collections leave only what it needs.
func (w *world) converge() {
	all := func(name string, f func(*job) error) {
		for _, c := range w.clusters {
			w.start(c, name, f)
			w.drain()
		}
	}
	all("backup", (*job).backup)
	all("backup", (*job).backup)
	owners := slices.DeleteFunc(slices.Clone(w.clusters), func(c *cluster) bool { return c.image.Tiers.Backup.Detached })
	if len(owners) != 1 {
		if len(owners) > 1 {
			w.failf("%d clusters stay attached", len(owners))
		}
		return // an interrupted claim can leave none
	}
	c := owners[0]
	for range 2 { // an orphan of the current leader epoch stays until the next upload or election
		for t := range c.image.Topics.Values() {
			w.elect(c, t)
		}
		all("backup", (*job).backup)
		w.now = w.now.Add(time.Hour)
		all("collect", (*job).collect)
	}
	r, _ := backup.Verifier{Store: &w.bucket}.Verify(context.Background(), c.image)
	listed, _ := backup.List(context.Background(), &w.bucket)
	if len(r.Defects) > 0 && len(w.forked) == 0 && !w.overdue {
		w.failf("the owner, cluster %d, lacks %v", c.id, r.Defects[0])
	} else if len(r.Defects) == 0 && (r.OtherObjects > 0 || len(listed) > 2 || c.image.Tiers.Tombstones.Len() > 0) {
		w.failf("%d orphans, %d backups and %d tombstones remain", r.OtherObjects, len(listed), c.image.Tiers.Tombstones.Len())
	}
}

// A job is a coroutine on a cluster's controller or on a leader. It is also its view of the bucket and of the metadata.
type job struct {
	*world
	c        *cluster // nil for a restore
	name     string
	term     int
	image    *meta.Image // the last one seen; a deposed controller sees no more
	began    int
	detached bool   // the cluster was when the job began
	wrote    string // its last backup
	sleep    int
	yield    func(struct{}) bool
	next     func() (struct{}, bool)
}

func (w *world) start(c *cluster, name string, f func(*job) error) {
	j := &job{world: w, c: c, name: fmt.Sprint(name, "@", w.step), began: w.step}
	if c != nil {
		j.name, j.term, j.image, j.detached = fmt.Sprint(c.id, "/", j.name), c.term, c.image, c.image.Tiers.Backup.Detached
	}
	j.next, _ = iter.Pull(func(yield func(struct{}) bool) {
		j.yield = yield
		err := f(j)
		w.logf("%s ends: %v", j.name, err)
	})
	w.jobs = append(w.jobs, j)
}

func (w *world) resume(j *job) {
	if j.sleep > w.step && w.faulty {
		return
	}
	for range 1 + w.rng.IntN(6) {
		if _, alive := j.next(); !alive {
			w.jobs = slices.DeleteFunc(w.jobs, func(o *job) bool { return o == j })
			return
		}
	}
	if w.rng.IntN(10) == 0 {
		j.sleep = w.step + w.rng.IntN(200)
	}
}

// request pauses the job before and after a request, which may fail.
func (j *job) request(what string, write bool, f func() error) error {
	j.yield(struct{}{})
	defer j.yield(struct{}{})
	do := func() error {
		j.logf("%s: %s", j.name, what)
		return f()
	}
	switch n := j.rng.IntN(60); {
	case !j.faulty || n > 2:
		return do()
	case n == 1 && write:
		do()
	case n == 2 && write && strings.HasPrefix(what, "put"):
		j.seen["late write"]++
		j.late = append(j.late, func() { do() })
	}
	return buckettest.ErrInjected
}

func (j *job) Get(ctx context.Context, name string, offset, length int64) (r io.ReadCloser, err error) {
	err = j.request("get "+name, false, func() (err error) {
		r, err = j.bucket.Get(ctx, name, offset, length)
		return err
	})
	return r, err
}

func (j *job) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	var all []bucket.Object
	if dir == "" && j.faulty && j.contested && strings.Contains(j.name, "collect") && len(j.clusters) < 4 && j.rng.IntN(8) == 0 {
		j.takeOver()
	}
	err := j.request("list "+dir, false, func() (err error) {
		all, err = bucket.Objects(ctx, &j.bucket, dir)
		return err
	})
	for n := 0; n < len(all) && err == nil; n++ {
		err = visit(all[n])
	}
	return err
}

func (j *job) claims() bool { return strings.Contains(j.name, "claim") || j.c == nil }

func (j *job) Put(ctx context.Context, name string, body bucket.Body) error {
	if j.detached && !j.claims() && j.image.Tiers.Backup.Detached {
		j.failf("%s writes %s while detached", j.name, name)
	}
	if j.c != nil && j.c.forked {
		j.forked[name] = j.c
	}
	return j.request("put "+name, true, func() error {
		err := j.bucket.Put(ctx, name, body)
		if id, ok := format.ParseBackupName(name); ok {
			b, _ := backup.Read(ctx, &j.bucket, id)
			listed, _ := backup.List(ctx, &j.bucket)
			superseded := listed[len(listed)-1] != id || !j.claims() && j.c.image.Tiers.Backup.Detached
			j.overdue = j.overdue || superseded && j.now.Sub(id.At()) >= j.settings.Remote().BackupRetention
			delete(j.kept, name)
			if listed[len(listed)-1] == id || j.claims() {
				j.kept[name], j.wrote = &keptBackup{b.Image, j.needs(b.Image), j.c, j.step, false,
					!j.claims() && j.c.restored && !j.c.forked}, name
			}
		}
		return err
	})
}

// needs returns the objects that an image references.
func (w *world) needs(i *meta.Image) map[string]bool {
	names := map[string]bool{}
	for at, p := range i.Tiers.Pointers.All() {
		if c, err := backup.ReadContents(context.Background(), &w.bucket, i, at); err == nil {
			names[c.Partition.Manifest(format.Stamp(p.Manifest))] = true
			for _, o := range c.Objects {
				names[c.Partition.Log(o)] = true
			}
		}
	}
	return names
}

// Delete checks K1. One race is beyond any protocol without conditional writes: what a cluster uploads while it and its copy
// both believe that they own the bucket is garbage to the other.
func (j *job) Delete(ctx context.Context, name string) error {
	if !j.claims() && j.image.Tiers.Backup.Detached {
		j.failf("%s deletes %s while detached", j.name, name)
	}
	return j.request("delete "+name, true, func() error {
		if _, ok := format.ParseBackupName(name); ok {
			j.seen["deleted backup"]++
			delete(j.kept, name)
			return j.bucket.Delete(ctx, name)
		}
		j.seen["deleted object"]++
		for id, b := range j.kept {
			if writer := j.forked[name]; b.objects[name] && !(j.overdue && j.rivals) && (writer == nil || writer == j.c) &&
				(b.claim || b.writer == j.c || b.arrived < j.began || b.routine) {
				j.failf("%s deletes %s, which %s needs", j.name, name, id)
			}
		}
		return j.bucket.Delete(ctx, name)
	})
}

func (j *job) IsController() bool { return j.term == j.c.term }

func (j *job) Image() *meta.Image {
	if j.IsController() || j.rng.IntN(4) == 0 {
		j.image = j.c.image
	}
	return j.image
}

func (j *job) Decide(_ context.Context, decide func(*meta.Image) ([]meta.Change, error)) error {
	return j.request("decide", true, func() error {
		if !j.IsController() {
			return meta.ErrNotController
		}
		changes, err := decide(j.c.image)
		if err == nil {
			j.apply(j.c, changes...)
		}
		j.image = j.c.image
		return err
	})
}

// controller returns a new one for each job, as if every job ran on another broker. So its lock protects nothing.
func (j *job) controller() *backup.Controller {
	now := func() time.Time { return j.now }
	return &backup.Controller{Store: j, Metadata: j, Settings: func() *config.View { return j.settings },
		Clock: clock.Func(now), Logger: slog.New(slog.DiscardHandler)}
}

func (j *job) backup() error {
	_, err := j.controller().Backup(context.Background())
	return err
}

func (j *job) collect() error { return j.controller().Collect(context.Background()) }

func (j *job) claim() error {
	err := j.controller().Claim(context.Background(), false)
	if err == nil && j.wrote != "" {
		j.seen["claimed"]++
		j.claimed()
	}
	return err
}

// claimed checks that a successful claim is complete, and from then on keeps it so.
func (j *job) claimed() {
	if b := j.kept[j.wrote]; b != nil {
		b.claim = true
		if r, _ := (backup.Verifier{Store: &j.bucket}).Verify(context.Background(), b.image); len(r.Defects) > 0 && len(j.forked) == 0 && !j.overdue {
			j.failf("%s succeeds without %v", j.name, r.Defects[0])
		}
	}
}

func (j *job) restore() error {
	ctx := context.Background()
	o := Options{Store: j, Now: func() time.Time { return j.now }, Force: true, ReadOnly: j.rng.IntN(4) == 0}
	if j.rng.IntN(3) > 0 {
		o.At = j.now.Add(-time.Duration(j.rng.IntN(20)) * time.Minute)
	}
	p, err := NewPlan(ctx, o, "")
	if err != nil {
		return err
	}
	for id, b := range j.kept {
		reuses := p.Image.NextProducerID <= b.image.NextProducerID
		for t := range b.image.Topics.Values() {
			if now := p.Image.ByID.Get(t.ID); now != nil && p.Image.Epoch(now) <= decisions.LeaderEpoch(b.image, t, 0) {
				reuses = true
			}
		}
		if reuses && b.arrived < j.began && (b.writer == nil || !b.writer.forked) {
			j.failf("%s reuses leader epochs or producer IDs of %s", j.name, id)
		}
	}
	if err := p.Claim(ctx, j); err != nil {
		return err
	}
	if o.ReadOnly != (j.wrote == "") || o.ReadOnly != p.Image.Tiers.Backup.Detached {
		j.failf("%s, read-only %t, wrote %q", j.name, o.ReadOnly, j.wrote)
	}
	j.seen["restored"]++
	j.claimed()
	c := j.add(p.Image)
	c.restored = !o.ReadOnly
	j.logf("%s is cluster %d, from %s", j.name, c.id, p.Backup.ID.Name())
	return nil
}

// upload stands in for a leader: it adds an object, and may drop or replace older ones.
func (j *job) upload(t *meta.Topic) error {
	ctx, i, key := context.Background(), j.c.image, meta.TierKey{Topic: t.ID}
	j.image = i
	if i.Tiers.Backup.Detached || i.ByID.Get(t.ID) == nil {
		return nil
	}
	old, p := i.Tiers.Pointers.Get(key), format.Partition{Topic: t.Name, ID: t.ID}
	contents, err := backup.ReadContents(ctx, j, i, key)
	if err != nil {
		return err
	}
	stamp := format.Stamp{Epoch: decisions.LeaderEpoch(i, t, 0), Sequence: old.Manifest.Sequence + 1, Nonce: j.rng.Uint64() | 1}
	o := format.Object{Base: old.End, End: old.End + 1, Stamp: stamp, Size: batch.HeaderSize}
	m := format.Manifest{Stamp: stamp, Objects: append(contents.Objects[j.rng.IntN(len(contents.Objects)+1):], o)}
	if err := errors.Join(j.Put(ctx, p.Log(o), bucket.Bytes(make([]byte, o.Size))),
		j.Put(ctx, p.Manifest(stamp), bucket.Bytes(m.Encode()))); err != nil {
		return err
	}
	changes, errs := decisions.CommitPointers(j.c.image, []decisions.PointerCommit{{TierKey: key, Op: decisions.Extend, Epoch: stamp.Epoch,
		Base: old.Manifest, Pointer: meta.Pointer{Manifest: meta.Stamp(stamp), Start: m.Objects[0].Base, End: o.End}}})
	j.apply(j.c, changes...)
	return errs[0]
}
