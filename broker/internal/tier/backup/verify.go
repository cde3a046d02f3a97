package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/streambus/streambus/broker/internal/bucket"
	"github.com/streambus/streambus/broker/internal/meta"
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
	Store    bucket.Store
	Deep     func(meta.TierKey) bool // selects the partitions whose every byte is read; may be nil
	Parallel int                     // partitions at a time; 0 means one, on the caller's goroutine
	Progress func(done, total int64) // in bytes of records; may be nil
}

// Verify returns an error only if the store fails, or has a later format.
func (v Verifier) Verify(ctx context.Context, i *meta.Image) (*Report, error) {
	run := &verification{Verifier: v, image: i}
	unseen := map[meta.TierKey]bool{}
	for at, p := range i.Tiers.Pointers.All() {
		unseen[at], run.total = true, run.total+p.Bytes
	}
	jobs, jobCtx := newJobs(ctx, v.Parallel)
	err := walk(jobCtx, v.Store, run.other, func(at meta.TierKey, entries []entry) error {
		delete(unseen, at)
		return jobs.run(func() error { return run.partition(jobCtx, at, entries) })
	})
	for at := range unseen {
		if err == nil {
			err = jobs.run(func() error { return run.partition(jobCtx, at, nil) })
		}
	}
	if err = jobs.wait(err); err != nil {
		return nil, err
	}
	slices.SortFunc(run.Defects, func(a, b *Defect) int { return strings.Compare(a.Object, b.Object) })
	return &run.Report, nil
}

type verification struct {
	Verifier
	image *meta.Image

	mu sync.Mutex
	Report
	done, total int64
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

func (v *verification) partition(ctx context.Context, at meta.TierKey, entries []entry) error {
	c, err := ReadContents(ctx, v.Store, v.image, at)
	if err != nil {
		return v.note(err)
	}
	bad := v.compare(c, entries)
	for _, o := range c.Objects {
		if v.Deep != nil && v.Deep(at) && !bad[c.Partition.Log(o)] && !bad[c.Partition.Chunks(o)] {
			if err := v.note(c.Scan(ctx, v.Store, o, func(batch.Batch, []format.Aborted) error { return nil })); err != nil {
				return err
			}
		}
		v.mu.Lock()
		if v.done += o.Size; v.Progress != nil {
			v.Progress(v.done, v.total)
		}
		v.mu.Unlock()
	}
	return nil
}

// compare checks a partition's listing against its contents, and returns the names of the defective objects.
func (v *verification) compare(c *Contents, entries []entry) (bad map[string]bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	bad, missing := map[string]bool{}, maps.Clone(c.sizes)
	for _, e := range entries {
		size, referenced := missing[e.Name]
		if !referenced {
			v.OtherObjects, v.OtherBytes = v.OtherObjects+1, v.OtherBytes+e.Size
			continue
		}
		delete(missing, e.Name)
		if v.Objects, v.Bytes = v.Objects+1, v.Bytes+e.Size; size != anySize && size != e.Size {
			bad[e.Name], v.Defects = true, append(v.Defects, &Defect{e.Name, bucket.ErrSize})
		}
	}
	for name := range missing {
		bad[name], v.Defects = true, append(v.Defects, &Defect{name, bucket.ErrNotFound})
	}
	return bad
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
