package coordination

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/engine/disk"
)

// A restored data directory lacks what the broker acknowledged after the backup, so a producer that kept running could commit
// a part of its transaction. No request shows that: EndTxn does not say what it commits. So a standalone broker keeps a file
// that holds its own creation time, which a copy of the file does not have. Each start creates it anew, which also reveals
// a copy that was written over the original. A snapshot of the file system keeps that time, and needs MarkRestored.
const identityFileName = "identity"

// dropTimeout is how long a start waits for the transactional IDs of a restored directory to be dropped. It passes only if
// a marker cannot be written, as to an offline partition.
const dropTimeout = 10 * time.Second

// identityLine returns what an identity file holds unless it is a copy.
func identityLine(f disk.File) (line string, created time.Time) {
	created, _, _ = disk.Times(f) // without times, only MarkRestored reveals a copy
	return created.UTC().Format(time.RFC3339Nano) + "\n", created
}

// isRestored reports whether a data directory may be a copy. A new directory has no identity, nor has that of an older release.
func isRestored(fsys disk.FS, dir string) bool {
	name := path.Join(dir, identityFileName)
	f, err := fsys.Open(name)
	if err != nil {
		return !errors.Is(err, fs.ErrNotExist)
	}
	want, _ := identityLine(f)
	_ = f.Close() // nothing was written
	content, err := disk.ReadFile(fsys, name, disk.PageSize)
	return err != nil || string(content) != want
}

// renewIdentity replaces the identity file durably. A crash leaves the old or the new one.
func renewIdentity(fsys disk.FS, dir string) error {
	name := path.Join(dir, identityFileName)
	tmp := name + disk.TmpSuffix
	_ = fsys.Remove(tmp) // if a leftover remains, Create fails
	f, err := fsys.Create(tmp)
	if err != nil {
		return err
	}
	line, created := identityLine(f)
	err = f.WriteVec([][]byte{[]byte(line)}, 0)
	if now, _ := identityLine(f); err == nil && now != line { // the file system has only modification times
		err = disk.SetModified(f, created)
	}
	if err = errors.Join(err, f.Sync(), f.Close()); err == nil {
		err = fsys.Rename(tmp, name)
	}
	if err != nil {
		_ = fsys.Remove(tmp) // or at the next start
		return err
	}
	return fsys.SyncDir(dir)
}

// MarkRestored tells the next start of a standalone broker that its data directory was restored from a backup, so that it
// aborts the open transactions and fences their producers. The caller must hold the directory's lock.
func MarkRestored(dir string) error {
	fsys := disk.OS{}
	return errors.Join(disk.ReplaceFile(fsys, path.Join(dir, identityFileName), []byte("restored\n")), fsys.SyncDir(dir))
}

// settleIdentity renews a standalone broker's identity, unless it is the only durable evidence that some transactional IDs
// are still to be dropped. It must precede the first request.
func (c *Coordinators) settleIdentity(ctx context.Context) {
	if c.restored.Swap(false) {
		ctx, cancel := context.WithTimeout(ctx, dropTimeout)
		defer cancel()
		for slices.ContainsFunc(c.Txns.Loaded(), (*txn.Coordinator).HasIDs) {
			select {
			case <-time.After(5 * time.Millisecond):
			case <-ctx.Done():
				c.Logger.Warn("the data directory is restored or copied, and some of its transactions cannot end yet; their producers " +
					"are fenced, and the next start fences all transactional producers again; check for offline partitions or a full disk")
				return
			}
		}
		c.Logger.Info("the data directory is restored or copied: aborted its open transactions and fenced its transactional producers")
	}
	if err := renewIdentity(c.FS, c.Config.DataDir()); err != nil {
		c.Logger.Warn("cannot renew the identity of the data directory; the next start tries again", "err", err)
	}
}
