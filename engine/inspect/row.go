package inspect

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/engine/disk"
)

// Row is one item of a file's content.
type Row struct {
	File   string
	Kind   string // one lower-case word; all rows of a kind have the same fields, but for those that Options add
	Fields []Field
}

// Field is a named value: an int64, a uint64, a string, a bool, Millis, Bytes, or a Phrase.
type Field struct {
	Name  string
	Value any
}

// Millis is Unix time in milliseconds. A negative value means none.
type Millis int64

// Phrase is text with spaces. It is the last field of its row.
type Phrase string

// Bytes is raw content; nil means null. It is valid only during the call.
type Bytes []byte

// Finding reports corruption, or a note.
type Finding struct {
	Damage      bool // true for corruption, false for a note
	File        string
	Lo, Hi      int64        // bytes [Lo, Hi) of the file
	First, Next batch.Offset // offsets [First, Next) may be affected; both are NoOffset if none are, or if they are unknown
	What        string       // what was found, and what to do
}

// Sink receives rows and findings. An error from it aborts the inspection and is returned.
type Sink interface {
	Row(Row) error
	Finding(Finding) error
}

// Options selects what is read and reported.
type Options struct {
	Verify      bool         // report only findings, and check directories as a whole
	Plan        bool         // with Verify, also a row for each step of the next start's recovery
	Online      bool         // an engine is running, so the segments may be ahead of the commit log
	Records     bool         // a row for each record
	Values      bool         // keys, values and headers too
	From        batch.Offset // omit batches, records and index entries below this offset
	Max         int64        // maximum rows per file; 0 for no limit
	Compacted   bool         // the logs are compacted, so offset gaps are not corruption
	DecodeLimit int          // maximum decompressed size of one batch's records in bytes; default 64 MiB
	// Progress, if not nil, is called after about every MiB of a file.
	Progress func(file string, done, total int64)
}

// The bounds of V2.
const (
	// MaxBatch is the largest batch, in bytes, of which more than the CRC is checked.
	MaxBatch = 64 << 20
	// MaxLogs is the most logs in a checkpoint that can be verified against their directories.
	MaxLogs = 1 << 20

	defaultDecodeLimit = 64 << 20
)

// errEnough ends a file when Options.Max rows are shown.
var errEnough = errors.New("enough rows")

// run is one call of Path or File.
type run struct {
	d     disk.FS
	o     Options
	sink  Sink
	rows  int64 // of the current file
	quiet bool  // findings are dropped
}

// These types group a run's methods by the kind of file.
type (
	snapshots   struct{ *run }
	seals       struct{ *run }
	indexes     struct{ *run } // of offsets, times and aborted transactions
	checkpoints struct{ *run } // and log.meta
	dirs        struct{ *run }
)

func (r *run) show() bool { return !r.o.Verify }

func (r *run) row(file, kind string, fields ...Field) error {
	if r.o.Max > 0 && r.rows >= r.o.Max {
		return errEnough
	}
	r.rows++
	return r.sink.Row(Row{File: file, Kind: kind, Fields: fields})
}

// location identifies the bytes and offsets of a finding.
type location struct {
	file        string
	lo, hi      int64
	first, next batch.Offset
}

func at(file string, lo, hi int64) location {
	return location{file, lo, hi, batch.NoOffset, batch.NoOffset}
}

func (p location) offsets(first, next batch.Offset) location {
	p.first, p.next = first, next
	return p
}

func (r *run) corrupt(p location, format string, args ...any) error {
	return r.find(true, p, format, args)
}
func (r *run) note(p location, format string, args ...any) error {
	return r.find(false, p, format, args)
}

// report reports corruption if the data was durable, and a note otherwise.
func (r *run) report(durable bool, p location, format string, args ...any) error {
	return r.find(durable, p, format, args)
}

func (r *run) find(corrupt bool, p location, format string, args []any) error {
	if r.quiet {
		return nil
	}
	return r.sink.Finding(Finding{
		Damage: corrupt, File: p.file, Lo: p.lo, Hi: p.hi, First: p.first, Next: p.next, What: fmt.Sprintf(format, args...),
	})
}

func hex32(v uint32) string { return fmt.Sprintf("%08x", v) }
func hex64(v uint64) string { return fmt.Sprintf("%016x", v) }

func state(ok bool) string {
	if ok {
		return "ok"
	}
	return "bad"
}
