package web

import (
	"encoding/hex"
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/broker/internal/console/search"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/wire/schema"
)

// formBytes is the size of a record that can be copied to the produce form, through a URL.
const formBytes = 8 << 10

// copyAction returns the button that opens the produce form with a record as the page shows it, or nil if the form
// cannot hold the record.
func (r *request) copyAction(topic string, record search.Record) *action {
	key, value := record.Key, record.Value
	size := max(key.Size, key.JSONSize) + max(value.Size, value.JSONSize)
	if size > formBytes || key.Size == 0 || len(record.Headers) != record.HeaderCount || r.ReadOnly() {
		return nil
	}
	k, keyEncoding := plainInput(key.Data, false)
	if text, encoding := content.Key(nil, key.Data); encoding != "" {
		k, keyEncoding = string(text), string(encoding)
	}
	if v, message, ok := r.schemaOfField(record, key, schema.KeyHeader, topic+"-key"); ok && message == "" {
		if latest, err := r.schemas().Version(r.ctx, topic+"-key", registry.Latest, registry.Live); err == nil && latest.ID == v.ID {
			k, keyEncoding = string(content.Readable(nil, key.JSON)), withSchema
		}
	}
	text, encoding := plainInput(value.Data, true)
	named, tombstone := "", ""
	if v, message, ok := r.schemaOfField(record, value, schema.ValueHeader, topic+"-value"); ok {
		text, encoding = string(content.Readable(nil, value.JSON)), withSchema
		named = strings.TrimSpace(fmt.Sprintf("%s@%d %s", v.Subject, v.Number, message))
	} else if value.Size < 0 {
		tombstone = "on"
	}
	var headers []string
	for _, h := range record.Headers {
		name := string(h.Name)
		if name == schema.KeyHeader && keyEncoding == withSchema || name == schema.ValueHeader && encoding == withSchema {
			continue // the copy has the ID in its first bytes
		}
		line := name + "=" + string(h.Value.Data)
		if size += len(name) + h.Value.Size; size > formBytes || name == "" || h.Value.Size < 0 || strings.Contains(name, "=") ||
			!fitsForm(line, false) || line != strings.TrimSpace(line) {
			return nil
		}
		headers = append(headers, line)
	}
	a := r.Action("produce", "topic", topic, "key", k, "key-encoding", keyEncoding, "value", text, "encoding", encoding,
		"schema", named, "tombstone", tombstone, "headers", strings.Join(headers, "\n"))
	a.Label = "Copy to form"
	return a
}

// plainInput returns the text and the encoding with which the form produces data unchanged.
func plainInput(data []byte, lines bool) (text, encoding string) {
	if fitsForm(string(data), lines) {
		return string(data), string(content.Text)
	}
	return hex.EncodeToString(data), string(content.Hex)
}

// fitsForm reports whether a text field returns s unchanged.
func fitsForm(s string, lines bool) bool {
	return content.IsText([]byte(s)) && string(escapeInvisible([]byte(s))) == s && !strings.HasPrefix(s, "\n") &&
		(lines || !strings.Contains(s, "\n"))
}

// schemaOfField returns a version that encodes a decoded key or value again, if possible of the given subject. message
// is the name of its Protobuf message, unless that is the schema's first.
func (r *request) schemaOfField(record search.Record, f search.Field, headerName, subject string) (_ registry.Version, message string, ok bool) {
	var header []byte
	for _, h := range record.Headers {
		if string(h.Name) == headerName {
			header = h.Value.Data
		}
	}
	frame, err := schema.ReadFrame(f.Data, header)
	if err != nil || f.JSONSize == 0 || !fitsForm(string(content.Readable(nil, f.JSON)), false) {
		return registry.Version{}, "", false
	}
	v, parsed, err := r.schemas().Resolve(r.ctx, frame)
	if err != nil {
		return v, "", false
	}
	if first, _ := parsed.RecordName(schema.Frame{}); parsed.Type() == schema.Protobuf {
		if message, _ = parsed.RecordName(frame); message == first { // it was decoded, so its indexes are valid
			message = ""
		}
	}
	uses, _ := r.schemas().Uses(r.ctx, v.ID, v.Subject, registry.Live) // without any, the form gets the bytes
	for _, use := range uses {
		if !strings.Contains(use.Subject, " ") && (!ok || use.Subject == subject) {
			v, ok = use, true
		}
	}
	return v, message, ok
}
