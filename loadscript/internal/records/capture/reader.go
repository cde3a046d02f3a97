package capture

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"io"
)

// reader reads the frames or lines in a range of a file.
type reader struct {
	scanner *bufio.Scanner
	kcat    bool
	// start and end are the positions of the current frame or line in the file.
	start, end int64
	// count is the number of frames or lines that were read, including a faulty one.
	count int64
}

func newReader(file io.ReaderAt, kcat bool, start, end int64, buffer []byte) *reader {
	r := &reader{scanner: bufio.NewScanner(io.NewSectionReader(file, start, end-start)), kcat: kcat, end: start}
	split := splitFrame
	if kcat {
		split = bufio.ScanLines
	}
	r.scanner.Buffer(buffer, maxFrame)
	r.scanner.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		n, token, err := split(data, atEOF)
		r.end += int64(n)
		return n, token, err
	})
	return r
}

// next returns the next frame body or record line, which is valid until the next call, or io.EOF.
func (r *reader) next() ([]byte, error) {
	for {
		r.start, r.count = r.end, r.count+1
		found := r.scanner.Scan()
		err := r.scanner.Err()
		if errors.Is(err, bufio.ErrTooLong) {
			return nil, errTooLarge
		}
		if !found || err != nil {
			return nil, cmp.Or(err, io.EOF)
		}
		// kcat's own messages start with a percent sign. They are in the file if it ran with 2>&1 or in a container.
		if token := r.scanner.Bytes(); !r.kcat || (len(bytes.TrimSpace(token)) > 0 && token[0] != '%') {
			return token, nil
		}
	}
}

func (r *reader) decode(token []byte, record *Record) error {
	if r.kcat {
		return decodeKcat(token, record)
	}
	return decodeFrame(token, record)
}
