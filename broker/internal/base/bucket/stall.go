package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// ErrStalled means that a request was cancelled because it made no progress.
var ErrStalled = errors.New("the store did not respond")

const (
	stallTimeout = 30 * time.Second
	// An upload shows no progress while the socket's buffer drains, so it gets that time in addition.
	socketBytes = 4 << 20
	slowestLink = 32 << 10 // bytes per second
)

// CancelStalled returns a Store that fails a request with ErrStalled once it has transferred nothing for 30 s. A slow
// request may take any time, and so may the caller between two reads or in a listing's visitor.
func CancelStalled(s Store) Store { return watchedStore{s} }

type watchedStore struct{ store Store }

// watchdog cancels a request when its timer fires.
type watchdog struct {
	*time.Timer
	ctx    context.Context
	cancel context.CancelCauseFunc
	what   string
}

func watch(ctx context.Context, what string) *watchdog {
	w := &watchdog{what: what}
	w.ctx, w.cancel = context.WithCancelCause(ctx)
	w.Timer = time.AfterFunc(stallTimeout, func() { w.cancel(ErrStalled) })
	return w
}

func (w *watchdog) close() {
	w.Stop()
	w.cancel(nil)
}

// explain replaces the error of a request that the watchdog has cancelled.
func (w *watchdog) explain(err error) error {
	if err != nil && err != io.EOF && errors.Is(context.Cause(w.ctx), ErrStalled) {
		return fmt.Errorf("%s: %w", w.what, ErrStalled)
	}
	return err
}

func (s watchedStore) Put(ctx context.Context, name string, body Body) error {
	w := watch(ctx, "put "+name)
	defer w.close()
	body.Reader = &watchedUpload{r: body.Reader, w: w}
	return w.explain(s.store.Put(w.ctx, name, body))
}

type watchedUpload struct {
	r    io.Reader
	w    *watchdog
	sent int64
}

func (u *watchedUpload) Read(p []byte) (int, error) {
	n, err := u.r.Read(p)
	u.sent += int64(n)
	u.w.Reset(stallTimeout + time.Duration(min(u.sent, socketBytes)/slowestLink)*time.Second)
	return n, err
}

func (s watchedStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	w := watch(ctx, "get "+name)
	body, err := s.store.Get(w.ctx, name, offset, length)
	w.Stop()
	if err != nil {
		defer w.close()
		return nil, w.explain(err)
	}
	return watchedDownload{body, w}, nil
}

type watchedDownload struct {
	body io.ReadCloser
	w    *watchdog
}

func (d watchedDownload) Read(p []byte) (int, error) {
	d.w.Reset(stallTimeout)
	defer d.w.Stop()
	n, err := d.body.Read(p)
	return n, d.w.explain(err)
}

func (d watchedDownload) Close() error {
	defer d.w.close()
	return d.body.Close()
}

func (s watchedStore) List(ctx context.Context, dir string, visit func(Object) error) error {
	w := watch(ctx, "list /"+dir)
	defer w.close()
	return w.explain(s.store.List(w.ctx, dir, func(o Object) error {
		w.Stop()
		defer w.Reset(stallTimeout)
		return visit(o)
	}))
}

func (s watchedStore) Delete(ctx context.Context, name string) error {
	w := watch(ctx, "delete "+name)
	defer w.close()
	return w.explain(s.store.Delete(w.ctx, name))
}
