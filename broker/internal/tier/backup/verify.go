package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
	"golang.org/x/sync/errgroup"
)

// Report is the result of Verify.
type Report struct {
	Objects, Bytes           int64 // that the image references
	OtherObjects, OtherBytes int64 // of partitions: those of other backups, and garbage
	Defects                  []*Defect
	Unknown                  []string // objects that StreamBus did not write; at most maxUnknown
}

const maxUnknown = 1000

// Verifier checks the objects that an image references.
type Verifier struct {
	Store bucket.Store
	Deep  func(meta.TierKey) bool // selects the partitions whose every byte is read; may be nil
	// Archived makes a Defect of an object that must be restored before it can be read. It is for reports only: the
	// object is not lost, so nothing may repair or drop it.
	Archived bool
	Parallel int                     // partitions at a time; 0 means one, on the caller's goroutine
	Progress func(done, total int64) // in bytes of records; may be nil
}

// Verify returns an error only if the store fails, or has a later format. A listing only saves requests: an object that
// it lacks, or shows with another size or as cold, is a defect only if a GET agrees.
func (v Verifier) Verify(ctx context.Context, i *meta.Image) (*Report, error) {
	run := &verification{Verifier: v, image: i, partitions: map[meta.TierKey]*unconfirmed{}}
	for at, p := range i.Tiers.Pointers.All() {
		run.partitions[at], run.total = new(unconfirmed), run.total+p.Bytes
	}
	jobs, jobCtx := newJobs(ctx, v.Parallel)
	if err := jobs.wait(walk(jobCtx, v.Store, run.other, func(at meta.TierKey, entries []entry) error {
		return jobs.run(func() error { return run.compare(jobCtx, at, entries) })
	})); err != nil {
		return nil, err
	}
	var err error
	jobs, jobCtx = newJobs(ctx, v.Parallel)
	for at := range i.Tiers.Pointers.Keys() {
		if err == nil {
			err = jobs.run(func() error { return run.finish(jobCtx, at) })
		}
	}
	if err = jobs.wait(err); err != nil {
		return nil, err
	}
	slices.SortFunc(run.Defects, func(a, b *Defect) int { return strings.Compare(a.Object, b.Object) })
	slices.Sort(run.Unknown)
	return &run.Report, nil
}

type verification struct {
	Verifier
	image      *meta.Image
	partitions map[meta.TierKey]*unconfirmed

	mu sync.Mutex
	Report
	done, total int64
}

// unconfirmed holds the objects that a partition references, and that the listing has not shown yet.
type unconfirmed struct {
	mu     sync.Mutex
	loaded bool
	sizes  map[string]int64
}

func (v *verification) other(o bucket.Object) error {
	final, _ := bucket.Partial(o.Name)
	_, isBackup := format.ParseBackupName(final)
	if !isBackup && final != format.ClusterName && !strings.HasPrefix(final, format.BrokersDir) && len(v.Unknown) < maxUnknown {
		v.Unknown = append(v.Unknown, o.Name)
	}
	return nil
}

// note records a Defect, and returns any other error.
func (v *verification) note(err error) error {
	d, ok := errors.AsType[*Defect](err)
	if !ok {
		return err
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.Defects = append(v.Defects, d)
	return nil
}

// compare takes a part of a partition's listing. The first call reads the manifest.
func (v *verification) compare(ctx context.Context, at meta.TierKey, entries []entry) error {
	u := cmp.Or(v.partitions[at], &unconfirmed{loaded: true})
	u.mu.Lock()
	defer u.mu.Unlock()
	if !u.loaded {
		u.loaded = true
		c, err := ReadContents(ctx, v.Store, v.image, at)
		if err != nil {
			return v.note(err)
		}
		for _, d := range c.Defects {
			_ = v.note(d)
		}
		u.sizes = c.sizes
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, e := range entries {
		if size, referenced := u.sizes[e.Name]; !referenced {
			v.OtherObjects, v.OtherBytes = v.OtherObjects+1, v.OtherBytes+e.Size
		} else if size == anySize || size == e.Size && !(e.Cold && v.Archived) {
			v.Objects, v.Bytes = v.Objects+1, v.Bytes+e.Size
			delete(u.sizes, e.Name)
		}
	}
	u.sizes = maps.Collect(maps.All(u.sizes)) // a map does not shrink
	return nil
}

// finish requests what the listing has left open about a partition, and reads its objects if Deep selects it.
func (v *verification) finish(ctx context.Context, at meta.TierKey) error {
	if err := v.compare(ctx, at, nil); err != nil {
		return err
	}
	bad, sizes := map[string]bool{}, v.partitions[at].sizes
	for _, name := range slices.Sorted(maps.Keys(sizes)) {
		var err error
		if sizes[name] != anySize {
			err = classify(name, bucket.Confirm(ctx, v.Store, name, sizes[name]))
		}
		if v.Archived && errors.Is(err, bucket.ErrArchived) {
			err = &Defect{name, bucket.ErrArchived}
		}
		bad[name] = err != nil
		if err == nil {
			v.mu.Lock()
			v.Objects, v.Bytes = v.Objects+1, v.Bytes+max(sizes[name], 0)
			v.mu.Unlock()
		} else if err := v.note(err); err != nil {
			return err
		}
	}
	if v.Deep == nil || !v.Deep(at) {
		v.advance(v.image.Tiers.Pointers.Get(at).Bytes)
		return nil
	}
	c, err := ReadContents(ctx, v.Store, v.image, at)
	if _, defect := errors.AsType[*Defect](err); defect { // compare has reported it
		return nil
	} else if err != nil {
		return err
	}
	for _, o := range c.Objects {
		if !bad[c.Partition.Log(o)] && !bad[c.Partition.Chunks(o)] {
			if err := v.note(c.Scan(ctx, v.Store, o, func(batch.Batch, []format.Aborted) error { return nil })); err != nil {
				return err
			}
		}
		v.advance(o.Size)
	}
	return nil
}

func (v *verification) advance(bytes int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.done += bytes
	if v.Progress != nil {
		v.Progress(v.done, v.total)
	}
}

// jobs runs functions concurrently until one fails. Without a limit it runs them in place, for deterministic tests.
type jobs struct{ group *errgroup.Group }

func newJobs(ctx context.Context, limit int) (jobs, context.Context) {
	if limit == 0 {
		return jobs{}, ctx
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	return jobs{group}, ctx
}

func (j jobs) run(f func() error) error {
	if j.group == nil {
		return f()
	}
	j.group.Go(f)
	return nil
}

// wait returns the first job's error, or else the caller's own, which a job's failure may have caused.
func (j jobs) wait(own error) error {
	if j.group != nil {
		if err := j.group.Wait(); err != nil {
			return err
		}
	}
	return own
}
