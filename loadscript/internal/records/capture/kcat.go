package capture

import (
	"bytes"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// decodeKcat sets r to slices of a line of kcat -J, whose strings it unescapes in place. kcat writes the bytes of a binary
// key or value as they are. That is not UTF-8, so encoding/json would replace them.
func decodeKcat(line []byte, r *Record) error {
	*r = Record{Partition: -1, Offset: -1, Timestamp: -1, Headers: r.Headers[:0]}
	p, hasPayload := kcatParser{line: line}, false
	p.expect('{')
	for more := true; more; more = p.accept(',') {
		name := p.text()
		p.expect(':')
		switch string(name) {
		case "topic":
			r.Topic = p.text()
		case "partition":
			r.Partition = int32(p.integer(32))
		case "offset":
			r.Offset = p.integer(64)
		case "ts":
			r.Timestamp = p.integer(64)
		case "key":
			r.Key = p.text()
		case "payload":
			r.Value, hasPayload = p.text(), true
		case "headers":
			p.headers(r)
		case "key_schema_id", "value_schema_id", "key_error", "payload_error":
			return errors.New("kcat has deserialized the record, so its bytes are lost: run kcat without -s")
		default:
			p.skip()
		}
	}
	p.expect('}')
	if len(bytes.TrimSpace(line[p.at:])) > 0 {
		p.fail("the end of the line")
	}
	if p.err == nil && (!hasPayload || r.Topic == nil || r.Partition < 0) {
		return errors.New(`it lacks the "topic", "partition" or "payload" that kcat -J writes; gen.file sends a file of plain values`)
	}
	return p.err
}

// kcatParser reads the tokens of a line. After the first error, it is at the end of the line.
type kcatParser struct {
	line []byte
	at   int
	err  error
}

func (p *kcatParser) fail(want string) {
	if p.err == nil {
		p.err = fmt.Errorf("want %s in column %d, as kcat -J writes it", want, p.at+1)
	}
	p.at = len(p.line)
}

// peek skips white space, and returns the next byte, or 0 at the end.
func (p *kcatParser) peek() byte {
	for ; p.at < len(p.line); p.at++ {
		if c := p.line[p.at]; c != ' ' && c != '\t' {
			return c
		}
	}
	return 0
}

func (p *kcatParser) accept(c byte) bool {
	if p.peek() != c {
		return false
	}
	p.at++
	return true
}

func (p *kcatParser) expect(c byte) {
	if !p.accept(c) {
		p.fail(strconv.QuoteRune(rune(c)))
	}
}

func (p *kcatParser) null() bool {
	if p.peek() != 'n' || !bytes.HasPrefix(p.line[p.at:], []byte("null")) {
		return false
	}
	p.at += len("null")
	return true
}

func (p *kcatParser) integer(bits int) int64 {
	p.peek()
	end := p.at
	for end < len(p.line) && (p.line[end] == '-' || p.line[end]-'0' <= 9) {
		end++
	}
	n, err := strconv.ParseInt(string(p.line[p.at:end]), 10, bits)
	if err != nil {
		p.fail("an integer")
		return 0
	}
	p.at = end
	return n
}

// skip passes over a member that a replay does not need, such as "broker" or "tstype".
func (p *kcatParser) skip() {
	if c := p.peek(); c == '-' || c-'0' <= 9 {
		p.integer(64)
	} else {
		p.text()
	}
}

// headers reads an array in which names and values alternate, or an object.
func (p *kcatParser) headers(r *Record) {
	between, end := byte(','), byte(']')
	switch {
	case p.null():
		return
	case p.accept('{'):
		between, end = ':', '}'
	default:
		p.expect('[')
	}
	for more := p.peek() != end; more; more = len(r.Headers) < maxHeaders && p.accept(',') {
		name := p.text()
		p.expect(between)
		r.Headers = append(r.Headers, Header{name, p.text()})
	}
	p.expect(end)
}

// text reads a string, or returns nil for null.
func (p *kcatParser) text() []byte {
	if p.null() {
		return nil
	}
	if !p.accept('"') {
		p.fail("a string or null")
	}
	out, quote := p.line[p.at:p.at], -1
	for p.err == nil {
		if quote < p.at {
			quote = p.at + bytes.IndexByte(p.line[p.at:], '"')
		}
		if quote < p.at {
			p.fail("a string that ends")
			break
		}
		plain := bytes.IndexByte(p.line[p.at:quote], '\\')
		if plain < 0 {
			out, p.at = append(out, p.line[p.at:quote]...), quote+1
			return out
		}
		out, p.at = append(out, p.line[p.at:p.at+plain]...), p.at+plain
		out = utf8.AppendRune(out, p.escape())
	}
	return nil
}

// escape reads an escape sequence, of which at least two bytes are there.
func (p *kcatParser) escape() rune {
	if i := strings.IndexByte(`"\/bfnrt`, p.line[p.at+1]); i >= 0 {
		p.at += 2
		return rune("\"\\/\b\f\n\r\t"[i])
	}
	r := p.codeUnit()
	if utf16.IsSurrogate(r) {
		return utf16.DecodeRune(r, p.codeUnit())
	}
	return r
}

func (p *kcatParser) codeUnit() rune {
	if rest := p.line[p.at:]; len(rest) >= 6 && string(rest[:2]) == `\u` {
		if n, err := strconv.ParseUint(string(rest[2:6]), 16, 16); err == nil {
			p.at += 6
			return rune(n)
		}
	}
	p.fail("a valid escape sequence")
	return 0
}
