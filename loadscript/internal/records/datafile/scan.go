package datafile

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
)

// Source says how to read a file.
type Source struct {
	File File
	// Layout is nil for a capture.
	Layout *inputfile.Layout
	// Selection is the topic of a capture that a Cursor reads.
	Selection *capture.Selection
}

// Encode returns the source in the form that Rows and Decode take. Equal sources have equal encodings.
func (s Source) Encode() []byte {
	// Marshal cannot fail on these types.
	data, _ := json.Marshal(s)
	return data
}

// Decode is the inverse of Source.Encode.
func Decode(encoded []byte) (s Source, err error) {
	err = json.Unmarshal(encoded, &s)
	return s, err
}

// Summary is the result of a scan.
type Summary struct {
	// Problem says why the file is refused, as the predicate of a sentence. It is empty for a valid file.
	Problem string
	// Capture describes a capture. The other fields describe a file with a layout.
	Capture *capture.Index

	Records, Bytes int64
	Largest        int
	// Documents says that all records are JSON objects or arrays.
	Documents bool
	// Types holds the type of each column of a table that is converted to JSON.
	Types map[string]string
	Notes []string
}

// Scan reads the whole file. After each read, it calls progress with the fraction that is done.
func Scan(ctx context.Context, source Source, progress func(done float64)) (s Summary) {
	file := &watchedFile{ctx: ctx, file: source.File, total: source.File.Size, progress: progress}
	var err error
	if source.Layout == nil {
		s.Capture, err = capture.Scan(file, source.File.Size)
	} else {
		err = s.scanRows(file, *source.Layout)
	}
	if err != nil {
		return Summary{Problem: err.Error()}
	}
	return s
}

func (s *Summary) scanRows(file *watchedFile, layout inputfile.Layout) error {
	open := func() (*inputfile.Stream, error) {
		return inputfile.NewStream(io.NewSectionReader(file, 0, file.file.Size), layout)
	}
	stream, err := open()
	if err != nil {
		return err
	}
	first := stream
	if layout.JSON {
		file.total *= 2
		if s.Types, err = first.InferTypes(); err != nil {
			return err
		}
		layout.Types = s.Types
		if stream, err = open(); err != nil {
			return err
		}
	}
	var chunk inputfile.Chunk
	s.Documents = true
	for err = stream.Next(&chunk); err == nil; err = stream.Next(&chunk) {
		for _, record := range chunk.Records {
			s.Records, s.Bytes, s.Largest = s.Records+1, s.Bytes+int64(len(record)), max(s.Largest, len(record))
			s.Documents = s.Documents && (layout.JSON || inputfile.IsDocument(record))
		}
	}
	s.Notes = first.Notes()
	switch {
	case err != io.EOF:
		return err
	case s.Records == 0:
		return errors.New("is empty")
	}
	return nil
}

// watchedFile reports the progress of a scan, and ends it with its context.
type watchedFile struct {
	ctx         context.Context
	file        File
	read, total int64
	progress    func(float64)
}

func (w *watchedFile) ReadAt(p []byte, at int64) (int, error) {
	if w.ctx.Err() != nil {
		return 0, context.Cause(w.ctx)
	}
	n, err := w.file.ReadAt(p, at)
	w.read += int64(n)
	w.progress(min(float64(w.read)/float64(max(w.total, 1)), 1))
	return n, err
}

// Progress returns a function that prints the progress of a long task every two seconds.
func Progress(w io.Writer, task string) func(done float64) {
	start := time.Now()
	printed := start
	return func(done float64) {
		if time.Since(printed) < 2*time.Second || done <= 0 {
			return
		}
		printed = time.Now()
		left := time.Duration(float64(printed.Sub(start)) * (1 - done) / done)
		fmt.Fprintf(w, "%s: %.0f %%, about %s left\n", task, 100*done, left.Round(time.Second))
	}
}
