package inputfile

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/streambus/streambus/internal/textfile"
)

const (
	// chunkBytes is how much a Stream reads at once.
	chunkBytes = 256 << 10
	// maxStreamedRecord bounds the memory of a Stream.
	maxStreamedRecord = 32 << 20
)

// Stream yields the records of a file of any size. It cuts the file into chunks of whole records, and splits each as
// Layout.Split does, except that it does not look for a row of totals.
type Stream struct {
	in      io.Reader
	layout  Layout
	size    int
	isTable bool
	// rest is the incomplete record after the last chunk, and offset and lines count what precedes it.
	rest          []byte
	offset, lines int
	ended         bool
	// skipFirst says that the next record is a header.
	skipFirst bool
	table     *Table
	documents *documentStream
}

// Chunk holds consecutive records. Stream.Next reuses its memory.
type Chunk struct {
	Records [][]byte
	data    []byte
}

// NewStream starts to read a file. With l.JSON, l.Types must be complete: see InferTypes.
func NewStream(file io.Reader, l Layout) (*Stream, error) {
	in := bufio.NewReaderSize(file, 64<<10)
	// Peek is short only at the end or on an error, which the next read repeats.
	head, _ := in.Peek(in.Size())
	if err := checkSupported(head); err != nil {
		return nil, err
	}
	if isGzip(head) {
		z, err := gzip.NewReader(in)
		if err != nil {
			return nil, fmt.Errorf("is a corrupt gzip file: %w", err)
		}
		in = bufio.NewReaderSize(z, in.Size())
		head, _ = in.Peek(in.Size())
	}
	s := &Stream{in: in, layout: l, size: chunkBytes, isTable: l.IsTable()}
	s.skipFirst = !l.JSON && ((l.Header == nil && s.isTable) || (l.Header != nil && *l.Header))
	if l.Records == "length" {
		return s, nil
	}
	s.in = textfile.NewReader(in)
	if !s.isTable {
		s.documents = newDocumentStream(s.in, textfile.ToUTF8(head))
	}
	return s, nil
}

// Next fills c with at least one record, or returns io.EOF.
func (s *Stream) Next(c *Chunk) error {
	for c.Records = c.Records[:0]; len(c.Records) == 0; {
		if err := s.split(c); err != nil {
			return err
		}
		if s.skipFirst && len(c.Records) > 0 {
			c.Records, s.skipFirst = c.Records[1:], false
		}
	}
	return nil
}

// Notes returns the guesses about a table so far.
func (s *Stream) Notes() []string {
	if s.table == nil {
		return nil
	}
	return s.table.Notes
}

// InferTypes reads the whole table, instead of Next, and returns the type of each column.
func (s *Stream) InferTypes() (map[string]string, error) {
	var c Chunk
	for {
		err := s.read(&c)
		if err == nil {
			err = s.table.infer(s.layout.Types)
		}
		if err == io.EOF && s.table != nil {
			return s.table.types(s.layout.Types), nil
		}
		if err != nil {
			return nil, err
		}
	}
}

func (s *Stream) split(c *Chunk) (err error) {
	if s.documents != nil {
		return s.documents.next(c)
	}
	if err := s.read(c); err != nil {
		return err
	}
	switch l := &s.layout; {
	case l.Records == "length":
		c.Records, _ = appendFrames(c.Records, c.data)
	case !s.isTable:
		c.Records = appendLines(c.Records, c.data)
	case l.JSON:
		if err = checkUTF8(s.table.text, s.table.above+1); err == nil {
			c.Records, err = s.table.objects(l.Types, math.MaxInt)
		}
	default:
		c.Records, err = s.table.Rows()
	}
	return err
}

