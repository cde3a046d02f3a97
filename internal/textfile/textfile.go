// Package textfile reads text as editors and shells save it.
//
// NewReader is the one place that knows byte-order marks and UTF-16. The other functions build on it, for the small
// files that people write by hand: configuration, passwords, tokens, schemas and PEM. They also convert CRLF and CR line
// endings to LF, and reject binary content. Errors never quote a file's content.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
)

// MaxBytes is the size limit of a file. It stops a wrong path, such as a device or a log segment, from filling memory.
const MaxBytes = 16 << 20

// ErrBinary reports content with a NUL byte, which no text has.
var ErrBinary = errors.New("it is binary, or UTF-16 without a byte-order mark, and not UTF-8 text")

// innerMarks matches the byte-order marks that concatenating files, as for a CA bundle, leaves at the start of a line.
var innerMarks = regexp.MustCompile(`(^|[\r\n])\x{feff}+`)

// Decode returns b in UTF-8, without byte-order marks and with LF line endings. Errors: ErrBinary.
func Decode(b []byte) ([]byte, error) {
	b, err := DecodeKeepingLineEndings(b)
	if err != nil {
		return nil, err
	}
	b = bytes.ReplaceAll(b, []byte("\r\n"), []byte("\n"))
	return bytes.ReplaceAll(b, []byte("\r"), []byte("\n")), nil
}

// DecodeKeepingLineEndings is Decode for a payload, in which CR and CRLF are data.
func DecodeKeepingLineEndings(b []byte) ([]byte, error) {
	b = ToUTF8(b)
	if bytes.IndexByte(b, 0) >= 0 {
		return nil, ErrBinary
	}
	return innerMarks.ReplaceAll(b, []byte("$1")), nil
}

// Read returns the decoded content of a file. Errors name the file.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, MaxBytes+1))
	if err != nil {
		return nil, err
	}
	if len(b) > MaxBytes {
		return nil, fmt.Errorf("%s: the file is larger than %d MiB: check the path", path, MaxBytes>>20)
	}
	if b, err = Decode(b); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return b, nil
}

// FirstLine returns the first line of a file without its line ending. It keeps spaces, which a password may contain.
func FirstLine(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	line, err := ReadLine(f)
	if errors.Is(err, ErrBinary) || errors.Is(err, errLongLine) { // I/O errors name the file already
		err = fmt.Errorf("%s: %w", path, err)
	}
	return line, err
}

const maxLineBytes = 64 << 10

var errLongLine = errors.New("the first line is longer than 64 KiB")

// ReadLine is FirstLine for a stream. It does not wait for the end of the stream, so r may be a terminal or a pipe.
func ReadLine(r io.Reader) (string, error) {
	b, err := bufio.NewReaderSize(NewReader(r), maxLineBytes).ReadSlice('\n')
	switch {
	case errors.Is(err, bufio.ErrBufferFull):
		return "", errLongLine
	case err != nil && !errors.Is(err, io.EOF):
		return "", err
	}
	b, err = Decode(b)
	line, _, _ := bytes.Cut(b, []byte("\n"))
	return string(line), err
}
