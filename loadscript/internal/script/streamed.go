package script

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
)

// errUnscanned stops a script until its caller has scanned a file: see Options.DeferScans.
var errUnscanned = errors.New("a data file has not been scanned")

// locate returns a data file that the script may read, for the run to stream.
func (h scriptDir) locate(name string) (datafile.File, error) {
	f, err := h.openData(name)
	if err != nil {
		return datafile.File{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	onDisk, ok := f.(*os.File)
	if err != nil || !ok || !info.Mode().IsRegular() {
		return datafile.File{}, errors.New("is not a file")
	}
	return datafile.NewFile(resolved(onDisk.Name()), info), nil
}

// scan returns the summary of a data file. layout is nil for a capture.
func (s *session) scan(name string, layout *inputfile.Layout) (source datafile.Source, summary datafile.Summary, err error) {
	source.Layout = layout
	if source.File, err = s.dir.locate(name); err != nil {
		return source, summary, err
	}
	summary, known := s.opts.Scans[string(source.Encode())]
	if !known && s.opts.DeferScans {
		s.unscanned = &source
		return source, summary, errUnscanned
	}
	if !known {
		ctx, cancel := s.watch.WithLimit(context.Background(), s.opts.Timeout)
		defer cancel()
		summary = datafile.Scan(ctx, source, func(float64) {})
	}
	if summary.Problem != "" {
		err = errors.New(summary.Problem)
	}
	return source, summary, err
}

// loadedFile is a result of readFile.
type loadedFile struct {
	value plan.Value
	notes []string
}

// fileValue returns the records of a file as a pool. Calls that read a file in the same way share one copy of them.
func (s *session) fileValue(name string, how inputfile.Layout) (plan.Value, []string, error) {
	key, err := json.Marshal([]any{name, how})
	if err != nil {
		return plan.Value{}, nil, err
	}
	f, loaded := s.files[string(key)]
	if !loaded {
		f.value, f.notes, err = s.readFile(name, how)
	}
	if err == nil {
		s.files[string(key)] = f
	}
	return f.value, f.notes, err
}

// readFile returns the records of a file as a pool, which is streamed if the file is too large for the plan.
func (s *session) readFile(name string, how inputfile.Layout) (v plan.Value, notes []string, err error) {
	v, how.Name = plan.Value{Kind: plan.ValuePool, Path: name}, name
	v.Pool, notes, err = s.dir.samples(how)
	if !errors.Is(err, inputfile.ErrTooLarge) || how.Records == "whole" {
		v.Size = meanLength(v.Pool)
		v.Documents = !slices.ContainsFunc(v.Pool, func(record []byte) bool { return !inputfile.IsDocument(record) })
		return v, notes, err
	}
	source, summary, err := s.scan(name, &how)
	if err != nil {
		return v, nil, err
	}
	source.Layout.Types = summary.Types
	v.File = &plan.File{Records: summary.Records, Source: [][]byte{source.Encode()}}
	v.Size, v.Largest, v.Documents = meanSize(summary.Bytes, summary.Records), summary.Largest, summary.Documents
	return v, summary.Notes, nil
}

func meanSize(bytes, records int64) int { return int(max((bytes+records/2)/records, 1)) }

// rejectPath reports the error of the call's file. It returns an error only if the script must stop.
func (c *call) rejectPath(err error) error {
	if err == nil || errors.Is(err, errUnscanned) {
		return err
	}
	c.reject("path", fmt.Sprintf("%q: %v", diag.Clip(arg[string](c, "path"), 60), err), "", c.table.Example)
	return nil
}
