package restore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine/batch"
)

// defectAdvice says what to do about a backup with a backup.Defect.
const defectAdvice = "`streambus bucket verify --deep` lists all such objects. Select an earlier backup with --at, or " +
	"restore what remains with --allow-missing"

// check verifies the backup's objects. If some may be missing, it returns the changes that cope with them.
func (p *Plan) check(ctx context.Context, o *Options) (changes []meta.Change, err error) {
	i := p.Backup.Image
	v := backup.Verifier{Store: o.Store, Parallel: o.Parallel, Progress: o.progress("checking the backup")}
	if o.AllowMissing { // the download would find corruption only after the metadata is decided
		v.Deep = func(at meta.TierKey) bool { return p.compacted(i.ByID.Get(at.Topic)) }
	}
	report, err := v.Verify(ctx, i)
	if err != nil {
		return nil, err
	}
	if p.Missing = report.Defects; len(p.Missing) > 0 && !o.AllowMissing {
		return nil, fmt.Errorf("%w: the backup of %s has missing or corrupt objects, such as %v. %s", backup.ErrRefused,
			p.Backup.ID.At().Format(time.RFC3339), p.Missing[0], defectAdvice)
	}
	for _, d := range p.Missing {
		n, _ := format.ParseName(d.Object)
		at := meta.TierKey{Topic: n.Partition.ID, Partition: n.Partition.Index}
		old := i.Tiers.Pointers.Get(at)
		// Without a nonce, the pointer drops the manifest.
		next := meta.Pointer{Manifest: meta.Stamp{Epoch: old.Manifest.Epoch, Sequence: old.Manifest.Sequence}, LastEpoch: batch.NoEpoch}
		switch {
		case p.compacted(i.ByID.Get(at.Topic)): // the broker uploads what the download has saved
			next.Start, next.End = old.Start, old.Start
		case n.Kind == format.KindManifest && n.Stamp == format.Stamp(old.Manifest): // no record can be found
			next.Start, next.End = old.End, old.End
		default: // the other objects stay readable
			continue
		}
		changes = append(changes, meta.SetPointer(at, next))
	}
	return changes, nil
}

// tolerate returns nil for a defect that check has reported, and otherwise err.
func (p *Plan) tolerate(err error) error {
	d, ok := errors.AsType[*backup.Defect](err)
	if ok && !slices.ContainsFunc(p.Missing, func(known *backup.Defect) bool { return known.Object == d.Object }) {
		return fmt.Errorf("%w. %s", err, defectAdvice)
	} else if ok {
		return nil
	}
	return err
}
