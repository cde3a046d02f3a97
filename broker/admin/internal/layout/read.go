package layout

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/internal/textfile"
)

// maxField is the maximum size of a field in bytes. Kafka's batch format ends at 2 GiB.
const maxField = 1 << 30

// Reader reads records from text.
type Reader struct {
	in     *bufio.Reader
	null   *string
	fields []field
	lines  bool   // the input is lines of text (Y5)
	blank  string // bytes that are ignored after the last record

	buf   []byte // the current field
	at    int64  // bytes read
	line  int    // line number of the next byte
	count int    // records read
	data  int64  // offset of a byte that is not blank, once blankToEnd has seen one
}

// field is one step of reading a record.
type field struct {
	token
	end  []byte // delimiter; may be nil
	line bool   // must not contain a newline
	re   *regexp.Regexp
	sub  []field // fields of one header
}

// NewReader returns a Reader. If null is not nil, a field equal to *null, which may be empty, is null. The last line
// needs no newline.
func NewReader(in io.Reader, layout string, null *string) (*Reader, error) {
	tokens, err := split(layout)
	if err != nil {
		return nil, err
	}
	fields, err := compile(tokens, false)
	if err != nil {
		return nil, err
	}
	r := &Reader{null: null, fields: fields, line: 1}
	endsInNewline := strings.HasSuffix(layout, "\n") || strings.HasSuffix(layout, `\n`)
	r.lines = endsInNewline && isText(tokens)
	switch {
	case fields[0].arg == "json":
		r.blank = " \t\r\n"
	case r.lines:
		r.blank = "\r\n"
	}

	if r.lines || fields[0].arg == "json" {
		in = textfile.NewReader(in)
	}
	if endsInNewline {
		in = &lastLine{in: in}
	}
	r.in = bufio.NewReaderSize(in, 1<<16)
	return r, nil
}

// Has reports whether the layout contains a verb.
func (r *Reader) Has(verb byte) bool {
	return slices.ContainsFunc(r.fields, func(f field) bool { return f.verb == verb })
}

// compile turns tokens into fields. The literal text after an undelimited field becomes its delimiter. line says that a
// newline follows these tokens in the record.
func compile(tokens []token, line bool) (fields []field, err error) {
	if len(tokens) == 0 {
		return nil, errors.New("empty layout")
	}
	sized := map[byte]bool{}
	for i, t := range tokens {
		f := field{token: t}
		later := line || slices.ContainsFunc(tokens[i+1:], func(t token) bool { return t.verb == 0 && bytes.IndexByte(t.text, '\n') >= 0 })
		switch t.verb {
		case 0:
			if n := len(fields); n > 0 && fields[n-1].open(sized) {
				continue // already the previous field's delimiter
			}
		case 'T', 'K', 'V', 'H':
			if sized[t.verb] {
				return nil, fmt.Errorf("%%%c appears twice", t.verb)
			}
			if slices.ContainsFunc(fields, func(f field) bool { return f.verb == t.verb|0x20 }) {
				return nil, fmt.Errorf("%%%c must come before %%%c", t.verb, t.verb|0x20)
			}
			sized[t.verb] = true
			err = checkNumber(t.arg, true)
		case 'p', 'd', 'o', 'e', 'x', 'y':
			err = checkNumber(t.arg, false)
		case 't', 'k', 'v':
			if err = f.prepare(sized[t.verb&^0x20]); err == nil && f.open(sized) && i+1 < len(tokens) && tokens[i+1].verb == 0 {
				f.end = tokens[i+1].text
				f.line = later && bytes.IndexByte(f.end, '\n') < 0
			}
		case 'h':
			if !t.braces || !sized['H'] {
				return nil, errors.New("headers need %H%h{...}: their number, and the layout of each")
			}
			var inner []token
			if inner, err = split(t.arg); err == nil {
				f.sub, err = compile(inner, later)
			}
		default:
			return nil, fmt.Errorf("%%%c cannot be read", t.verb)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w", t.source, err)
		}
		fields = append(fields, f)
	}
	return fields, nil
}

// open reports whether the field needs a delimiter.
func (f *field) open(sized map[byte]bool) bool {
	if f.verb != 't' && f.verb != 'k' && f.verb != 'v' || sized[f.verb&^0x20] || f.re != nil {
		return false
	}
	_, err := strconv.Atoi(f.arg)
	return err != nil && f.arg != "quoted" && f.arg != "json"
}

// prepare validates and compiles a text field's encoding.
func (f *field) prepare(sized bool) (err error) {
	if pattern, ok := strings.CutPrefix(f.arg, "re"); ok {
		text, _, err := fenced(pattern)
		if err == nil {
			f.re, err = regexp.Compile("^(?:" + strings.TrimPrefix(text, "^") + ")")
		}
		if err != nil {
			return err
		}
	}
	n, number := strconv.Atoi(f.arg)
	switch {
	case sized && (f.re != nil || f.arg == "json" || f.arg == "quoted" || number == nil):
		return errors.New("this encoding is self-delimiting and takes no length")
	case number == nil && n > 0 && n <= maxField, f.re != nil:
		return nil
	case !slices.Contains([]string{"", "hex", "base64", "json", "quoted"}, f.arg):
		return errors.New("the encoding must be absent, {quoted}, {hex}, {base64}, {json}, {re[...]} or a size such as {5}")
	}
	return nil
}

// Read returns the next record, which the caller owns, or io.EOF. The timestamp is zero if the layout has none. Any
// other error is final, and names the line.
func (r *Reader) Read() (*kgo.Record, error) {
	if err := r.findRecord(); err != nil {
		return nil, err
	}
	line, at := r.line, r.at
	rec := &kgo.Record{}
	err := r.read(r.fields, rec)
	if err == nil && r.at == at {
		err = errors.New("the layout consumes no input")
	}
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = errors.New("the input ends within the record")
		}
		return nil, fmt.Errorf("line %d (record %d): %w", line, r.count+1, err)
	}
	r.count++
	return rec, nil
}

// read parses the fields of a record, or of one header, into rec.
func (r *Reader) read(fields []field, rec *kgo.Record) error {
	size := map[byte]int64{} // values of %K, %V, %T and %H
	for i := range fields {
		f := &fields[i]
		switch f.verb {
		case 0:
			if err := r.exactly(f.text); err != nil {
				return err
			}
		case 'h':
			if err := r.headers(f, size['H'], rec); err != nil {
				return err
			}
		case 't', 'k', 'v':
			n, ok := size[f.verb&^0x20]
			if !ok {
				n = -1
			}
			b, err := r.text(f, n)
			if err != nil {
				return err
			}
			switch f.verb {
			case 'k':
				rec.Key = b
			case 'v':
				rec.Value = b
			}
		default:
			n, err := r.number(f.arg, f.verb > 'Z')
			if err != nil {
				return err
			}
			switch f.verb {
			case 'p':
				if rec.Partition = int32(n); int64(rec.Partition) != n || n < -1 {
					return fmt.Errorf("invalid partition %d", n)
				}
			case 'd':
				rec.Timestamp = time.UnixMilli(n)
			default:
				size[f.verb] = n
			}
		}
	}
	return nil
}

func (r *Reader) headers(f *field, n int64, rec *kgo.Record) error {
	for range n {
		var one kgo.Record
		at := r.at
		if err := r.read(f.sub, &one); err != nil {
			return err
		}
		if r.at == at {
			return errors.New("the header layout consumes no input")
		}
		rec.Headers = append(rec.Headers, kgo.RecordHeader{Key: string(one.Key), Value: one.Value})
	}
	return nil
}
