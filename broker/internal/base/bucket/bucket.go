// Package bucket is the object store behind tiered storage: an S3-compatible service, or a directory.
//
// A Store makes one attempt per call. Callers retry, and add timeouts with CancelStalled.
//
// # Invariants
//
//	O1  An object is visible whole or not at all, and is durable once Put returns nil. A Put or Delete that returns an
//	    error may still have taken effect, even later.
//	O2  Every call returns soon after its context ends, and Put never reads its body after it has returned.
//	O3  No error, log line or Location shows a credential.
//	O4  Only RoleCredentials contact a cloud's metadata service.
//	O5  A response counts only if it has the form that S3 gives it. Any other is an error, and never ErrNotFound.
package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"sync"
)

// Store holds immutable objects. Names are slash-separated paths. It is safe for concurrent use.
type Store interface {
	// Put stores an object. It fails if the body does not match its size or, as far as the service checks, its MD5.
	Put(ctx context.Context, name string, body Body) error
	// Get reads length bytes at offset, or all from there if length is ToEnd. The reader ends early if the object does,
	// and is valid until ctx ends. The error wraps ErrNotFound if the object does not exist.
	Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error)
	// List calls visit for each object below dir, which is empty or ends with a slash, in any order. It
	// stops at the first error. visit may delete objects.
	List(ctx context.Context, dir string, visit func(Object) error) error
	// Delete removes an object. It is no error if there is none.
	Delete(ctx context.Context, name string) error
}

// ToEnd is the length that makes Get read the rest of an object.
const ToEnd = -1

// Object is an entry of a listing.
type Object struct {
	Name string
	Size int64
	Cold bool // it is in a storage class from which it must be restored before it can be read
}

// Body is the content of an object. Put consumes its Reader, so a retry needs a new one.
type Body struct {
	Reader io.Reader
	Size   int64
	MD5    [md5.Size]byte
}

// Bytes returns the Body that holds b.
func Bytes(b []byte) Body { return Body{bytes.NewReader(b), int64(len(b)), md5.Sum(b)} }

var (
	// ErrNotFound means that an object does not exist.
	ErrNotFound = errors.New("object not found")
	// ErrSize means that an object is shorter or longer than the caller expects.
	ErrSize = errors.New("object has the wrong size")
	// ErrRejected means that the store works, but rejects the request: the bucket is gone, or access is denied.
	ErrRejected = errors.New("the store rejected the request")
	// ErrArchived means that an object exists, but cannot be read until it is restored. It comes with ErrRejected.
	ErrArchived = errors.New("the object is archived; restore it in the store, and remove the lifecycle rule that archives objects")
	// ErrThrottled means that the store asks for a lower request rate.
	ErrThrottled = errors.New("the store is throttling requests")
)

// ReadAll reads a whole object of at most limit bytes.
func ReadAll(ctx context.Context, s Store, name string, limit int64) ([]byte, error) {
	r, err := s.Get(ctx, name, 0, ToEnd)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	b, err := io.ReadAll(io.LimitReader(r, limit+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("read %s: %w", name, err)
	case int64(len(b)) > limit:
		return nil, fmt.Errorf("%w: %s has more than %d bytes", ErrSize, name, limit)
	}
	return b, nil
}

// ReadAt fills p with the object's bytes at offset.
func ReadAt(ctx context.Context, s Store, name string, p []byte, offset int64) error {
	r, err := s.Get(ctx, name, offset, int64(len(p)))
	if err != nil {
		return err
	}
	defer r.Close()
	if err := ReadFull(r, p); err != nil {
		return fmt.Errorf("read %s: %w", name, err)
	}
	return nil
}

// Confirm checks with one small request that an object exists and has a size, which must be positive. Errors: ErrNotFound,
// ErrSize, the store's.
func Confirm(ctx context.Context, s Store, name string, size int64) error {
	r, err := s.Get(ctx, name, size-1, 2)
	if err != nil {
		return err
	}
	defer r.Close()
	last, err := io.ReadAll(io.LimitReader(r, 2))
	if err == nil && len(last) != 1 {
		err = ErrSize
	}
	if err != nil {
		return fmt.Errorf("confirm %s: %w", name, err)
	}
	return nil
}

// ReadFull fills p from the result of Get. Unlike io.ReadFull, it tells a short object (ErrSize) from a broken connection.
func ReadFull(r io.Reader, p []byte) error {
	for len(p) > 0 {
		n, err := r.Read(p)
		switch p = p[n:]; {
		case err == nil || len(p) == 0:
		case err == io.EOF:
			return ErrSize
		default:
			return err
		}
	}
	return nil
}

// Objects lists all objects below dir, in byte order of their names.
func Objects(ctx context.Context, s Store, dir string) (all []Object, err error) {
	err = s.List(ctx, dir, func(o Object) error {
		all = append(all, o)
		return nil
	})
	slices.SortFunc(all, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return all, err
}

// CheckName returns an error if a Store must refuse the name of an object.
func CheckName(name string) error {
	if !fs.ValidPath(name) || name == "." {
		return fmt.Errorf("invalid object name %q", name)
	}
	return nil
}

// A Loan is a reader that a background goroutine may use until it is revoked (O2). The body of an upload can be
// memory-mapped, and the caller unmaps it when Put has returned.
type Loan struct {
	mu sync.Mutex
	r  io.Reader
}

// Lend returns a Loan of the body's reader.
func (b Body) Lend() *Loan { return &Loan{r: b.Reader} }

func (l *Loan) Read(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.r == nil {
		return 0, context.Canceled
	}
	return l.r.Read(p)
}

// Revoke waits for a running Read, and makes later ones fail.
func (l *Loan) Revoke() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.r = nil
}
