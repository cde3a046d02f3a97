package layout

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"unicode/utf8"
)

// names are the fields' names in errors.
var names = map[byte]string{'t': "topic", 'k': "key", 'v': "value"}

// next reads a byte. In lines of text, it reads CRLF as a newline.
func (r *Reader) next() (byte, error) {
	c, err := r.in.ReadByte()
	if err != nil {
		return 0, err
	}
	r.at++
	if c == '\n' {
		r.line++
	}
	if c == '\r' && r.lines && r.startsWith("\n") {
		return r.next()
	}
	return c, nil
}

// take reads n bytes into buf. It grows buf as data arrives, so a false length allocates nothing.
func (r *Reader) take(n int64) error {
	r.buf = r.buf[:0]
	if n < 0 || n > maxField {
		return fmt.Errorf("invalid length of %d bytes: the limit is %d", n, maxField)
	}
	for left := int(n); left > 0; {
		b, err := r.in.Peek(min(left, r.in.Size()))
		if err != nil {
			return err
		}
		r.buf = append(r.buf, b...)
		r.skip(b)
		left = int(n) - len(r.buf)
	}
	return nil
}

// skip consumes bytes that were peeked.
func (r *Reader) skip(seen []byte) {
	r.at += int64(len(seen))
	r.line += bytes.Count(seen, []byte{'\n'})
	if _, err := r.in.Discard(len(seen)); err != nil {
		panic("discard peeked bytes: " + err.Error())
	}
}

func (r *Reader) exactly(text []byte) error {
	for r.buf = r.buf[:0]; len(r.buf) < len(text); {
		c, err := r.next()
		if err != nil {
			return fmt.Errorf("%q is missing: %w", text, err)
		}
		r.buf = append(r.buf, c)
	}
	if !bytes.Equal(r.buf, text) {
		return fmt.Errorf("found %q, but the layout has %q", r.buf, text)
	}
	return nil
}

// text reads a key, value or topic. size is -1 without a length prefix. The result is a copy, or nil for null.
func (r *Reader) text(f *field, size int64) (b []byte, err error) {
	if n, err := strconv.Atoi(f.arg); err == nil {
		size = int64(n)
	}
	switch {
	case f.arg == "quoted":
		return r.quoted()
	case f.arg == "json":
		err = r.json()
	case f.re != nil:
		err = r.matching(f)
	case size >= 0:
		err = r.take(size)
	default:
		err = r.until(f)
	}
	if err != nil {
		return nil, err
	}
	b = append([]byte{}, r.buf...)
	switch f.arg {
	case "hex":
		b, err = hex.AppendDecode([]byte{}, r.buf)
	case "base64":
		b, err = base64.StdEncoding.AppendDecode([]byte{}, r.buf)
	}
	if r.null != nil && (string(r.buf) == *r.null || err == nil && string(b) == *r.null) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("the %s is not valid %s: %w", names[f.verb], f.arg, err)
	}
	return b, nil
}

// until reads up to the field's delimiter, or to EOF if it has none.
func (r *Reader) until(f *field) error {
	r.buf = r.buf[:0]
	for {
		c, err := r.next()
		switch {
		case err == io.EOF && f.end == nil:
			return nil
		case err != nil:
			return fmt.Errorf("missing %q after the %s: %w", f.end, names[f.verb], err)
		case c == '\n' && f.line:
			return fmt.Errorf("missing %q after the %s; this line was not sent", f.end, names[f.verb])
		}
		r.buf = append(r.buf, c)
		if n := len(f.end); n > 0 && c == f.end[n-1] && bytes.HasSuffix(r.buf, f.end) {
			r.buf = r.buf[:len(r.buf)-n]
			return nil
		}
		if len(r.buf) > maxField {
			return fmt.Errorf("the %s has more than %d bytes", names[f.verb], maxField)
		}
	}
}

// quoted parses the output of quote.
func (r *Reader) quoted() ([]byte, error) {
	r.buf = r.buf[:0]
	for slash := false; ; {
		c, err := r.next()
		if err != nil {
			return nil, err
		}
		r.buf = append(r.buf, c)
		switch n := len(r.buf); {
		case r.buf[0] != '"':
			if string(r.buf) == "null" {
				return nil, nil
			}
			if !bytes.HasPrefix([]byte("null"), r.buf) {
				return nil, fmt.Errorf(`found %q, want "text" or null`, r.buf)
			}
		case c == '\n':
			return nil, errors.New("unterminated quoted string; write a newline in it as \\n")
		case n > 4*maxField: // each byte may be escaped as \xNN
			return nil, fmt.Errorf("a quoted string has more than %d bytes", maxField)
		case n > 1 && c == '"' && !slash:
			s, err := strconv.Unquote(string(r.buf))
			if err != nil {
				return nil, fmt.Errorf("invalid quoted string %.60q: the escapes are \\n, \\t, \\\", \\\\ and \\xNN", r.buf)
			}
			return []byte(s), nil
		default:
			slash = c == '\\' && !slash
		}
	}
}

