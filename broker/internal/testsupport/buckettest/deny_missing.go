package buckettest

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/streambus/streambus/broker/internal/base/bucket"
)

// DenyMissing returns a store that denies access to missing objects, as older Ceph does if its policy limits listings
// to a prefix.
func DenyMissing(s bucket.Store) bucket.Store { return denyMissing{s} }

type denyMissing struct{ bucket.Store }

func (s denyMissing) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	r, err := s.Store.Get(ctx, name, offset, length)
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, fmt.Errorf("get %s: %w", name, bucket.ErrRejected)
	}
	return r, err
}
