package restore

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// Earlier describes the restore that a backup's cluster came from.
type Earlier struct {
	At, Data time.Time // when it ran, and when its data was current
	// Skipped are the backups that the bucket had after the one that it restored. The backup lacks what they added.
	Skipped []format.BackupID
}

// earlierRestore returns nil if the backup's cluster was not restored, or if its claim has expired.
func earlierRestore(ctx context.Context, s bucket.Store, listed []format.BackupID, b *backup.Backup) (*Earlier, error) {
	claim, number := b, b.ID.Number/backup.ClaimStep*backup.ClaimStep
	if b.ID.Number != number {
		n := slices.IndexFunc(listed, func(id format.BackupID) bool { return id.Number == number })
		if n < 0 {
			return nil, nil
		}
		var err error
		claim, err = backup.Read(ctx, s, listed[n])
		if _, defect := errors.AsType[*backup.Defect](err); defect {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
	}
	if claim.Origin == nil {
		return nil, nil
	}
	e := &Earlier{At: claim.ID.At(), Data: time.UnixMilli(claim.Origin.DataMs).UTC()}
	for _, id := range listed {
		if id.Number > claim.Origin.Number && id.Number < number && id.Number%backup.ClaimStep != 0 {
			e.Skipped = append(e.Skipped, id)
		}
	}
	return e, nil
}

// origin says which data the plan restores. A claim has the data of the backup before it, and adds none.
func (p *Plan) origin() format.Origin {
	if o := p.Backup.Origin; o != nil {
		return *o
	}
	return format.Origin{Number: p.Backup.ID.Number, DataMs: p.Backup.ID.Time}
}

// AsOf returns when the restored data was current.
func (p *Plan) AsOf() time.Time { return time.UnixMilli(p.origin().DataMs).UTC() }
