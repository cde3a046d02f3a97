package web

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire/schema"
	"github.com/streambus/streambus/wire/schema/jsonschema"
)

// The choices of an encoding beyond those of package content.
const (
	automatic  = "automatic" // withSchema if the subject exists, and otherwise text
	withSchema = "schema"
)

var produceForm = &form{
	name: "produce", section: "Topics", title: "Produce record", label: "Produce",
	subject: []string{"topic"},
	fields: []field{
		{Name: "key", Label: "Key", Example: "none", Exact: true},
		{Name: "key-encoding", Label: "Encoding of the key", Options: []string{automatic, withSchema,
			string(content.Text), string(content.Hex), string(content.Int32), string(content.Int64), string(content.UUID)}},
		{Name: "value", Label: "Value", Kind: "text", Example: `{"id": 4711, "status": "PAID"}`, Exact: true},
		{Name: "tombstone", Label: "Send a tombstone (a null value) instead", Kind: "checkbox"},
		{Name: "encoding", Label: "Encoding of the value", Options: []string{automatic, withSchema, string(content.Text), string(content.Hex)},
			Help: "Automatic encodes JSON with the schema of `TOPIC-key` or `TOPIC-value` if there is one, and otherwise sends the text."},
		{Name: "schema", Label: "Schema of the value", Example: "the latest of TOPIC-value",
			Help: "`SUBJECT` or `SUBJECT@VERSION`. For a Protobuf message other than the first, add a space and its name."},
		{Name: "headers", Label: "Headers", Kind: "text", Example: "source=console", Help: "One KEY=VALUE per line."},
		{Name: "partition", Label: "Partition", Kind: "number", Example: "by key"},
	},
	needs: onSubject(acl.Write, acl.Topic, "topic"), back: topicTab(""),
	command:  func(v values) string { return draftOf(v).command(v) },
	describe: describeProduce, apply: applyProduce,
}

// A draft is the key and the value of the produce form.
type draft struct{ key, value draftPart }

type draftPart struct {
	name, text       string
	null             bool
	encoding         string
	subject, message string
	version          int
	named            bool             // the user chose the subject, so it must exist
	schema           registry.Version // set by resolve, for withSchema
}

func draftOf(v values) *draft {
	d := &draft{
		key: draftPart{name: "key", text: v["key"], null: v["key"] == "", encoding: v["key-encoding"],
			subject: v["topic"] + "-key", version: registry.Latest},
		value: draftPart{name: "value", text: v["value"], null: v["tombstone"] != "", encoding: v["encoding"],
			subject: v["topic"] + "-value", version: registry.Latest},
	}
	if name, message, _ := strings.Cut(strings.TrimSpace(v["schema"]), " "); name != "" {
		d.value.subject, d.value.version = change.CutVersion(name)
		d.value.message, d.value.named = strings.TrimSpace(message), true
	}
	return d
}

// resolve decides the automatic encodings. If the registry cannot tell whether a subject exists it fails, because a
// record without its schema ID would stop the topic's consumers.
func (d *draft) resolve(r *request) error {
	for _, p := range []*draftPart{&d.key, &d.value} {
		if p.null || p.encoding != automatic && p.encoding != withSchema {
			if p.named && !p.null {
				return invalid("A schema does not apply to the encoding %s. Clear the schema, or choose automatic.", p.encoding)
			}
			continue
		}
		var err error
		switch p.schema, err = r.schemas().Version(r.ctx, canonicalSubject(p.subject), int32(p.version), registry.Live); {
		case isNotFound(err) && p.encoding == automatic && !p.named:
			p.encoding = string(content.Text)
		case err != nil:
			return registryError(err)
		default:
			p.encoding, p.text = withSchema, asDocument(p.text, p.schema.Schema)
		}
	}
	return nil
}

// asDocument adds the quotes that people omit around a string. Nothing validates a JSON Schema record later (W12), so
// there it must not turn a mistyped object into a string.
func asDocument(text string, s *registry.Schema) string {
	var root struct{ Type any }
	_ = json.Unmarshal([]byte(s.Text), &root) // a schema that is no JSON object has no type
	valid := json.Valid([]byte(text))
	if root.Type == "string" || s.Text == `"string"` {
		if valid && strings.HasPrefix(strings.TrimSpace(text), `"`) {
			return text
		}
	} else if valid || text == "" || s.Type == schema.JSON || content.MayBeJSON([]byte(text)) {
		return text
	}
	quoted, _ := json.Marshal(text) // a string always marshals
	return string(quoted)
}

