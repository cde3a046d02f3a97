// Package textfile reads the small text files that people write by hand: configuration, passwords, tokens and PEM.
//
// Editors add bytes that the author cannot see. This package removes UTF-8 byte-order marks, converts CRLF and CR line
// endings to LF, and rejects UTF-16 with an error that names the cause. Errors never quote a file's content.
package textfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/streambus/streambus/internal/text"
)

// MaxBytes is the size limit of a file. It stops a wrong path, such as a device or a log segment, from filling memory.
const MaxBytes = 16 << 20

// ErrEncoding reports content that is UTF-16 or binary.
var ErrEncoding = errors.New("it is not UTF-8")

// ErrBinary is the ErrEncoding of content that is not UTF-16 either.
var ErrBinary = fmt.Errorf("%w text, but binary", ErrEncoding)

// Decode returns b without byte-order marks and with LF line endings. It removes a mark at the start of any line,
// because concatenating files, as for a CA bundle, leaves marks there. Errors: ErrEncoding.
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
	if text.IsUTF16(b) {
		return nil, fmt.Errorf("%w, but probably UTF-16, which some editors call Unicode: save it as UTF-8", ErrEncoding)
	} else if bytes.IndexByte(b, 0) >= 0 {
		return nil, ErrBinary
	}
	out := make([]byte, 0, len(b))
	for line := range bytes.Lines(b) {
		for line := range bytes.SplitAfterSeq(line, []byte("\r")) {
			for bytes.HasPrefix(line, []byte(text.ByteOrderMark)) {
				line = line[len(text.ByteOrderMark):]
			}
			out = append(out, line...)
		}
	}
	return out, nil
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
	if errors.Is(err, ErrEncoding) || errors.Is(err, errLongLine) { // I/O errors name the file already
		err = fmt.Errorf("%s: %w", path, err)
	}
	return line, err
}

const maxLineBytes = 64 << 10

var errLongLine = errors.New("the first line is longer than 64 KiB")

// ReadLine is FirstLine for a stream. It does not wait for the end of the stream, so r may be a terminal or a pipe.
func ReadLine(r io.Reader) (string, error) {
	b, err := bufio.NewReaderSize(r, maxLineBytes).ReadSlice('\n')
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
