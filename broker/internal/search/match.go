package search

import (
	"bytes"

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
		if !q.terms[i].match(key, value, headers, d) {
			return false
		}
	}
	return true
}

func (t *term) match(key, value []byte, headers func() []batch.Header, d Decoder) bool {
	switch t.kind {
	case keyTerm:
		if key != nil && bytes.Equal(key, t.text) {
			return true
		}
		json, _ := d.decode(key, schema.KeyHeader, headers)
		return json != nil && bytes.Equal(unquote(json), t.text)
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
	if t.kind == textTerm {
		for _, h := range headers() {
			if bytes.Contains(h.Value, t.text) || bytes.Contains(h.Key, t.text) {
				return true
			}
		}
	}
	return false
}

// occursIn looks for the term's text or pattern in data.
func (t *term) occursIn(data []byte) bool {
	if t.kind == textTerm {
		return data != nil && bytes.Contains(data, t.text)
	}
	return data != nil && t.literal.mayOccurIn(data) && t.pattern.Match(data)
}

// matchField compares a field with the operand: as numbers if both are numbers, and otherwise as text. A record
// without the field matches no comparison, not even "!=".
func (t *term) matchField(document []byte) bool {
	if t.op == "=" && t.number == nil && !bytes.Contains(document, t.text) && bytes.IndexByte(document, '\\') < 0 {
		return false // several times faster than the lookup
	}
	field := lookup(document, t.path)
	if field == nil {
		return false
	}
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
