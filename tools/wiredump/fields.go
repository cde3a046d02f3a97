package main

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// Messages are converted to a tree by reflection, so a new API key needs no code here. The text and JSON printers share
// that tree.

// object holds the fields of a struct in protocol order.
type object []member

type member struct {
	name  string
	value any // object, list, string, bool, int64, float64, nil
}

// list is an array.
type list []any

// code is a value printed without quotes: a Kafka constant, an ID, or a description of omitted bytes.
type code string

// MarshalJSON preserves the field order.
func (o object) MarshalJSON() ([]byte, error) {
	var b bytes.Buffer
	b.WriteByte('{')
	for i, m := range o {
		if i > 0 {
			b.WriteByte(',')
		}
		value, err := json.Marshal(m.value)
		if err != nil {
			return nil, err
		}
		b.WriteString(strconv.Quote(m.name) + ":")
		b.Write(value)
	}
	b.WriteByte('}')
	return b.Bytes(), nil
}

// hidden lists the fields that hold secrets or allow them to be guessed.
var hidden = map[string]bool{"AuthBytes": true, "Salt": true, "SaltedPassword": true}

// secretNames lists substrings that mark a setting as secret.
var secretNames = []string{"password", "secret", "jaas", "token", "credential"}

// alwaysShown lists identifying fields, which are printed even at their default value.
var alwaysShown = map[string]bool{"PartitionIndex": true, "Key": true, "NodeID": true, "LeaderID": true, "Acks": true,
	"BaseOffset": true, "Offset": true}

// maxQuote is the number of bytes shown of an opaque field.
const maxQuote = 64

// tree converts a message to an object. Unless all is set, it omits fields at their default value, which includes those
// absent from the version.
func tree(m wire.Message, request, all bool) object {
	fresh := wire.NewResponse(m.Key())
	if request {
		fresh = wire.NewRequest(m.Key())
	}
	return structTree(reflect.ValueOf(m).Elem(), reflect.ValueOf(fresh).Elem(), all)
}

func structTree(v, defaults reflect.Value, all bool) object {
	t := v.Type()
	o := object{}
	for i := range t.NumField() {
		f := t.Field(i)
		if !f.IsExported() || f.Name == "RecordsSize" { // only set by a broker that splices, never by decoding
			continue
		}
		shown := alwaysShown[f.Name] && t != reflect.TypeFor[wire.APIVersionsRequest]() // its NodeID is optional
		if !all && !shown && isDefault(v.Field(i), defaults.Field(i)) {
			continue
		}
		value := value(f.Name, v.Field(i), all)
		if f.Name == "Value" && secretSetting(v) {
			value = code("not shown")
		}
		o = append(o, member{f.Name, value})
	}
	return o
}

// secretSetting reports whether the struct v describes a secret setting.
func secretSetting(v reflect.Value) bool {
	name := v.FieldByName("Name")
	if !name.IsValid() || name.Kind() != reflect.String {
		return false
	}
	n := strings.ToLower(name.String())
	for _, s := range secretNames {
		if strings.Contains(n, s) {
			return true
		}
	}
	return false
}

// isDefault reports whether v equals the default d. An empty array differs from a null one.
func isDefault(v, d reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice:
		text := v.Type().Elem().Kind() == reflect.Uint8 // for bytes, empty and null are equivalent
		return v.Len() == 0 && d.Len() == 0 && (text || v.IsNil() == d.IsNil())
	case reflect.Pointer:
		return v.IsNil() && d.IsNil()
	case reflect.Struct:
		return reflect.DeepEqual(v.Interface(), d.Interface())
	}
	return v.Interface() == d.Interface()
}

var (
	typeUUID = reflect.TypeFor[wire.UUID]()
	typeCode = reflect.TypeFor[wire.ErrorCode]()
	typeKey  = reflect.TypeFor[wire.Key]()
)

