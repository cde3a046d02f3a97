package search

import (
	"bytes"
	"slices"
	"sync"

	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire/schema"
)

// Decoder converts a key or value to JSON, and names its schema, as in "avro #12". The schema ID is in header, or if that
// is nil at the start of data. It returns nil if it cannot. The JSON is valid until the next call.
type Decoder func(data, header []byte) (json []byte, schema string)

// decode calls d only for data that may have a schema ID. name is the record header that would carry the ID.
func (d Decoder) decode(data []byte, name string, headers func() []batch.Header) (json []byte, label string) {
	if d == nil || data == nil {
		return nil, ""
	}
	var header []byte
	for _, h := range headers() {
		if string(h.Key) == name {
			header = h.Value
		}
	}
	if header == nil && (len(data) < 5 || data[0] > 1) { // neither a zero byte and an ID, nor a one and a GUID
		return nil, ""
	}
	return d(data, header)
}

// Match reports whether a record matches every term. A nil key or value is null. headers is called only if a term
// or the Decoder needs them. With a Decoder, which may be nil, terms also apply to the JSON form of the key and the value.
func (q *Query) Match(key, value []byte, headers func() []batch.Header, d Decoder) bool {
	for i := range q.terms {
		t := &q.terms[i]
		found := t.match(key, value, headers, d)
		for j := 0; j < len(t.or) && !found; j++ {
			found = t.or[j].match(key, value, headers, d)
		}
		if !found {
			return false
		}
	}
	return true
}

func (t *term) match(key, value []byte, headers func() []batch.Header, d Decoder) bool {
	switch t.kind {
	case keyTerm:
		if key != nil && t.isKey(key) {
			return true
		}
		json, _ := d.decode(key, schema.KeyHeader, headers)
		return json != nil && (t.isKey(json) || bytes.Equal(unquote(json), t.text))
	case headerTerm:
		for _, h := range headers() {
			if string(h.Key) == t.name && (t.anyValue || h.Value != nil && bytes.Equal(h.Value, t.text)) {
				return true
			}
		}
		return false
	case fieldTerm:
		if json, _ := d.decode(value, schema.ValueHeader, headers); json != nil {
			value = json
		}
		return t.matchField(value)
	}
	if t.occursIn(value) || t.occursIn(key) {
		return true
	}
	if json, _ := d.decode(value, schema.ValueHeader, headers); t.occursIn(json) {
		return true
	}
	if json, _ := d.decode(key, schema.KeyHeader, headers); t.occursIn(json) {
		return true
	}
	if n := len(key); (n == 4 || n == 8 || n == 16) && (t.kind == textTerm || t.kind == patternTerm) && t.inKeyText(key) {
		return true
	}
	if t.kind == textTerm {
		for _, h := range headers() {
			if t.occursIn(h.Value) || bytes.Contains(h.Key, t.text) {
				return true
			}
		}
	}
	return false
}

// forms holds buffers for the other forms of a key or value.
var forms = sync.Pool{New: func() any { return new([]byte) }}

// inForm reports whether is holds for data after a conversion.
func inForm(convert func(dst, data []byte) []byte, data []byte, is func([]byte) bool) bool {
	buffer := forms.Get().(*[]byte)
	defer forms.Put(buffer)
	*buffer = convert((*buffer)[:0], data)
	return is(*buffer)
}

func (t *term) isKey(key []byte) bool {
	equals := func(want []byte) func([]byte) bool { return func(b []byte) bool { return bytes.Equal(b, want) } }
	switch {
	case bytes.Equal(key, t.text) || slices.ContainsFunc(t.keys, equals(key)):
		return true
	case t.document != nil:
		return content.MayBeJSON(key) && inForm(content.Canonical, key, equals(t.document))
	}
	return len(key) > 0 && key[0] == '"' && bytes.Equal(unquote(key), t.text) // a JSON serializer wrote it
}

// inKeyText looks for the term in the number or UUID that a binary key is shown as.
func (t *term) inKeyText(key []byte) bool {
	shown := func(dst, key []byte) []byte {
		dst, _ = content.Key(dst, key)
		return dst
	}
	return inForm(shown, key, func(text []byte) bool { return len(text) > 0 && t.occursAsIs(text) })
}

// occursIn looks for the term in data as it is stored, as it is shown, and as its consumer decodes it.
func (t *term) occursIn(data []byte) bool {
	switch {
	case data == nil:
		return false
	case t.kind == memberTerm:
		return content.MayBeJSON(data) && t.mayCompare(data) && anyMember(data, t.name, t.compare)
	case t.kind == jsonTerm:
		return content.MayBeJSON(data) && inForm(content.Canonical, data, t.occursAsIs)
	}
	return t.occursAsIs(data) || content.Escaped(data) && inForm(content.Readable, data, func(shown []byte) bool {
		return t.occursAsIs(shown) || content.Escaped(shown) && inForm(content.Unescaped, data, t.occursAsIs)
	})
}

func (t *term) occursAsIs(data []byte) bool {
	if t.kind == patternTerm {
		return t.literal.mayOccurIn(data) && t.pattern.Match(data)
	}
	for {
		_, after, found := bytes.Cut(data, t.text)
		if !found || !t.wholeNumber || !continuesNumber(after) {
			return found
		}
		data = after
	}
}

// continuesNumber reports whether b starts with more digits, a fraction or an exponent.
func continuesNumber(b []byte) bool {
	if len(b) > 1 && (b[0] == '.' || b[0] == 'e' || b[0] == 'E') {
		b = bytes.TrimLeft(b[1:], "+-")
	}
	return len(b) > 0 && isDigit(b[0])
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// mayCompare is false only if no field of a document can match. It is several times faster than a lookup.
func (t *term) mayCompare(document []byte) bool {
	return t.op != "=" || t.number != nil || bytes.Contains(document, t.text) || bytes.IndexByte(document, '\\') >= 0
}

// matchField reports whether the field at the term's path matches. A record without the field matches no comparison,
// not even "!=".
func (t *term) matchField(document []byte) bool {
	if !t.mayCompare(document) {
		return false
	}
	field := lookup(document, t.path)
	return field != nil && t.compare(field)
}

// compare compares a JSON value with the operand: as numbers if both are numbers, and otherwise as text.
func (t *term) compare(field []byte) bool {
	field = unquote(field) // Protobuf's JSON form quotes 64-bit integers
	var order int
	if t.number == nil {
		order = bytes.Compare(field, t.text)
	} else if n, ok := parseDecimal(field); ok {
		order = n.compare(t.number)
	} else {
		return t.op == "!="
	}
	switch t.op {
	case "=":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}
