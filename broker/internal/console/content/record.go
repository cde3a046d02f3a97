package content

import (
	"encoding/base64"
	"encoding/json"
	"strconv"
	"time"
	"unicode/utf8"
)

// A Field is a key or value after decoding.
type Field struct {
	Data   []byte // nil if null; JSON if there is a Schema
	Schema string // the schema or the Encoding that decoded it, if any
	Err    string // why it could not be decoded
}

// KeyField returns the Field of a key that names no schema.
func KeyField(key []byte) Field {
	text, encoding := Key(nil, key)
	switch encoding {
	case "":
		return Field{Data: key}
	case UUID:
		text = strconv.AppendQuote(nil, string(text))
	}
	return Field{Data: text, Schema: string(encoding)}
}

// Header is a record header. A nil value is null.
type Header struct {
	Key   string
	Value []byte
}

// MarshalJSON implements json.Marshaler.
func (h Header) MarshalJSON() ([]byte, error) {
	return json.Marshal(struct {
		Key   string `json:"key"`
		Value any    `json:"value"`
	}{h.Key, Field{Data: h.Value}.json()})
}

// Record is a record after decoding.
type Record struct {
	Topic      string
	Partition  int32
	Offset     int64
	Time       time.Time
	Key, Value Field
	Headers    []Header
	Aborted    bool // its transaction is known to have been aborted
}

// AppendJSON appends the record as one line. Bytes that are not UTF-8 become {"base64": "..."}. Scripts read this
// format, so its names never change.
func (r *Record) AppendJSON(dst []byte) []byte {
	b, err := json.Marshal(struct {
		Topic       string   `json:"topic"`
		Partition   int32    `json:"partition"`
		Offset      int64    `json:"offset"`
		Time        string   `json:"time"`
		Key         any      `json:"key"`
		Value       any      `json:"value"`
		Headers     []Header `json:"headers"`
		KeySchema   string   `json:"key_schema,omitempty"`
		KeyError    string   `json:"key_error,omitempty"`
		ValueSchema string   `json:"value_schema,omitempty"`
		ValueError  string   `json:"value_error,omitempty"`
		Aborted     bool     `json:"aborted,omitempty"`
	}{r.Topic, r.Partition, r.Offset, r.Time.UTC().Format(time.RFC3339Nano), r.Key.json(), r.Value.json(),
		append([]Header{}, r.Headers...), r.Key.Schema, r.Key.Err, r.Value.Schema, r.Value.Err, r.Aborted})
	if err != nil {
		panic("marshal record: " + err.Error()) // strings, numbers and decoded records always marshal
	}
	return append(append(dst, b...), '\n')
}

func (f Field) json() any {
	switch {
	case f.Data == nil:
		return nil
	case f.Schema != "":
		return json.RawMessage(f.Data)
	case utf8.Valid(f.Data):
		return string(f.Data)
	}
	return map[string]string{"base64": base64.StdEncoding.EncodeToString(f.Data)}
}
