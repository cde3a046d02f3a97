package tier

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/broker/internal/tier/backup"
)

func TestBackupToAStoreThatDeniesMissingObjects(t *testing.T) {
	t.Parallel()
	store := buckettest.DenyMissing(new(buckettest.Memory))
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), eagerBackups...)
	b.RemoteTopic("orders", 3)
	harness.AwaitBackup(t, store, map[string]int64{"orders": 3})
	b.WantLog("the store denies access to a missing object")
}

// archive has moved the records to a cold storage class. They are readable only while restored is set.
type archive struct {
	bucket.Store
	restored bool
}

func (a archive) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	return a.Store.List(ctx, dir, func(o bucket.Object) error {
		o.Cold = strings.HasSuffix(o.Name, ".log")
		return visit(o)
	})
}

func (a archive) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if strings.HasSuffix(name, ".log") && !a.restored {
		return nil, errors.Join(bucket.ErrRejected, bucket.ErrArchived)
	}
	return a.Store.Get(ctx, name, offset, length)
}

// `bucket verify` reports archived objects. Audits and restores do not take them for lost.
func TestBackupWithArchivedObjects(t *testing.T) {
	t.Parallel()
	store := new(buckettest.Memory)
	b := harness.StartTiered(t, harness.MemDir(t), buckettest.Wrap(store), eagerBackups...)
	b.RemoteTopic("orders", 3)
	image := harness.AwaitBackup(t, store, map[string]int64{"orders": 3}).Image
	b.Stop()
	for _, x := range []struct{ report, restored, defects bool }{{true, false, true}, {true, true, false}, {false, false, false}} {
		r, err := backup.Verifier{Store: archive{store, x.restored}, Archived: x.report}.Verify(t.Context(), image)
		harness.Must(t, err)
		if len(r.Defects) > 0 != x.defects || x.defects && !errors.Is(r.Defects[0], bucket.ErrArchived) {
			t.Errorf("%+v: %v", x, r.Defects)
		}
	}
}
