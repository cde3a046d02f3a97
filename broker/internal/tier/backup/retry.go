package backup

import (
	"context"
	"errors"
	"hash/maphash"
	"io"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/internal/sleep"
)

const (
	maxAttempts  = 5
	firstBackoff = 200 * time.Millisecond
)

// Retrying returns a Store for long jobs. It retries a request that fails or stalls, and resumes a download or a listing
// where it stopped. The body of a Put must come from bucket.Bytes.
func Retrying(s bucket.Store) bucket.Store { return retrying{bucket.CancelStalled(s)} }

type retrying struct{ store bucket.Store }

// retry calls f until it succeeds or says that its error is final.
func retry(ctx context.Context, f func() (final bool, err error)) error {
	for n := 1; ; n++ {
		final, err := f()
		if err == nil || final || n == maxAttempts || errors.Is(err, bucket.ErrNotFound) {
			return err
		}
		if err := sleep.For(ctx, firstBackoff<<(n-1)+rand.N(firstBackoff)); err != nil {
			return err
		}
	}
}

func (r retrying) Put(ctx context.Context, name string, body bucket.Body) error {
	data := body.Reader.(io.ReaderAt)
	return retry(ctx, func() (bool, error) {
		body.Reader = io.NewSectionReader(data, 0, body.Size)
		return false, r.store.Put(ctx, name, body)
	})
}

func (r retrying) Delete(ctx context.Context, name string) error {
	return retry(ctx, func() (bool, error) { return false, r.store.Delete(ctx, name) })
}

// List visits each object once. The order may differ between attempts, so it remembers a hash of every name.
func (r retrying) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	seed, visited := maphash.MakeSeed(), map[uint64]struct{}{}
	return retry(ctx, func() (refused bool, err error) {
		err = r.store.List(ctx, dir, func(o bucket.Object) error {
			hash := maphash.String(seed, o.Name)
			if _, again := visited[hash]; again {
				return nil
			}
			visited[hash] = struct{}{}
			err := visit(o)
			refused = err != nil
			return err
		})
		return refused, err
	})
}

func (r retrying) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	return &download{ctx: ctx, store: r.store, name: name, offset: offset, left: length}, nil
}

// download sends its request at the first Read, and again after a failure.
type download struct {
	ctx          context.Context
	store        bucket.Store
	name         string
	offset, left int64
	body         io.ReadCloser // of the request in progress, or nil
}

func (d *download) Read(p []byte) (n int, err error) {
	err = retry(d.ctx, func() (_ bool, err error) {
		if d.body == nil {
			if d.body, err = d.store.Get(d.ctx, d.name, d.offset, d.left); err != nil {
				return false, err
			}
		}
		n, err = d.body.Read(p)
		d.offset += int64(n)
		if d.left != bucket.ToEnd {
			d.left -= int64(n)
		}
		if err == nil || err == io.EOF {
			return true, err
		}
		d.Close()
		if n > 0 {
			return true, nil
		}
		return false, err
	})
	return n, err
}

func (d *download) Close() error {
	if d.body != nil {
		d.body.Close()
		d.body = nil
	}
	return nil
}
