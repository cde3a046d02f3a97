package tier

import (
	"errors"
	"testing"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
)

func TestOnlyTheClustersBucketHasDefects(t *testing.T) {
	image := &meta.Image{ClusterID: meta.UUID{1}}
	for name, owner := range map[string]meta.UUID{"an unmounted": {}, "another cluster's": {2}, "the cluster's": image.ClusterID} {
		m := &Manager{Reader: &Reader{store: bucket.Dir(t.TempDir()), image: func() *meta.Image { return image }}}
		if owner != (meta.UUID{}) {
			cluster := format.Cluster{ID: owner.String()}
			if err := m.store.Put(t.Context(), format.ClusterName, bucket.Bytes(cluster.Encode())); err != nil {
				t.Fatal(err)
			}
		}
		err := m.confirmDefect(t.Context(), &backup.Defect{Object: "a.manifest", Err: bucket.ErrNotFound})
		if _, defect := errors.AsType[*backup.Defect](err); err == nil || defect != (owner == image.ClusterID) {
			t.Errorf("an object that is missing in %s bucket: %v", name, err)
		}
	}
}
