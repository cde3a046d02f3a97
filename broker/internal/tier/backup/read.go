package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// Backup is a backup that was read from a bucket.
type Backup struct {
	format.Backup
	ID    format.BackupID
	Image *meta.Image
}

// List returns a bucket's backups, in the order of their numbers.
func List(ctx context.Context, s bucket.Store) (listed []format.BackupID, err error) {
	err = s.List(ctx, format.BackupsDir, func(o bucket.Object) error {
		if id, ok := format.ParseBackupName(o.Name); ok {
			listed = append(listed, id)
		}
		return nil
	})
	slices.SortFunc(listed, func(a, b format.BackupID) int { return strings.Compare(a.Name(), b.Name()) })
	return listed, err
}

// Choose returns the last backup that is not later than at, or the last of all if at is zero.
func Choose(listed []format.BackupID, at time.Time) (format.BackupID, error) {
	if len(listed) == 0 {
		return format.BackupID{}, errors.New("the bucket has no backups; check the URL and its prefix")
	}
	for _, id := range slices.Backward(listed) {
		if at.IsZero() || !id.At().After(at) {
			return id, nil
		}
	}
	return format.BackupID{}, fmt.Errorf("no backup is as old as %s; the oldest is from %s",
		at.UTC().Format(time.RFC3339), listed[0].At().Format(time.RFC3339Nano))
}

// Read reads and decodes a backup.
func Read(ctx context.Context, s bucket.Store, id format.BackupID) (*Backup, error) {
	return read(ctx, s, id.Name(), format.MaxBackupBytes, func(data []byte) (b *Backup, err error) {
		b = &Backup{ID: id}
		if b.Backup, err = format.DecodeBackup(id, data); err != nil {
			return nil, err
		}
		if b.Image, err = meta.DecodeState(b.State); err != nil { // it has passed its checksum
			return nil, fmt.Errorf("%w: %w", format.ErrVersion, err)
		}
		return b, nil
	})
}

// readCluster reads the object that names the bucket's cluster. A new bucket lacks it, and under a policy that limits
// listings to a prefix some stores deny access to a missing object. So after a denial a listing decides.
func readCluster(ctx context.Context, s bucket.Store) (format.Cluster, error) {
	cluster, err := read(ctx, s, format.ClusterName, 1<<20, format.DecodeCluster)
	if errors.Is(err, bucket.ErrRejected) && s.List(ctx, "", func(o bucket.Object) error {
		if o.Name == format.ClusterName {
			return err
		}
		return nil
	}) == nil {
		return cluster, &Defect{format.ClusterName, bucket.ErrNotFound}
	}
	return cluster, err
}

// Defect is an object that is missing or corrupt, as opposed to a failure of the store.
type Defect struct {
	Object string
	Err    error
}

func (d *Defect) Error() string { return d.Object + ": " + d.Err.Error() }
func (d *Defect) Unwrap() error { return d.Err }

// classify turns an error about an object's existence or contents into a Defect.
func classify(name string, err error) error {
	for _, cause := range []error{bucket.ErrNotFound, bucket.ErrSize} {
		if errors.Is(err, cause) {
			return &Defect{name, cause}
		}
	}
	if errors.Is(err, format.ErrCorrupt) {
		return &Defect{name, err}
	} else if errors.Is(err, format.ErrVersion) {
		return fmt.Errorf("%s: %w", name, err)
	}
	return err
}

func read[T any](ctx context.Context, s bucket.Store, name string, limit int64, decode func([]byte) (T, error)) (v T, err error) {
	data, err := bucket.ReadAll(ctx, s, name, limit)
	if err == nil {
		v, err = decode(data)
	}
	return v, classify(name, err)
}

// Contents is what a partition's pointer references.
type Contents struct {
	Partition format.Partition
	Objects   []format.Object // in offset order
	Epochs    []format.EpochStart
	Open      []format.OpenTxn // at the end of the objects
	Defects   []*Defect        // pages that are unreadable; Objects lacks their entries
	sizes     map[string]int64 // of all objects, by name; anySize for those that were read
}

const anySize = -1

