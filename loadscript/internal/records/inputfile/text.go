package inputfile

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"regexp"
	"unicode/utf8"

	"github.com/streambus/streambus/internal/textfile"
)

// Text returns the content of a text file that decompresses to at most limit bytes. It converts the text to
// UTF-8, and turns line ends into line feeds if they are all carriage returns.
func Text(raw []byte, limit int) ([]byte, error) {
	raw, err := unpack(raw, limit)
	if err != nil {
		return nil, err
	}
	src := textfile.ToUTF8(raw)
	if !bytes.Contains(src, []byte("\n")) {
		src = bytes.ReplaceAll(src, []byte("\r"), []byte("\n"))
	}
	return src, nil
}

var separatorLine = regexp.MustCompile(`^"?(?i:sep)=([,;|\t])"?[,;]*\r?\n`)

// CutSeparatorLine removes a first line such as "sep=;", which tells Excel a table's delimiter. delimiter is 0 if there
// is no such line.
func CutSeparatorLine(src []byte) (rest []byte, delimiter rune) {
	m := separatorLine.FindSubmatch(src)
	if m == nil {
		return src, 0
	}
	return src[len(m[0]):], rune(m[1][0])
}

// CheckUTF8 reports the first line that is not UTF-8. A file in a legacy code page would otherwise lose characters
// silently.
func CheckUTF8(text []byte) error { return checkUTF8(text, 1) }

// checkUTF8 is CheckUTF8 for text that starts in the given line.
func checkUTF8(text []byte, line int) error {
	if utf8.Valid(text) {
		return nil
	}
	for rest := text; ; {
		r, n := utf8.DecodeRune(rest)
		if r == utf8.RuneError && n <= 1 {
			return fmt.Errorf("is not UTF-8 in line %d (byte 0x%02x): save it as UTF-8", line, rest[0])
		}
		if r == '\n' {
			line++
		}
		rest = rest[n:]
	}
}

// unsupportedFormats are recognized by their magic bytes.
var unsupportedFormats = []struct{ magic, name string }{
	{"\x28\xb5\x2f\xfd", "zstd"}, {"BZh", "bzip2"}, {"\xfd7zXZ", "xz"}, {"PK\x03\x04", "a zip archive or a spreadsheet file"},
	{"\x04\x22\x4d\x18", "lz4"}, {"PAR1", "Parquet"}, {"Obj\x01", "Avro's container format"},
}

// unpack decompresses gzip, up to limit bytes, and rejects other container formats by name.
func unpack(raw []byte, limit int) ([]byte, error) {
	if err := checkSupported(raw); err != nil {
		return nil, err
	}
	if !isGzip(raw) {
		return raw, nil
	}
	z, err := gzip.NewReader(bytes.NewReader(raw))
	if err != nil {
		return nil, fmt.Errorf("is a corrupt gzip file: %w", err)
	}
	text, err := io.ReadAll(io.LimitReader(z, int64(limit)+1))
	if err != nil {
		return nil, fmt.Errorf("is a corrupt gzip file: %w", err)
	}
	if len(text) > limit {
		return nil, fmt.Errorf("%w %dMiB when decompressed", ErrTooLarge, limit>>20)
	}
	return text, nil
}

// ErrTooLarge starts the error of a file that exceeds a limit on its size, and that a Stream can still read.
var ErrTooLarge = errors.New("is larger than")

func isGzip(head []byte) bool { return bytes.HasPrefix(head, []byte("\x1f\x8b")) }

func checkSupported(head []byte) error {
	for _, p := range unsupportedFormats {
		if bytes.HasPrefix(head, []byte(p.magic)) {
			return fmt.Errorf("is %s: extract it first, or save it as text with one record per line", p.name)
		}
	}
	return nil
}
