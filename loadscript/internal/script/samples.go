package script

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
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
	header   *bool  // skip the first record; nil: only for a table
	allowDir bool   // also accept a directory, with one record per file

	// For a table: a .csv or .tsv file, or any file whose cells are used.
	skip   *int              // lines above the table; nil: look for the header
	json   bool              // convert each row to an object
	types  map[string]string // with json: by column name
	column string            // take only this column
}

// usesCells reports whether rows are split into cells.
func (l *layout) usesCells() bool { return l.json || l.column != "" }

// errNotTable rejects arguments that would have no effect.
var errNotTable = errors.New("json, column and skip apply only to the rows of a table, such as a .csv or .tsv file")

// samples reads records from a file or directory. notes are its guesses about a table.
func (h scriptDir) samples(name string, how layout) (pool [][]byte, notes []string, err error) {
	f, err := h.openData(name)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	st, err := f.Stat()
	isDir := err == nil && st.IsDir() && how.allowDir
	isTable := !isDir && how.records == "lines" && (saved.IsTable(name) || how.usesCells())
	switch {
	case !isTable && (how.usesCells() || how.skip != nil):
		return nil, nil, errNotTable
	case isDir:
		pool, err = h.readDir(name)
		return pool, nil, err
	case err == nil && !st.Mode().IsRegular():
		return nil, nil, errors.New("is not a file")
	}
	text, err := readBounded(f)
	if err == nil && isTable {
		pool, notes, err = how.splitTable(text)
	} else if err == nil {
		pool, err = how.split(name, text)
	}
	switch {
	case err != nil:
		return nil, nil, err
	case len(pool) == 0:
		return nil, nil, errors.New("is empty")
	case len(pool) > maxPool:
		return nil, nil, fmt.Errorf("has more than %s lines", plan.FormatCount(maxPool))
	}
	return pool, notes, nil
}

// split divides the content of a file that is not a table into records.
func (l *layout) split(name string, text []byte) (pool [][]byte, err error) {
	switch l.records {
	case "whole":
		pool = [][]byte{text}
	case "length":
		pool, err = saved.Framed(text, maxPoolBytes)
	default:
		pool, err = saved.Samples(name, text, maxPoolBytes)
	}
	if l.header != nil && *l.header {
		pool = pool[min(1, len(pool)):]
	}
	return pool, err
}

// splitTable returns a record for each row of a table, and the guesses that it made.
func (l *layout) splitTable(raw []byte) (pool [][]byte, notes []string, err error) {
	text, err := saved.Text(raw, maxPoolBytes)
	if err != nil {
		return nil, nil, err
	}
	header, skip := l.header == nil || *l.header, 0
	if l.skip != nil {
		skip = *l.skip
	} else if header {
		skip = saved.FindHeader
	}
	table := saved.NewTable(text, skip)
	if header {
		table.DropTotal()
	}
	switch {
	case l.json && !header:
		err = errors.New("json = True needs a header, which names the fields")
	case l.json:
		if err = saved.CheckUTF8(text); err == nil {
			pool, err = table.Objects(l.types, maxPoolBytes)
		}
	case l.column != "":
		pool, err = table.Column(l.column, header)
	default:
		pool, err = table.Rows()
		if header && len(pool) > 0 && (len(pool) > 1 || l.header != nil) { // by default, an only row is data
			pool = pool[1:]
		}
	}
	return pool, table.Notes, err
}

// readDir reads each file of a directory as one record, in name order. It skips hidden files and subdirectories.
func (h scriptDir) readDir(name string) (pool [][]byte, err error) {
	entries, err := fs.ReadDir(dataFS(h), name)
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
		text, err := fs.ReadFile(dataFS(h), name+"/"+e.Name())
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

// content returns the raw content of a data file.
func (h scriptDir) content(name string) ([]byte, error) {
	f, err := h.openData(name)
	if err != nil {
		return nil, err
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