// read fills c.data with the text of whole records, and points the table at it.
func (s *Stream) read(c *Chunk) error {
	data, end := append(c.data[:0], s.rest...), 0
	for end == 0 {
		switch {
		case s.ended && len(data) == 0:
			return io.EOF
		case s.layout.Records == "length" && (s.ended || len(data) >= maxStreamedRecord):
			return fmt.Errorf("the record at byte %d has no valid 4-byte big-endian length prefix", s.offset)
		case len(data) >= maxStreamedRecord:
			return fmt.Errorf("the record at byte %d does not end within %dMiB", s.offset, maxStreamedRecord>>20)
		}
		want := max(s.size, 2*len(data))
		for data = slices.Grow(data, want-len(data)); len(data) < want && !s.ended; {
			n, err := s.in.Read(data[len(data):want])
			data, s.ended = data[:len(data)+n], err == io.EOF
			if err != nil && !s.ended {
				return fmt.Errorf("cannot be read at byte %d: %w", s.offset+len(data), err)
			}
		}
		end = s.wholeRecords(c, data)
	}
	c.data, s.rest, s.offset = data[:end], append(s.rest[:0], data[end:]...), s.offset+end
	if s.isTable {
		return s.moveTable(c.data)
	}
	return nil
}

// wholeRecords returns the length of the complete records at the start of data.
func (s *Stream) wholeRecords(c *Chunk, data []byte) (end int) {
	switch {
	case s.layout.Records == "length":
		_, end = appendFrames(c.Records, data)
	case s.ended:
		end = len(data)
	case s.isTable:
		end, _ = eachRow(data, func([]byte) {})
	default:
		end = bytes.LastIndexByte(data, '\n') + 1
	}
	return end
}

func (s *Stream) moveTable(chunk []byte) (err error) {
	if s.table == nil {
		s.table = s.layout.newTable(chunk)
		if len(s.table.text) == 0 && !s.ended {
			return fmt.Errorf("has no table in its first %dKiB: remove the lines to skip", s.size>>10)
		}
		s.table.names, err = s.table.header()
	} else {
		s.table.text, s.table.above, s.table.continued = chunk, s.lines, true
	}
	s.lines += bytes.Count(chunk, []byte("\n"))
	if err == nil && s.ended {
		// This finds a quote that is never closed.
		_, err = s.table.Rows()
	}
	return err
}

// documentStream yields the documents or array elements of multi-line JSON.
type documentStream struct {
	limited *io.LimitedReader
	decoder *json.Decoder
	// arrays says that the file consists of arrays, and inArray that the decoder is within one.
	arrays, inArray bool
}

// newDocumentStream returns nil unless the head of the file is the start of multi-line JSON, or of one long array.
func newDocumentStream(in io.Reader, head []byte) *documentStream {
	head = bytes.TrimSpace(head)
	first, _, _ := bytes.Cut(head, []byte("\n"))
	if bytes.IndexAny(first, "{[") != 0 || json.Valid(first) || (head[0] == '{' && len(first) == len(head)) {
		return nil
	}
	var err error
	for d := json.NewDecoder(bytes.NewReader(head)); err == nil; {
		err = d.Decode(new(json.RawMessage))
	}
	// Lines such as "[info] started" only start like JSON.
	if _, invalid := errors.AsType[*json.SyntaxError](err); invalid && len(bytes.TrimSpace(first)) > 1 {
		return nil
	}
	limited := &io.LimitedReader{R: in}
	return &documentStream{limited: limited, decoder: json.NewDecoder(limited), arrays: head[0] == '['}
}

func (d *documentStream) next(c *Chunk) error {
	out := bytes.NewBuffer(c.data[:0])
	var document json.RawMessage
	for out.Len() < chunkBytes {
		d.limited.N = maxStreamedRecord
		at := d.decoder.InputOffset()
		err := d.decode(&document)
		switch {
		case d.limited.N == 0:
			return fmt.Errorf("the document at byte %d does not end within %dMiB", at, maxStreamedRecord>>20)
		case err == io.EOF && !d.inArray && len(c.Records) > 0:
			return nil
		case err == io.EOF && !d.inArray:
			return err
		case err != nil:
			return fmt.Errorf("is not valid JSON in the document at byte %d: %v", at, err)
		}
		start := out.Len()
		// Compact cannot fail on a decoded document.
		_ = json.Compact(out, document)
		c.data = out.Bytes()
		c.Records = append(c.Records, c.data[start:])
	}
	return nil
}

func (d *documentStream) decode(document *json.RawMessage) error {
	for d.arrays && (!d.inArray || !d.decoder.More()) {
		token, err := d.decoder.Token()
		if err != nil {
			return err
		}
		if !d.inArray && token != json.Delim('[') {
			return errors.New("only another array can follow an array")
		}
		d.inArray = !d.inArray
	}
	return d.decoder.Decode(document)
}
