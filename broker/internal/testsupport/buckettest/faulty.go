// Package buckettest has the test support for object stores: one in memory, a wrapper that injects faults, and the
// contract that every store must meet.
package buckettest

import (
	"bytes"
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
)

// Op is a set of a Store's methods.
type Op uint8

// The methods.
const (
	Put Op = 1 << iota
	Get
	List
	Delete
	Any = Put | Get | List | Delete
)

// Fault says which calls misbehave, and how. Delay and Hang come first; a call continues when its fault is removed.
type Fault struct {
	Ops      Op
	Contains string // only names that contain this
	Times    int    // only this many calls; 0 means all

	Delay   time.Duration
	Hang    bool // block until the fault is removed or the context ends
	Fail    bool // return ErrInjected without effect
	Lie     bool // take effect, but return ErrInjected
	Drop    bool // report success without effect: a Put stores nothing, and a List is empty
	Corrupt bool // flip a bit in what Get returns
}

// ErrInjected is the error of a Fault.
var ErrInjected = errors.New("injected store failure")

// Call is a call that reached a Faulty.
type Call struct {
	Op             Op
	Name           string
	Offset, Length int64 // of a Get; Length is also the size of a Put
}

// Faulty is a Store that records calls and injects faults.
type Faulty struct {
	store bucket.Store

	mu     sync.Mutex
	faults []*injected
	calls  []Call
}

type injected struct {
	Fault
	used    int
	removed chan struct{}
}

// Wrap returns a Faulty without faults.
func Wrap(s bucket.Store) *Faulty { return &Faulty{store: s} }

// Inject adds a fault. Of several that match a call, the oldest applies. remove may be called more than once.
func (f *Faulty) Inject(fault Fault) (remove func()) {
	in := &injected{Fault: fault, removed: make(chan struct{})}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.faults = append(f.faults, in)
	return sync.OnceFunc(func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		f.faults = slices.DeleteFunc(f.faults, func(x *injected) bool { return x == in })
		close(in.removed)
	})
}

// Calls returns the calls so far, finished or not, of the given methods with a name that contains a string.
func (f *Faulty) Calls(ops Op, contains string) []Call {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.calls), func(c Call) bool { return !c.matches(ops, contains) })
}

func (c Call) matches(ops Op, contains string) bool {
	return c.Op&ops != 0 && strings.Contains(c.Name, contains)
}

func (f *Faulty) match(c Call) *injected {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.calls = append(f.calls, c)
	for _, in := range f.faults {
		if c.matches(in.Ops, in.Contains) && (in.Times == 0 || in.used < in.Times) {
			in.used++
			return in
		}
	}
	return &injected{}
}

func (f *Faulty) do(ctx context.Context, c Call, call func(corrupt bool) error) error {
	in := f.match(c)
	if in.Hang || in.Delay > 0 {
		var elapsed <-chan time.Time
		if !in.Hang {
			elapsed = time.After(in.Delay)
		}
		select {
		case <-elapsed:
		case <-in.removed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	if in.Fail {
		return ErrInjected
	}
	if in.Drop && c.Op != Get {
		return nil
	}
	if err := call(in.Corrupt); err != nil || !in.Lie {
		return err
	}
	return ErrInjected
}

// Put implements bucket.Store.
func (f *Faulty) Put(ctx context.Context, name string, body bucket.Body) error {
	return f.do(ctx, Call{Put, name, 0, body.Size}, func(bool) error { return f.store.Put(ctx, name, body) })
}

// Get implements bucket.Store.
func (f *Faulty) Get(ctx context.Context, name string, offset, length int64) (r io.ReadCloser, err error) {
	err = f.do(ctx, Call{Get, name, offset, length}, func(corrupt bool) (err error) {
		if r, err = f.store.Get(ctx, name, offset, length); err != nil || !corrupt {
			return err
		}
		defer r.Close()
		b, err := io.ReadAll(r)
		if len(b) > 0 {
			b[len(b)/2] ^= 1
		}
		r = io.NopCloser(bytes.NewReader(b))
		return err
	})
	if err != nil && r != nil {
		r.Close()
		return nil, err
	}
	return r, err
}

// List implements bucket.Store.
func (f *Faulty) List(ctx context.Context, dir string, visit func(bucket.Object) error) error {
	return f.do(ctx, Call{Op: List, Name: dir}, func(bool) error { return f.store.List(ctx, dir, visit) })
}

// Delete implements bucket.Store.
func (f *Faulty) Delete(ctx context.Context, name string) error {
	return f.do(ctx, Call{Op: Delete, Name: name}, func(bool) error { return f.store.Delete(ctx, name) })
}
