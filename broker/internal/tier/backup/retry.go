package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/streambus/streambus/broker/internal/bucket"
)

const (
	stallTimeout = 30 * time.Second // without progress
	maxAttempts  = 5
	firstBackoff = 200 * time.Millisecond
)

var errStalled = fmt.Errorf("the store did not respond for %v", stallTimeout)

// Retrying returns a Store for long jobs. It retries a request that fails or stalls, and resumes a download or a listing
// where it stopped. The body of a Put must come from bucket.Bytes.
func Retrying(s bucket.Store) bucket.Store { return retrying{s} }

type retrying struct{ store bucket.Store }

// watched returns a context that ends when its timer fires.
func watched(ctx context.Context, timeout time.Duration) (_ context.Context, _ *time.Timer, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(errStalled) })
	return ctx, timer, func() { timer.Stop(); cancel(nil) }
}

// retry calls f until it succeeds or says that its error is final.
func retry(ctx context.Context, f func() (final bool, err error)) error {
	for n := 1; ; n++ {
		final, err := f()
		if err == nil || final || n == maxAttempts || errors.Is(err, bucket.ErrNotFound) {
			return err
		}
		select {
		case <-time.After(firstBackoff<<(n-1) + rand.N(firstBackoff)):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// explain replaces the error of a request that was cancelled because it stalled.
func explain(ctx context.Context, name string, err error) error {
	if err != nil && errors.Is(context.Cause(ctx), errStalled) {
		return fmt.Errorf("%s: %w", name, errStalled)
	}
	return err
}

func (r retrying) Put(ctx context.Context, name string, body bucket.Body) error {
	data := body.Reader.(io.ReaderAt)
	return retry(ctx, func() (bool, error) {
		ctx, _, stop := watched(ctx, stallTimeout+time.Duration(body.Size>>20)*time.Second)
		defer stop()
		body.Reader = io.NewSectionReader(data, 0, body.Size)
		return false, explain(ctx, name, r.store.Put(ctx, name, body))
	})
}

func (r retrying) Delete(ctx context.Context, name string) error {
	return retry(ctx, func() (bool, error) {
		ctx, _, stop := watched(ctx, stallTimeout)
		defer stop()
		return false, explain(ctx, name, r.store.Delete(ctx, name))
	})
}

func (r retrying) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	last := ""
	return retry(ctx, func() (refused bool, err error) {
		ctx, timer, stop := watched(ctx, stallTimeout)
		defer stop()
		err = r.store.List(ctx, dir, func(o bucket.Object) (err error) {
			timer.Stop()
			defer timer.Reset(stallTimeout)
			if o.Name > last {
				last, err = o.Name, visit(o)
			}
			refused = err != nil
			return err
		})
		return refused, explain(ctx, "list /"+dir, err)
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

	// the request in progress; body is nil if there is none
	body    io.ReadCloser
	request context.Context
	timer   *time.Timer
	stop    func()
}

func (d *download) Read(p []byte) (n int, err error) {
	err = retry(d.ctx, func() (_ bool, err error) {
		if d.body == nil {
			d.request, d.timer, d.stop = watched(d.ctx, stallTimeout)
			if d.body, err = d.store.Get(d.request, d.name, d.offset, d.left); err != nil {
				defer d.stop()
				d.body = nil
				return false, explain(d.request, d.name, err)
			}
		}
		d.timer.Reset(stallTimeout)
		n, err = d.body.Read(p)
		d.timer.Stop()
		if d.offset += int64(n); d.left != bucket.ToEnd {
			d.left -= int64(n)
		}
		if err == nil || err == io.EOF {
			return true, err
		}
		defer d.Close()
		if n > 0 {
			return true, nil
		}
		return false, explain(d.request, d.name, err)
	})
	return n, err
}

func (d *download) Close() error {
	if d.body != nil {
		d.body.Close()
		d.stop()
		d.body = nil
	}
	return nil
}
