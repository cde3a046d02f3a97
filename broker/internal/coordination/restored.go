package coordination

import (
	"context"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/txn"
	"github.com/streambus/streambus/engine/disk"
	"github.com/streambus/streambus/internal/sleep"
)

// A restored data directory lacks what the broker acknowledged after the backup, so a producer that kept running could commit
// a part of its transaction. No request shows that: EndTxn does not say what it commits. Nor do the files, because a
// backup looks like a directory that has moved to another disk. So the operator marks a restored directory, with this file.
// In format version 6, the file of an unmarked directory holds its own creation time.
const identityFileName = "identity"

// dropTimeout is how long a start waits for the transactional IDs of a restored directory to be dropped. It passes only if
// a marker cannot be written, as to an offline partition.
const dropTimeout = 10 * time.Second

// IsRestored reports whether a data directory is marked as restored. A mark that cannot be read counts.
func IsRestored(fsys disk.FS, dir string) bool {
	content, err := disk.ReadFile(fsys, path.Join(dir, identityFileName), disk.PageSize)
	if err == nil {
		_, err = time.Parse(time.RFC3339Nano, strings.TrimSpace(string(content)))
	}
	return err != nil && !errors.Is(err, fs.ErrNotExist)
}

// unmarkRestored removes the mark durably, if there is one.
func unmarkRestored(fsys disk.FS, dir string) error {
	switch err := fsys.Remove(path.Join(dir, identityFileName)); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return err
	}
	return fsys.SyncDir(dir)
}

// MarkRestored tells the next start of a standalone broker that its data directory was restored from a backup, so that it
// aborts the open transactions and fences their producers. Any broker also records that its logs may have lost records
// (meta.Loss). The caller must hold the directory's lock.
func MarkRestored(dir string) error {
	fsys := disk.OS{}
	return errors.Join(disk.ReplaceFile(fsys, path.Join(dir, identityFileName), []byte("restored\n")), fsys.SyncDir(dir))
}

// finishRestore removes a standalone broker's mark, unless it is the only durable evidence that some transactional IDs
// are still to be dropped, or of a loss. It must precede the first request.
func (c *Coordinators) finishRestore(ctx context.Context) {
	if c.restored.Swap(false) {
		ctx, cancel := context.WithTimeout(ctx, dropTimeout)
		defer cancel()
		for slices.ContainsFunc(c.Txns.Loaded(), (*txn.Coordinator).HasIDs) {
			if sleep.For(ctx, 5*time.Millisecond) != nil {
				c.Logger.Warn("the data directory is restored, and some of its transactions cannot end yet; their producers " +
					"are fenced, and the next start fences all transactional producers again; check for offline partitions or a full disk")
				return
			}
		}
		c.Logger.Info("the data directory is restored: aborted its open transactions and fenced its transactional producers")
	}
	if c.UnrecordedLoss == nil {
		c.UnmarkRestored()
	}
}

// UnmarkRestored removes the mark of MarkRestored, if there is one.
func (c *Coordinators) UnmarkRestored() {
	if err := unmarkRestored(c.FS, c.Config.DataDir()); err != nil {
		c.Logger.Warn("cannot remove the file that marks a restored data directory; the next start may fence all transactional producers", "err", err)
	}
}
