package script

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
)

// Limits of pools.
const (
	maxPool      = 1_000_000
	maxPoolBytes = 64 << 20
	// maxConvertedBytes limits a table that a script converts to JSON itself. A larger one seldom fits a pool once each row
	// has the names of the columns, and finding that out would take much of the script's time limit.
	maxConvertedBytes = maxPoolBytes / 2
)

// recordChoices are the ways in which a file can delimit records.
var recordChoices = []string{"lines", "length", "whole"}

var errLargeFile = fmt.Errorf("%w 64MiB", inputfile.ErrTooLarge)

// errNotTable rejects arguments that would have no effect.
var errNotTable = errors.New("json and skip apply only to the rows of a table, such as a .csv or .tsv file")

// samples reads records from a file or directory. notes are its guesses about a table.
func (h scriptDir) samples(how inputfile.Layout) (pool [][]byte, notes []string, err error) {
	f, err := h.openData(how.Name)
	if err != nil {
		return nil, nil, err
	}
	defer f.Close()
	st, err := f.Stat()
	isDir := err == nil && st.IsDir()
	isTable := !isDir && how.IsTable()
	switch {
	case !isTable && (how.JSON || how.Skip != nil):
		return nil, nil, errNotTable
	case isDir:
		pool, err = h.readDir(how.Name)
		return pool, nil, err
	case err == nil && !st.Mode().IsRegular():
		return nil, nil, errors.New("is not a file")
	case how.JSON && how.Header != nil && !*how.Header:
		return nil, nil, errors.New("json = True needs a header, which names the fields")
	case err == nil && (st.Size() > maxPoolBytes || (how.JSON && st.Size() > maxConvertedBytes)):
		return nil, nil, errLargeFile
	}
	text, err := readBounded(f)
	if how.Records == "lines" && bytes.Count(text, []byte("\n")) > maxPool+1 {
		// Splitting that many records could exceed the sandbox's time or memory.
		err = errLargeFile
	}
	if err == nil {
		pool, notes, err = how.Split(text, maxPoolBytes)
	}
	switch {
	case err != nil:
		return nil, nil, err
	case len(pool) == 0:
		return nil, nil, errors.New("is empty")
	case len(pool) > maxPool:
		return nil, nil, fmt.Errorf("%w %s lines", inputfile.ErrTooLarge, humanize.Count(maxPool))
	}
	return pool, notes, nil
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
			return nil, fmt.Errorf("the directory exceeds 64MiB or %s files", humanize.Count(maxPool))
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
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.New("is not a file")
	}
	return readBounded(f)
}

// readBounded reads a whole file of at most maxPoolBytes.
func readBounded(f io.Reader) ([]byte, error) {
	text, err := io.ReadAll(io.LimitReader(f, maxPoolBytes+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot read it: %s", reason(err))
	case len(text) > maxPoolBytes:
		return nil, errLargeFile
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
