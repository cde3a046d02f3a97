package script

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"strconv"
	"strings"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/wire/schema"
	"github.com/streambus/streambus/wire/schema/proto"
)

// maxOmissionNotes limits the notes about the optional parts of a schema that cannot be generated.
const maxOmissionNotes = 3

// buildSampled implements gen.schema.
func buildSampled(c *call) (any, error) {
	v := plan.Value{Kind: plan.ValueEncoded, Path: arg[string](c, "file")}
	param := "file"
	switch {
	case c.has("file"):
		v.Schema = schemaFile(c, "file", v.Path)
	case c.has("subject"):
		param = "subject"
		readSubject(c, &v)
	default:
		c.reject("file", "is missing: name a schema file, or a subject of the schema registry", "", `gen.schema(subject = "orders-value")`)
	}
	if v.Schema == nil {
		return nil, nil
	}
	v.Schema.Subject = arg[string](c, "subject")
	if c.has("message") && v.Schema.Kind != "protobuf" {
		c.reject("message", "applies only to a Protobuf schema", "", "")
	}
	if c.has("references") && (param == "subject" || v.Schema.Kind != "avro") {
		c.reject("references", "applies only to an Avro file: other schemas name their own", "", "")
	}
	if v.Schema.Kind == "avro" && strings.Contains(v.Schema.Text, `"arg.properties"`) {
		c.s.note(c.pos, `the schema's "arg.properties", which are for kafka-connect-datagen, have no effect: `+
			`set such fields with gen.schema(…, fields = {"NAME": gen.pick(…)})`)
	}
	if n := len(v.Schema.Candidates); n > 0 {
		c.s.note(c.pos, fmt.Sprintf("the schema declares %d messages, and the first, %s, is sent: set message to choose one", n, v.Schema.Message))
	}
	source := plan.Value{Kind: plan.ValueSampled, Schema: v.Schema, Fields: overrides("", arg[[]plan.Field](c, "fields"))}
	if !checkSampled(c, param, source) {
		return nil, nil
	}
	if len(source.Fields) > 0 {
		param = "fields"
	}
	v.List = []plan.Value{c.s.newGenerator(&built{table: c.table, pos: c.pos, value: source}).plan()}
	return sampleEncoding(c, param, v), nil
}

// overrides returns the fields by their dotted paths. A dict overrides only the fields that it names, whereas a
// generator, which has an origin, replaces the whole value.
func overrides(prefix string, fields []plan.Field) (list []plan.Field) {
	for _, f := range fields {
		if f.Value.Origin == 0 && len(f.Value.Fields) > 0 {
			list = append(list, overrides(prefix+f.Name+".", f.Value.Fields)...)
		} else {
			list = append(list, plan.Field{Name: prefix + f.Name, Value: f.Value})
		}
	}
	return list
}

// checkSampled reports what keeps values from being generated, and notes what they will lack.
func checkSampled(c *call, param string, source plan.Value) bool {
	omitted, err := gen.Omitted(c.s.withSharing(source))
	if e, ok := errors.AsType[*gen.UnknownFieldError](err); ok {
		name, _, _ := strings.Cut(e.Missing, ".")
		suggest := diag.Nearest(name, e.Among)
		if suggest != "" {
			suggest = strconv.Quote(suggest)
		}
		c.reject("fields", e.Error(), suggest, "")
	} else if err != nil {
		c.reject(param, strings.TrimPrefix(err.Error(), "gen: "), "", `gen.schema(…, fields = {"NAME": VALUE}) sets a field yourself`)
	}
	for _, reason := range omitted[:min(len(omitted), maxOmissionNotes)] {
		c.s.note(c.pos, "an optional part of the schema is never generated, unless fields sets it: "+reason)
	}
	return err == nil
}