// value converts one field.
func value(name string, v reflect.Value, all bool) any {
	switch v.Type() {
	case typeUUID: // Kafka's format for topic IDs
		id := v.Interface().(wire.UUID)
		return code(base64.RawURLEncoding.EncodeToString(id[:]))
	case typeCode, typeKey:
		return code(fmt.Sprint(v.Interface()))
	}
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			return nil
		}
		return value(name, v.Elem(), all)
	case reflect.Struct:
		return structTree(v, defaultOf(v.Type()), all)
	case reflect.Slice:
		if v.IsNil() {
			return nil
		}
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return contents(name, v.Bytes())
		}
		l := make(list, v.Len())
		for i := range l {
			l[i] = value("", v.Index(i), all)
		}
		return l
	case reflect.String:
		return v.String()
	case reflect.Bool:
		return v.Bool()
	case reflect.Float64:
		return v.Float()
	case reflect.Uint16:
		return int64(v.Uint())
	case reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return v.Int()
	}
	panic(fmt.Sprintf("wiredump: value() does not handle fields of type %s", v.Type())) // TestAllMessages covers every field
}

// defaultOf returns the default value of an array element.
func defaultOf(t reflect.Type) reflect.Value {
	p := reflect.New(t)
	if d, ok := p.Interface().(interface{ Default() }); ok {
		d.Default()
	}
	return p.Elem()
}

// contents formats bytes: record batches as summaries, printable bytes as text, secrets as a length, and anything else
// as a prefix.
func contents(name string, b []byte) any {
	switch {
	case name == "Records":
		return batches(b)
	case hidden[name]:
		return code(fmt.Sprintf("%d bytes, not shown", len(b)))
	case printable(b):
		return string(b)
	case len(b) > maxQuote:
		return code(fmt.Sprintf("%d bytes, %q...", len(b), b[:maxQuote]))
	}
	return code(fmt.Sprintf("%d bytes, %q", len(b), b))
}

func printable(b []byte) bool {
	const maxName = 249 // of a topic
	if len(b) > maxName || !utf8.Valid(b) {
		return false
	}
	return !bytes.ContainsFunc(b, func(r rune) bool { return !unicode.IsPrint(r) })
}

// batches summarizes a record set up to its first error. A fetch response may legitimately end inside a batch.
func batches(b []byte) any {
	l := list{}
	for len(b) > 0 {
		one, err := batch.First(b)
		if errors.Is(err, batch.ErrShort) {
			return append(l, object{{"Bytes", int64(len(b))}, {"Rest", code("truncated batch")}})
		}
		if err != nil {
			return append(l, object{{"Bytes", int64(len(b))}, {"Problem", code(err.Error())}})
		}
		l = append(l, batchTree(one))
		b = b[len(one):]
	}
	return l
}

func batchTree(b batch.Batch) object {
	o := object{
		{"BaseOffset", int64(b.BaseOffset())}, {"LastOffset", int64(b.LastOffset())}, {"Count", int64(b.Count())}, {"Bytes", int64(len(b))},
		{"Codec", code(codecName(b.Codec()))}, {"LeaderEpoch", int64(b.LeaderEpoch())},
		{"BaseTimestamp", b.BaseTimestamp()}, {"MaxTimestamp", b.MaxTimestamp()},
	}
	if b.ProducerID() >= 0 {
		o = append(o, member{"ProducerID", int64(b.ProducerID())}, member{"ProducerEpoch", int64(b.ProducerEpoch())},
			member{"BaseSequence", int64(b.BaseSequence())})
	}
	if b.Transactional() {
		o = append(o, member{"Transactional", true})
	}
	if t, _, ok := b.ControlType(); ok {
		o = append(o, member{"Control", code(controlName(t))})
	}
	if b.CRC() != b.ComputeCRC() {
		o = append(o, member{"Problem", code(fmt.Sprintf("CRC mismatch: stored %08x, computed %08x", b.CRC(), b.ComputeCRC()))})
	}
	return o
}

func codecName(c batch.Codec) string {
	names := [...]string{batch.None: "none", batch.Gzip: "gzip", batch.Snappy: "snappy", batch.LZ4: "lz4", batch.Zstd: "zstd"}
	if int(c) < len(names) {
		return names[c]
	}
	return fmt.Sprintf("codec %d", c)
}

func controlName(t batch.ControlType) string {
	if t == batch.Commit {
		return "commit"
	}
	return "abort"
}