// bytes returns a resolved part as it is stored.
func (p *draftPart) bytes(r *request) ([]byte, error) {
	if p.null {
		return nil, nil
	}
	if p.encoding != withSchema {
		data, err := content.Encoding(p.encoding).Parse(p.text)
		if err != nil {
			return nil, invalid("The %s is not valid as %s: %v.", p.name, p.encoding, err)
		}
		return data, nil
	}
	parsed, err := r.schemas().Parse(r.ctx, p.schema)
	if err != nil {
		return nil, registryError(err)
	}
	var data []byte
	var encoder schema.Encoder
	if parsed.Type() == schema.JSON { // validating has no work limit (W12)
		data, err = jsonschema.Decode(schema.AppendHeader(nil, uint32(p.schema.ID)), []byte(p.text))
	} else if encoder, err = parsed.NewEncoder(uint32(p.schema.ID), p.message); err == nil {
		data, err = encoder.Append(nil, []byte(p.text))
	}
	if err != nil {
		return nil, invalid("The %s does not match version %d of %s: %v. To send it without a schema, choose the encoding text.",
			p.name, p.schema.Number, p.schema.Subject, err)
	}
	return data, nil
}

func describeProduce(r *request, v values) (command, note string) {
	d := draftOf(v)
	if d.resolve(r) != nil {
		return draftOf(v).command(v), "" // submitting the form reports it
	}
	for _, p := range []draftPart{d.key, d.value} {
		if p.schema.Schema == nil {
			continue
		}
		note += fmt.Sprintf("The %s is encoded with version %d of `%s` (%s). ", p.name, p.schema.Number, p.schema.Subject, p.schema.Type.Title())
		if p.schema.Type == schema.JSON {
			note += "The form checks only that it is JSON; the command also validates it. "
		}
	}
	return d.command(v), note
}

func applyProduce(r *request, v values) (change.Report, error) {
	d := draftOf(v)
	partition, err1 := v.integer("partition", 32)
	headers, err2 := change.Headers(v.lines("headers"))
	_, err3 := r.topicNamed(v["topic"]) // producing would create it
	if err := cmp.Or(err1, err2, err3, d.resolve(r)); err != nil {
		return change.Report{}, err
	}
	key, err1 := d.key.bytes(r)
	value, err2 := d.value.bytes(r)
	if err := cmp.Or(err1, err2); err != nil {
		return change.Report{}, err
	}
	o := admin.ProduceOptions{Topic: v["topic"], Partition: int32(partition), Layout: `%v\n`, HeaderList: headers,
		Convert: func(record *admin.Record) error { record.Key, record.Value = key, value; return nil }}
	rows, err := r.admin.Produce(r.ctx, o, strings.NewReader("\n"))
	return change.Produced(rows), err
}

// command returns the command that produces the same record.
func (d *draft) command(v values) string {
	layout, input := d.input()
	c := streambus("topic produce", v["topic"]).flag("--layout", layout).flag("--partition", v["partition"]).
		flag("--header", v.lines("headers")...)
	switch key := d.key; {
	case key.null, key.encoding == automatic, key.encoding == string(content.Text):
	case key.encoding == withSchema:
		c.on("--encode-key")
	default:
		c.flag("--key-encoding", key.encoding)
	}
	if value := d.value; !value.null && value.encoding == withSchema {
		c.on("--encode").flag("--message", value.message)
		if value.named {
			c.flag("--subject", value.subject)
		}
		if value.version != registry.Latest {
			c.flag("--schema-version", fmt.Sprint(value.version))
		}
	}
	return `printf '%s\n' ` + quote(input) + " | " + c.String()
}

// input returns the record as a line for `streambus topic produce`, in the simplest layout that preserves it. An empty
// layout is the default.
func (d *draft) input() (layout, input string) {
	key, value, binary := d.key.text, d.value.text, d.value.encoding == string(content.Hex)
	if binary {
		data, _ := content.Hex.Parse(value) // submitting the form reports an error
		value = string(data)
	}
	if plain := !binary && !d.value.null && !strings.ContainsAny(key+value, "\r\n"); plain && d.key.null {
		return "", value
	} else if plain && !strings.Contains(key, ":") {
		return `%k:%v\n`, key + ":" + value
	}
	quoted := func(s string, null bool) string {
		if null {
			return "null"
		}
		return strconv.Quote(s)
	}
	return `%k{quoted} %v{quoted}\n`, quoted(key, d.key.null) + " " + quoted(value, d.value.null)
}