// ReadContents reads the manifest and the pages of a partition in an image, which may have none. Errors: a
// Defect of the manifest, the store's.
func ReadContents(ctx context.Context, s bucket.Store, i *meta.Image, at meta.TierKey) (*Contents, error) {
	pointer, t := i.Tiers.Pointers.Get(at), i.ByID.Get(at.Topic)
	if t == nil || !pointer.HasManifest() {
		return &Contents{}, nil
	}
	p, stamp := format.Partition{Topic: t.Name, ID: t.ID, Index: at.Partition}, format.Stamp(pointer.Manifest)
	m, err := read(ctx, s, p.Manifest(stamp), format.MaxManifestBytes,
		func(b []byte) (*format.Manifest, error) { return format.DecodeManifest(stamp, b) })
	if err != nil {
		return nil, err
	}
	c := &Contents{Partition: p, Epochs: m.Epochs, Open: m.Open, sizes: map[string]int64{p.Manifest(stamp): anySize}}
	for _, ref := range m.Pages {
		var name string
		page, err := format.ReadPage(p, ref, func(next string) ([]byte, error) {
			name = next
			data, err := bucket.ReadAll(ctx, s, name, format.MaxManifestBytes)
			if err == nil {
				c.sizes[name] = anySize
			}
			return data, err
		})
		err = classify(name, err)
		if d, ok := errors.AsType[*Defect](err); ok {
			c.Defects = append(c.Defects, d)
			continue
		} else if err != nil {
			return nil, err
		}
		c.Objects = append(c.Objects, page.Objects...)
	}
	c.Objects = append(c.Objects, m.Objects...)
	for _, o := range c.Objects {
		c.sizes[p.Log(o)] = o.Size
		if o.TableSize > 0 {
			c.sizes[p.Chunks(o)] = o.TableSize
		}
	}
	return c, nil
}

// Scan downloads an object, and calls f with each batch once it has passed its checksum. aborted lists the transactions
// that overlap the object. The batch is f's to keep.
func (c *Contents) Scan(ctx context.Context, s bucket.Store, o format.Object,
	f func(b batch.Batch, aborted []format.Aborted) error) error {
	decode := func(b []byte) (*format.Table, error) { return format.DecodeTable(o, b) }
	table, err := decode(nil)
	if o.TableSize > 0 {
		table, err = read(ctx, s, c.Partition.Chunks(o), o.TableSize, decode)
	}
	if err != nil {
		return err
	}
	name := c.Partition.Log(o)
	r, err := s.Get(ctx, name, 0, o.Size)
	if err != nil {
		return classify(name, err)
	}
	defer r.Close()
	for _, chunk := range table.Chunks {
		data := make([]byte, chunk.Size)
		if err := bucket.ReadFull(r, data); err != nil {
			return classify(name, fmt.Errorf("read %s: %w", name, err))
		}
		if err := chunk.Verify(data); err != nil {
			return &Defect{name, err}
		}
		for len(data) > 0 {
			b, err := batch.First(data)
			if err == nil && b.CRC() != b.ComputeCRC() {
				err = batch.ErrCorrupt
			}
			if err != nil {
				return &Defect{name, err}
			}
			if b.BaseOffset() >= o.End { // a repair has shortened the entry
				return nil
			}
			if err := f(b, table.Aborted); err != nil {
				return err
			}
			data = data[len(b):]
		}
	}
	return nil
}

// entry is an object of a partition in a listing.
type entry struct {
	bucket.Object
	parsed format.Name
}

// walkEntries bounds the memory of a walk.
const walkEntries = 100_000

// walk lists the partitions' objects, and calls f with those of each partition that has any: once, or in a large bucket
// several times. other gets the rest of the bucket.
func walk(ctx context.Context, s bucket.Store, other func(bucket.Object) error, f func(meta.TierKey, []entry) error) error {
	var order []meta.TierKey
	groups, held := map[meta.TierKey][]entry{}, 0
	flush := func() error {
		for _, at := range order {
			if err := f(at, groups[at]); err != nil {
				return err
			}
		}
		order, groups, held = nil, map[meta.TierKey][]entry{}, 0
		return nil
	}
	err := s.List(ctx, "", func(o bucket.Object) error {
		final, _ := bucket.Partial(o.Name)
		parsed, ok := format.ParseName(final)
		if !ok {
			return other(o)
		}
		at := keyOf(parsed.Partition)
		if groups[at] == nil {
			order = append(order, at)
		}
		groups[at], held = append(groups[at], entry{o, parsed}), held+1
		if held == walkEntries {
			return flush()
		}
		return nil
	})
	if err != nil {
		return err
	}
	return flush()
}
