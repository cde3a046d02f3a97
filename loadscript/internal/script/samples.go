package script

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/saved"
)

// Limits of pools.
const (
	maxPool      = 1_000_000
	maxPoolBytes = 64 << 20
)

// recordChoices are the ways in which a file can delimit records.
var recordChoices = []string{"lines", "length", "whole"}

// layout describes how a file stores its records.
type layout struct {
	records  string // one of recordChoices
	header   *bool  // skip the first record; nil: only for CSV and TSV
	allowDir bool   // also accept a directory, with one record per file
}

// samples reads records from a file or directory under the script's directory.
func (h scriptDir) samples(name string, how layout) ([][]byte, error) {
	rel := path.Clean(strings.TrimPrefix(name, "//"))
	switch {
	case h.root == nil:
		return nil, errors.New("a script without a directory cannot read files")
	case strings.Contains(name, "://"):
		return nil, errors.New("must be a local file under the script's directory, not a URL")
	case strings.HasPrefix(name, "/") && !strings.HasPrefix(name, "//") || slices.Contains(strings.Split(name, "/"), ".."):
		return nil, errors.New("must be under the script's directory")
	case name == "" || strings.ContainsAny(name, "\x00\\"):
		return nil, errors.New("invalid file name")
	}
	f, err := h.root.Open(filepath.FromSlash(rel))
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return nil, errors.New("file not found: " + h.display(rel))
		}
		return nil, errors.New("cannot read it: " + reason(err))
	}
	defer f.Close()
	st, err := f.Stat()
	switch {
	case err == nil && st.IsDir() && how.allowDir:
		return h.readDir(rel)
	case err == nil && !st.Mode().IsRegular():
		return nil, errors.New("is not a file")
	}
	text, err := readBounded(f)
	if err != nil {
		return nil, err
	}
	return how.split(rel, text)
}

// split divides a file's content into records.
func (l layout) split(name string, text []byte) (pool [][]byte, err error) {
	switch l.records {
	case "whole":
		pool = [][]byte{text}
	case "length":
		pool, err = saved.Framed(text, maxPoolBytes)
	default:
		pool, err = saved.Samples(name, text, maxPoolBytes)
	}
	if err != nil {
		return nil, err
	}
	header := l.records == "lines" && saved.IsTable(name) && len(pool) > 1
	if l.header != nil {
		header = *l.header
	}
	if header {
		pool = pool[min(1, len(pool)):]
	}
	switch {
	case len(pool) == 0:
		return nil, errors.New("is empty")
	case len(pool) > maxPool:
		return nil, fmt.Errorf("has more than %s lines", plan.FormatCount(maxPool))
	}
	return pool, nil
}

// readDir reads each file of a directory as one record, in name order. It skips hidden files and subdirectories.
func (h scriptDir) readDir(name string) (pool [][]byte, err error) {
	files := h.root.FS()
	entries, err := fs.ReadDir(files, name)
	if err != nil {
		return nil, fmt.Errorf("cannot read it: %s", reason(err))
	}
	sum := 0
	for _, e := range entries {
		if !e.Type().IsRegular() || strings.HasPrefix(e.Name(), ".") {
			continue
		}
		if st, err := e.Info(); err == nil && st.Size() > int64(maxPoolBytes-sum) || len(pool) == maxPool {
			return nil, fmt.Errorf("the directory exceeds 64MiB or %s files", plan.FormatCount(maxPool))
		}
		text, err := fs.ReadFile(files, path.Join(name, e.Name()))
		if err != nil {
			return nil, fmt.Errorf("cannot read %s: %s", e.Name(), reason(err))
		}
		sum += len(text)
		pool = append(pool, text)
	}
	if len(pool) == 0 {
		return nil, errors.New("has no files")
	}
	return pool, nil
}

// content returns the raw content of a file under the script's directory.
func (h scriptDir) content(name string) ([]byte, error) {
	if h.root == nil {
		return nil, errors.New("a script without a directory cannot read files")
	}
	f, err := h.root.Open(filepath.FromSlash(path.Clean(strings.TrimPrefix(name, "//"))))
	if err != nil {
		return nil, fmt.Errorf("cannot read it: %s", reason(err))
	}
	defer f.Close() // read-only
	return readBounded(f)
}

// readBounded reads a whole file of at most maxPoolBytes.
func readBounded(f io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(f, maxPoolBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot read it: %s", reason(err))
	case len(text) > maxPoolBytes:
		return nil, errors.New("is larger than 64MiB")
	}
	return text, nil
}

func meanLength(pool [][]byte) int {
	sum := 0
	for _, p := range pool {
		sum += len(p)
	}
	return int(float64(sum)/float64(max(len(pool), 1)) + 0.5)
}
