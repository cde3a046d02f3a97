package backup

import (
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

// A backup's nonce links it to its predecessor: the upper half is the predecessor's lower half, and the lower half is
// random. A cluster keeps its nonce until it has seen its latest attempt in a listing. So the names alone show a cluster's
// lineage, even after failed or delayed writes, and a copy of the cluster branches off.

// ClaimStep separates the numbers of successive owners of a bucket.
const ClaimStep = 1_000_000_000

// lineage reports for each listed backup whether the cluster has written it since its last claim.
func lineage(b meta.Backup, listed []format.BackupID) (own []bool) {
	own = make([]bool, len(listed))
	nonce := b.Nonce
	for n, id := range slices.Backward(listed) {
		if id.Number >= b.First && id.Number <= b.Number && (id.Nonce == nonce || uint32(id.Nonce) == uint32(nonce>>32)) {
			own[n], nonce = true, id.Nonce
		}
	}
	return own
}

// disowned returns why the cluster does not own the bucket, or "". b must not have changed during the listing.
func disowned(b meta.Backup, listed []format.BackupID) (reason string) {
	switch last := len(listed) - 1; {
	case last < 0 && b.Time == 0, last >= 0 && lineage(b, listed)[last]:
		return ""
	case last < 0:
		return "its backups are gone: the bucket was emptied, is not mounted, or is another one"
	default:
		return "the last backup is not its own: " + listed[last].Name()
	}
}

// superseded reports whether a listing that disowns the cluster shows a successor's backup. Otherwise it only lacks the
// cluster's own, which a faulty listing does too.
func superseded(b meta.Backup, listed []format.BackupID) bool {
	return len(listed) > 0 && (b.Time == 0 || listed[len(listed)-1].Number >= b.Number)
}

// claimedSince reports whether the cluster has taken over the bucket within some time before now.
func claimedSince(b meta.Backup, listed []format.BackupID, c clock.Clock, within time.Duration) bool {
	return slices.ContainsFunc(listed, func(id format.BackupID) bool {
		return id.Number == b.First && min(c.Stamp().Sub(id.At()).Abs(), c.Age(id.At()).Abs()) < within
	})
}

// next returns the state for the owner's next attempt at a backup. random must not be 0.
func next(b meta.Backup, listed []format.BackupID, random uint32) meta.Backup {
	if b.Number == 0 || len(listed) > 0 && listed[len(listed)-1].Number == b.Number {
		b.Nonce = b.Nonce<<32 | uint64(random)
	}
	b.Number++
	return b
}

// claimed returns the state of a cluster that takes over the bucket. random must not be 0.
func claimed(b meta.Backup, listed []format.BackupID, random uint32, now time.Time) meta.Backup {
	last := b.Number
	if len(listed) > 0 {
		last = max(last, listed[len(listed)-1].Number)
	}
	number := (last/ClaimStep + 1) * ClaimStep
	return meta.Backup{Number: number, First: number, Nonce: uint64(random), Time: now.UnixMilli()}
}

// expire returns the backups to delete. If objects may be deleted after them, it also returns the horizon.
//
// The horizon is the last backup that is older than the retention time. It stays, so that every moment of that time has a
// backup before it. A backup from the future, written with a wrong clock, does not hold it back.
func expire(b meta.Backup, listed []format.BackupID, c clock.Clock, retention time.Duration) (
	doomed []format.BackupID, horizon format.BackupID, ok bool) {
	at := -1
	for n, id := range listed {
		if age := c.Age(id.At()); age >= retention {
			at = n
		} else if age >= 0 {
			break
		}
	}
	if at < 0 {
		return nil, horizon, false
	}
	own := lineage(b, listed)
	for n, id := range listed {
		if n < at || own[at] && !own[n] {
			doomed = append(doomed, id)
		}
	}
	return doomed, listed[at], own[at]
}
