package datafile

import (
	"fmt"
	"io"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
)

// Cursor cycles through the records of a file. While its user works on one chunk, a goroutine decodes the next one and
// exits. A Cursor is not safe for concurrent use.
type Cursor[T any] struct {
	path string
	// rewind starts a pass over the file.
	rewind  func() (decoder[T], error)
	decode  decoder[T]
	current chunk[T]
	ahead   chan chunk[T]
}

// decoder returns at least one record, or io.EOF. The records use the memory of the given slot, which is 0 or 1.
type decoder[T any] func(slot int) ([]T, error)

type chunk[T any] struct {
	records    []T
	slot, pass int
	err        error
}

func newCursor[T any](path string, rewind func() (decoder[T], error)) (*Cursor[T], error) {
	c := &Cursor[T]{path: path, rewind: rewind, ahead: make(chan chunk[T], 1)}
	c.readAhead(0, -1)
	c.Advance()
	return c, c.Err()
}

func (c *Cursor[T]) readAhead(slot, pass int) {
	next := chunk[T]{slot: slot, pass: pass, err: io.EOF}
	if c.decode != nil {
		next.records, next.err = c.decode(slot)
	}
	if next.err == io.EOF {
		next.pass++
		if c.decode, next.err = c.rewind(); next.err == nil {
			next.records, next.err = c.decode(slot)
		}
	}
	c.ahead <- next
}

// Record returns the current record, which is valid until Advance.
func (c *Cursor[T]) Record() *T { return &c.current.records[0] }

// Pass returns how often the file has started again.
func (c *Cursor[T]) Pass() int { return c.current.pass }

// Err returns why Advance has failed. The cursor then stays on the last record that it could read.
func (c *Cursor[T]) Err() error { return c.current.err }

// Advance moves to the next record, or from the last to the first.
func (c *Cursor[T]) Advance() {
	if len(c.current.records) > 1 {
		c.current.records = c.current.records[1:]
		return
	}
	if c.Err() != nil {
		return
	}
	next := <-c.ahead
	if next.err != nil {
		c.current.err = fmt.Errorf("%s: %w", c.path, next.err)
		return
	}
	c.current = next
	go c.readAhead(1-next.slot, next.pass)
}

// Rows opens an encoded Source that has a layout.
func Rows(encoded []byte) (*Cursor[[]byte], error) {
	s, err := Decode(encoded)
	if err != nil {
		return nil, err
	}
	var slots [2]inputfile.Chunk
	return newCursor(s.File.Path, func() (decoder[[]byte], error) {
		stream, err := inputfile.NewStream(io.NewSectionReader(s.File, 0, s.File.Size), *s.Layout)
		return func(slot int) ([][]byte, error) {
			err := stream.Next(&slots[slot])
			return slots[slot].Records, err
		}, err
	})
}

// Filter can change or omit a record before a Cursor has it. Its calls do not overlap.
type Filter func(*capture.Record) (keep bool, err error)

// Captured opens a Source that has a selection.
func Captured(s Source, filter Filter) (*Cursor[capture.Record], error) {
	var slots [2]recordChunk
	merger := capture.NewMerger(s.File, *s.Selection)
	return newCursor(s.File.Path, func() (decoder[capture.Record], error) {
		merger.Rewind()
		return func(slot int) ([]capture.Record, error) { return slots[slot].fill(merger, filter, s.Selection.Buffer) }, nil
	})
}

// recordChunk holds copies of captured records.
type recordChunk struct {
	records []capture.Record
	headers []capture.Header
	data    []byte
}

// fill replaces the records by the merger's next ones, of about the given size in total.
func (c *recordChunk) fill(m *capture.Merger, filter Filter, size int) ([]capture.Record, error) {
	const recordOverhead = 128
	c.records, c.headers, c.data = c.records[:0], c.headers[:0], c.data[:0]
	for size > 0 {
		r, err := m.Next()
		if err == io.EOF && len(c.records) > 0 {
			break
		}
		if err != nil {
			return nil, err
		}
		keep, err := filter(r)
		if err != nil {
			return nil, err
		}
		if !keep {
			continue
		}
		first := len(c.headers)
		for _, h := range r.Headers {
			c.headers = append(c.headers, capture.Header{Name: c.keep(h.Name), Value: c.keep(h.Value)})
		}
		c.records = append(c.records, capture.Record{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Due: r.Due,
			Key: c.keep(r.Key), Value: c.keep(r.Value), Headers: c.headers[first:]})
		size -= r.Size() + recordOverhead
	}
	return c.records, nil
}

// keep returns a copy that is nil only if data is.
func (c *recordChunk) keep(data []byte) []byte {
	if len(data) == 0 {
		return data
	}
	c.data = append(c.data, data...)
	return c.data[len(c.data)-len(data):]
}
