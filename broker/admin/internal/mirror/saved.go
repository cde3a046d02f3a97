package mirror

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"github.com/streambus/streambus/broker/admin/internal/layout"
	"github.com/twmb/franz-go/pkg/kgo"
)

// SavedLayout is the format of saved records, which `streambus topic produce --layout` reads.
const SavedLayout = `%o ` + layout.Exact

// savedFile is a file of records. It has its name only once it is durable and has been read back.
type savedFile struct {
	path   string
	file   *os.File
	out    *bufio.Writer
	format layout.Writer
	sum    hash.Hash
	line   []byte
}

// createSaved creates the directories too. Only the user can read them, since they hold a topic's records.
func createSaved(path string) (*savedFile, error) {
	format, err := layout.NewWriter(SavedLayout, "")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o700)
	}
	if err != nil {
		return nil, err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".partial-*")
	if err != nil {
		return nil, err
	}
	return &savedFile{path: path, file: file, out: bufio.NewWriter(file), format: format, sum: sha256.New()}, nil
}

func (f *savedFile) add(r *kgo.Record) error {
	f.line = f.format(f.line[:0], r)
	digest(f.sum, f.line)
	_, err := f.out.Write(f.line)
	return err
}

// digest adds a line without its offset, which a reader ignores.
func digest(sum hash.Hash, line []byte) {
	_, rest, _ := bytes.Cut(line, []byte(" "))
	sum.Write(rest)
}

// commit makes the file durable under its name.
func (f *savedFile) commit() error {
	if err := errors.Join(f.out.Flush(), f.file.Sync()); err != nil {
		return err
	}
	if err := f.readBack(); err != nil {
		return fmt.Errorf("read %s back: %w", f.file.Name(), err)
	}
	if err := os.Rename(f.file.Name(), f.path); err != nil {
		return err
	}
	path, err := filepath.Abs(f.path)
	for dir := filepath.Dir(path); err == nil && dir != path; path, dir = dir, filepath.Dir(dir) { // any of them may be new
		var d *os.File
		if d, err = os.Open(dir); errors.Is(err, os.ErrPermission) {
			return nil // this process has not created it
		} else if err == nil {
			err = errors.Join(d.Sync(), d.Close())
		}
		if errors.Is(err, syscall.EINVAL) || errors.Is(err, syscall.EROFS) { // nor anything on a read-only file system
			return nil
		}
	}
	return err
}

func (f *savedFile) readBack() error {
	if _, err := f.file.Seek(0, io.SeekStart); err != nil {
		return err
	}
	in, err := layout.NewReader(f.file, SavedLayout, nil)
	sum := sha256.New()
	for err == nil {
		var r *kgo.Record
		if r, err = in.Read(); err == nil {
			f.line = f.format(f.line[:0], r)
			digest(sum, f.line)
		}
	}
	switch {
	case err != io.EOF:
		return err
	case !bytes.Equal(sum.Sum(nil), f.sum.Sum(nil)):
		return errors.New("it has other records than were written")
	}
	return nil
}

// close removes the file unless it is committed.
func (f *savedFile) close() {
	_ = f.file.Close()           // commit has synced it
	_ = os.Remove(f.file.Name()) // fails after the rename
}
