package buckettest

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/streambus/streambus/broker/internal/base/bucket"
)

// Memory is a Store without I/O or goroutines, for simulations. The zero value is empty.
type Memory struct{ objects sync.Map }

// Put implements bucket.Store.
func (m *Memory) Put(ctx context.Context, name string, body bucket.Body) error {
	b, err := io.ReadAll(body.Reader)
	switch {
	case err != nil:
		return err
	case ctx.Err() != nil:
		return ctx.Err()
	case int64(len(b)) != body.Size || md5.Sum(b) != body.MD5:
		return fmt.Errorf("put %s: the body does not match its size or MD5", name)
	}
	m.objects.Store(name, b)
	return nil
}

// Get implements bucket.Store.
func (m *Memory) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	v, ok := m.objects.Load(name)
	switch {
	case ctx.Err() != nil:
		return nil, ctx.Err()
	case !ok:
		return nil, fmt.Errorf("get %s: %w", name, bucket.ErrNotFound)
	}
	b := v.([]byte)
	b = b[min(offset, int64(len(b))):]
	if length != bucket.ToEnd {
		b = b[:min(length, int64(len(b)))]
	}
	return io.NopCloser(bytes.NewReader(b)), nil
}

// List implements bucket.Store. Its order is fixed but not sorted, so that no test passes by relying on one.
func (m *Memory) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	type ranked struct {
		bucket.Object
		rank uint32
	}
	var found []ranked
	for name, b := range m.objects.Range {
		if name := name.(string); strings.HasPrefix(name, dir) {
			found = append(found, ranked{bucket.Object{Name: name, Size: int64(len(b.([]byte)))}, crc32.ChecksumIEEE([]byte(name))})
		}
	}
	slices.SortFunc(found, func(a, b ranked) int { return cmp.Compare(a.rank, b.rank) })
	for _, o := range found {
		if err := visit(o.Object); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Delete implements bucket.Store.
func (m *Memory) Delete(ctx context.Context, name string) error {
	if ctx.Err() == nil {
		m.objects.Delete(name)
	}
	return ctx.Err()
}
