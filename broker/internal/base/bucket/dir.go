package bucket

import (
	"bytes"
	"context"
	"crypto/md5"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// dir is a Store in a directory, typically on a network file system.
type dir struct {
	root  string
	slots chan struct{} // bounds the threads that a hung file system can block
}

// Dir returns the Store in a directory, which the first Put creates.
func Dir(root string) Store { return &dir{filepath.Clean(root), make(chan struct{}, 256)} }

var partialName = regexp.MustCompile(`^(.+)\.[A-Z2-7]{8}\.partial$`)

// Partial reports whether name is the temporary file of a Put into a directory, and for which object. A crash leaves
// such files behind, so List shows them and Delete removes them.
func Partial(name string) (object string, ok bool) {
	if m := partialName.FindStringSubmatch(name); m != nil {
		return m[1], true
	}
	return name, false
}

// cancelGrace is how long a cancelled call waits for its system calls. So only on a hung file system does any outlive
// the call, and with it the broker's Close.
const cancelGrace = 2 * time.Second

// await runs system calls, which cannot be interrupted, on another goroutine (O2).
func await[T any](ctx context.Context, d *dir, f func() (T, error)) (none T, err error) {
	if ctx.Err() != nil {
		return none, ctx.Err()
	}
	select {
	case d.slots <- struct{}{}:
	case <-ctx.Done():
		return none, ctx.Err()
	}
	var result T
	done := make(chan error, 1)
	go func() {
		defer func() { <-d.slots }()
		var err error
		result, err = f()
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
	}
	select {
	case <-done:
	case <-time.After(cancelGrace):
	}
	return none, ctx.Err()
}

func (d *dir) path(name string) string { return filepath.Join(d.root, filepath.FromSlash(name)) }

func (d *dir) Put(ctx context.Context, name string, body Body) error {
	if err := CheckName(name); err != nil {
		return err
	}
	lent := body.Lend()
	defer lent.Revoke()
	defer context.AfterFunc(ctx, lent.Revoke)()
	body.Reader = lent
	if _, err := await(ctx, d, func() (any, error) { return nil, d.write(ctx, d.path(name), body) }); err != nil {
		return fmt.Errorf("put %s: %w", name, err)
	}
	return nil
}

func (d *dir) write(ctx context.Context, file string, body Body) error {
	f, err := create(file + "." + rand.Text()[:8] + ".partial")
	if err != nil {
		return err
	}
	sum := md5.New()
	n, err := io.CopyBuffer(io.MultiWriter(f, sum), body.Reader, make([]byte, min(body.Size+1, 256<<10)))
	if err == nil && (n != body.Size || !bytes.Equal(sum.Sum(nil), body.MD5[:])) {
		err = errors.New("the body does not match its size or MD5")
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close(), ctx.Err()); err == nil {
		err = os.Rename(f.Name(), file)
	}
	if err != nil {
		os.Remove(f.Name())
		return err
	}
	// Any directory on the path may be new, also if a concurrent Put created it. Syncing a clean one costs little.
	for at := filepath.Dir(file); ; at = filepath.Dir(at) {
		if err := syncDir(at); err != nil {
			return err
		}
		if at == d.root {
			syncDir(filepath.Dir(at)) // it may be unreadable, but then the operator created the root
			return nil
		}
	}
}

// create makes a file and its directories. It retries because Delete removes empty directories.
func create(file string) (f *os.File, err error) {
	for range 8 {
		if err = os.MkdirAll(filepath.Dir(file), 0o750); err == nil {
			f, err = os.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return f, err
}

func syncDir(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

func (d *dir) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if err := CheckName(name); err != nil {
		return nil, err
	}
	f, err := await(ctx, d, func() (*os.File, error) { return os.Open(d.path(name)) }) // closed by its finalizer if abandoned
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNotFound
	}
	if err != nil {
		return nil, fmt.Errorf("get %s: %w", name, err)
	}
	if length == ToEnd {
		length = math.MaxInt64 - offset
	}
	return &fileReader{ctx: ctx, dir: d, file: f, section: io.NewSectionReader(f, offset, length)}, nil
}

// fileReader reads through a buffer of its own, because an abandoned read must not write to the caller's.
type fileReader struct {
	ctx     context.Context
	dir     *dir
	file    *os.File
	section *io.SectionReader
	buf     []byte
}

func (r *fileReader) Read(p []byte) (int, error) {
	size := min(len(p), 256<<10)
	if len(r.buf) < size {
		r.buf = make([]byte, size)
	}
	buf := r.buf[:size]
	n, err := await(r.ctx, r.dir, func() (int, error) { return r.section.Read(buf) })
	return copy(p, buf[:n]), err
}

func (r *fileReader) Close() error { return r.file.Close() }

func (d *dir) List(ctx context.Context, dir string, visit func(Object) error) error {
	entries, err := await(ctx, d, func() ([]Object, error) { return d.entries(dir) })
	if err != nil {
		return fmt.Errorf("list %s: %w", dir, err)
	}
	for _, e := range entries {
		if strings.HasSuffix(e.Name, "/") {
			err = d.List(ctx, e.Name, visit)
		} else {
			err = visit(e)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// entries lists one directory. The names of subdirectories end with a slash, which sorts them as S3 does.
func (d *dir) entries(dir string) (out []Object, err error) {
	all, err := os.ReadDir(d.path(dir))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	for _, e := range all {
		switch info, err := e.Info(); {
		case errors.Is(err, fs.ErrNotExist), dir == "" && e.Name() == "lost+found":
		case err != nil:
			return nil, err
		case e.IsDir():
			out = append(out, Object{Name: dir + e.Name() + "/"})
		default:
			out = append(out, Object{Name: dir + e.Name(), Size: info.Size()})
		}
	}
	slices.SortFunc(out, func(a, b Object) int { return strings.Compare(a.Name, b.Name) })
	return out, nil
}

func (d *dir) Delete(ctx context.Context, name string) error {
	if err := CheckName(name); err != nil {
		return err
	}
	_, err := await(ctx, d, func() (any, error) {
		if err := os.Remove(d.path(name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for at := path.Dir(name); at != "." && syscall.Rmdir(d.path(at)) == nil; {
			at = path.Dir(at)
		}
		return nil, nil
	})
	if err != nil {
		return fmt.Errorf("delete %s: %w", name, err)
	}
	return nil
}