// json reads one JSON value and compacts it.
func (r *Reader) json() error {
	r.buf = r.buf[:0]
	depth, inside, slash := 0, false, false
	for done := false; !done; {
		b, err := r.in.Peek(1)
		if err != nil && (err != io.EOF || len(r.buf) == 0 || depth > 0 || inside) {
			return err
		}
		if err == io.EOF {
			break // a number at the end of the input
		}
		c := b[0]
		space := c == ' ' || c == '\t' || c == '\n' || c == '\r'
		switch {
		case inside:
			if c == '"' && !slash {
				inside, done = false, depth == 0
			}
			slash = c == '\\' && !slash
		case space && len(r.buf) == 0: // leading whitespace
			r.skip(b)
			continue
		case c == '"' && (depth > 0 || len(r.buf) == 0):
			inside = true
		case (c == '{' || c == '[') && (depth > 0 || len(r.buf) == 0):
			depth++
		case (c == '}' || c == ']') && depth > 0:
			depth--
			done = depth == 0
		case depth == 0 && !isLiteralByte(c): // the end of a number, true, false or null
			if len(r.buf) == 0 {
				return fmt.Errorf("invalid JSON: unexpected %q", c)
			}
			done = true
			continue
		}
		r.skip(b)
		if len(r.buf) >= maxField {
			return fmt.Errorf("a JSON value has more than %d bytes", maxField)
		}
		r.buf = append(r.buf, c)
	}
	var out bytes.Buffer
	if err := json.Compact(&out, r.buf); err != nil {
		return fmt.Errorf("invalid JSON: %w", err)
	}
	r.buf = out.Bytes()
	return nil
}

func isLiteralByte(c byte) bool {
	return c >= '0' && c <= '9' || c >= 'a' && c <= 'z' || c == 'E' || c == '+' || c == '-' || c == '.'
}

// matching reads the prefix that the field's regular expression matches.
func (r *Reader) matching(f *field) error {
	ahead := &lookahead{r: r}
	at := f.re.FindReaderIndex(ahead)
	switch {
	case ahead.full:
		return fmt.Errorf("%s matches more than %d bytes for the %s", f.arg, r.in.Size(), names[f.verb])
	case at == nil:
		return fmt.Errorf("the %s does not match %s", names[f.verb], f.arg)
	}
	if err := r.take(int64(at[1])); err != nil {
		return err
	}
	if r.lines && bytes.HasSuffix(r.buf, []byte("\r")) && r.startsWith("\n") { // "." matches the first half of CRLF
		r.buf = r.buf[:len(r.buf)-1]
	}
	return nil
}

// lookahead peeks at runes without consuming them. It peeks no further than asked, because the input may be
// interactive.
type lookahead struct {
	r    *Reader
	at   int
	full bool // the buffer is exhausted
}

// ReadRune implements io.RuneReader.
func (a *lookahead) ReadRune() (rune, int, error) {
	for n := 1; ; n++ {
		b, err := a.r.in.Peek(a.at + n)
		a.full = a.full || err == bufio.ErrBufferFull
		if err != nil && len(b) <= a.at {
			return 0, 0, err
		}
		if b = b[a.at:]; err != nil || utf8.FullRune(b) {
			c, size := utf8.DecodeRune(b)
			a.at += size
			return c, size, nil
		}
	}
}

// The sizes of the number encodings, in bytes and in hexadecimal digits.
var (
	binaries = map[string]int{"big64": 8, "big32": 4, "big16": 2, "big8": 1, "byte": 1, "little64": 8, "little32": 4,
		"little16": 2, "little8": 1}
	digits = map[string]int{"hex64": 16, "hex32": 8, "hex16": 4, "hex8": 2, "hex4": 1}
)

// checkNumber validates a number's encoding. length says that the number is a length, which may be a constant.
func checkNumber(arg string, length bool) error {
	n, err := strconv.Atoi(arg)
	switch {
	case arg == "", arg == "ascii", arg == "number", arg == "bool", binaries[arg] > 0, digits[arg] > 0, err == nil && n > 0 && n <= maxField:
		return nil
	case length:
		return errors.New("a length is decimal, an encoding such as {big32}, {little32}, {hex8} or {byte}, or a constant such as {5}")
	}
	return errors.New("a number is decimal, or an encoding such as {big32}, {little32}, {hex8} or {byte}")
}

// number reads a number in the encoding arg.
func (r *Reader) number(arg string, signed bool) (int64, error) {
	if n, err := strconv.ParseInt(arg, 10, 64); err == nil {
		return n, nil
	}
	if n := binaries[arg]; n > 0 {
		if err := r.take(int64(n)); err != nil {
			return 0, err
		}
		var b [8]byte
		if arg[0] == 'l' {
			copy(b[:], r.buf)
			return int64(binary.LittleEndian.Uint64(b[:])), nil
		}
		copy(b[8-n:], r.buf)
		return int64(binary.BigEndian.Uint64(b[:])), nil
	}
	if n := digits[arg]; n > 0 {
		if err := r.take(int64(n)); err != nil {
			return 0, err
		}
		v, err := strconv.ParseUint(string(r.buf), 16, 64)
		if err != nil {
			return 0, fmt.Errorf("invalid hexadecimal number %q", r.buf)
		}
		return int64(v), nil
	}
	more := func(c byte) bool { return c >= '0' && c <= '9' || signed && len(r.buf) == 0 && c == '-' }
	if arg == "bool" {
		more = func(c byte) bool { return c >= 'a' && c <= 'z' && string(r.buf) != "true" && string(r.buf) != "false" }
	}
	for r.buf = r.buf[:0]; len(r.buf) < 32; {
		b, err := r.in.Peek(1)
		if err != nil && (err != io.EOF || len(r.buf) == 0) {
			return 0, err
		}
		if err != nil || !more(b[0]) {
			break
		}
		r.buf = append(r.buf, b[0])
		r.skip(b)
	}
	switch {
	case arg == "bool" && string(r.buf) == "true":
		return 1, nil
	case arg == "bool" && string(r.buf) == "false":
		return 0, nil
	}
	v, err := strconv.ParseInt(string(r.buf), 10, 64)
	if err != nil {
		b, _ := r.in.Peek(1) // the offending byte, if any
		return 0, fmt.Errorf("found %q, want a number", append(r.buf, b...))
	}
	return v, nil
}