// schemaFile reads a schema in the format that its name, or else its content, shows. It returns nil after an error.
func schemaFile(c *call, param, name string) *plan.Schema {
	switch path.Ext(name) {
	case ".avsc", ".avro":
		return avroFile(c, param, name)
	case ".proto", ".desc", ".binpb", ".pb":
		return protobufFile(c, param, name)
	}
	var top struct{ Type any }
	if text, err := fileText(c, name); err == nil && json.Unmarshal([]byte(text), &top) == nil {
		if top.Type == "record" || top.Type == "enum" {
			return avroFile(c, param, name)
		}
	}
	return jsonSchemaFile(c, param, name)
}

// decodingParams are shared by the flows that read values without a schema ID.
var decodingParams = []Param{
	{Name: "schema", Type: optional(typeString), Default: starlark.None, Since: "0.9", Example: `"lib/order.avsc"`,
		Doc: "for Protobuf or Avro values without a schema ID: the .proto file, descriptor set or .avsc file that decodes those of the (first) topic; " +
			"None: JSON, or values of --schema-registry"},
	{Name: "message", Type: optional(typeName), Default: starlark.None, Since: "0.9", Example: `"shop.Order"`,
		Doc: "with a Protobuf schema, the message type; None: the file's only one"},
}

// decodingSchema returns the schema that the decodingParams name, or nil.
func (c *call) decodingSchema() (s *plan.Schema) {
	const example = `schema = "order.proto", message = "shop.Order"`
	if c.has("schema") {
		if s = schemaFile(c, "schema", arg[string](c, "schema")); s == nil {
			return nil
		}
	}
	switch {
	case c.has("message") && (s == nil || s.Kind != "protobuf"):
		c.reject("message", "needs a Protobuf schema", "", example)
	case s == nil:
	case s.Kind == "json":
		c.reject("schema", "must be a Protobuf or Avro schema: JSON values are read without one", "", example)
	case len(s.Candidates) > 0:
		c.reject("schema", fmt.Sprintf("declares the messages %.200q: set message to choose one", s.Candidates), "", example)
	}
	return s
}

// readSubject gives v the schema and the header of the call's subject.
func readSubject(c *call, v *plan.Value) {
	name := arg[string](c, "subject")
	i := slices.IndexFunc(c.s.opts.Subjects, func(s plan.Subject) bool { return s.Name == name })
	if i < 0 {
		if !slices.Contains(c.s.missingSubjects, name) {
			c.s.missingSubjects = append(c.s.missingSubjects, name)
		}
		c.reject("subject", fmt.Sprintf("reading %q needs a schema registry: pass --schema-registry URL", name), "", "")
		return
	}
	subject := c.s.opts.Subjects[i]
	s := &plan.Schema{Kind: subject.Kind, Text: subject.Text, References: subject.References}
	if subject.Kind == "protobuf" {
		var err error
		if s, err = protobufSubject(subject, arg[string](c, "message")); err != nil {
			c.reject("subject", fmt.Sprintf("%q: %v", name, err), "", "")
			return
		}
	}
	v.Path, v.Schema, v.Header = name, s, append(schema.AppendHeader(nil, subject.ID), s.Place...)
}

func protobufSubject(subject plan.Subject, message string) (*plan.Schema, error) {
	imports := map[string]*proto.File{}
	for _, r := range subject.References {
		f, err := proto.ParseStoredFile(r.Text, imports)
		if err != nil {
			return nil, fmt.Errorf("import %q: %w", r.Name, err)
		}
		imports[r.Name] = f
	}
	f, err := proto.ParseStoredFile(subject.Text, imports)
	if err != nil {
		return nil, err
	}
	m, indexes, err := f.Message(message)
	if err != nil {
		return nil, err
	}
	return &plan.Schema{Kind: "protobuf", Message: m.Name(), Place: schema.AppendIndexes(nil, indexes),
		Descriptors: [][]byte{f.DescriptorSet(subject.Name)}, Candidates: messageCandidates(f, message)}, nil
}
