package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/wire/schema"
)

var schemaFields = []field{
	{Name: "subject", Label: "Subject", Required: true, Example: "orders-value",
		Help: "Serializers use `TOPIC-value` for a topic's values, and `TOPIC-key` for its keys."},
	{Name: "type", Label: "Format", Options: []string{string(schema.Avro), string(schema.Protobuf), string(schema.JSON)}},
	{Name: "schema", Label: "Schema", Kind: "text", Required: true,
		Example: `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}`},
	{Name: "references", Label: "References", Kind: "text", Example: "common/money.proto=money@1",
		Help: "One per line, as `NAME=SUBJECT@VERSION`. Without a version, the latest applies."},
}

var registerSchemaForm = &form{
	name: "register-schema", section: "Schemas", title: "Register schema", done: "The schema is registered.",
	about:  "Adds the schema as the subject's next version, unless it violates the subject's compatibility level.",
	fields: schemaFields, prefill: prefillSchema,
	needs: func(v values) permission { return permission{acl.Write, acl.Topic, registry.TopicOf(v["subject"])} },
	back:  always("/schemas"), command: schemaCommand("register"),
	apply: func(r *request, v values) (string, error) {
		in, err := schemaOf(v)
		if err != nil {
			return "", err
		}
		out, err := r.schemas().Register(r.ctx, in)
		return subjectURL(out.Subject, "version", out.Number), registryError(err)
	},
}

// checkSchemaForm only provides the fields of checkSchemaPage. It changes nothing, so it is not one of forms.
var checkSchemaForm = &form{
	title: "Check compatibility", about: "Checks a schema against the subject's compatibility level, without registering it.",
	fields: schemaFields, prefill: prefillSchema,
	needs: func(v values) permission { return permission{acl.Describe, acl.Topic, registry.TopicOf(v["subject"])} },
	back:  always("/schemas"), command: schemaCommand("check"),
}

func checkSchemaPage(r *request) (any, error) {
	v, err := checkSchemaForm.read(r)
	if err != nil {
		return nil, err
	}
	p := checkSchemaForm.page(r, v)
	p.Target = pathTo("/schema/check")
	switch {
	case r.Method != http.MethodPost:
		return p, nil
	case r.PostForm.Get("do") == "command":
		return fragment{"form-command", p}, nil
	}
	in, err := schemaOf(v)
	var reasons []string
	if err == nil {
		reasons, err = r.schemas().Check(r.ctx, in)
		err = registryError(err)
	}
	switch {
	case err != nil:
		r.status, p.Error = statusOf(err), r.explain(err)
	case len(reasons) > 0:
		p.Error = "The schema is not compatible.\n" + strings.Join(reasons, "\n")
	default:
		p.Success = "The schema is compatible."
	}
	return p, nil
}

// prefillSchema starts from the subject's latest version, if it has one.
func prefillSchema(r *request, v values) {
	if v["subject"] == "" || v["schema"] != "" {
		return
	}
	if latest, err := r.schemas().Version(r.ctx, canonicalSubject(v["subject"]), registry.Latest, registry.Live); err == nil {
		v["type"], v["schema"] = string(latest.Type), latest.Text
		v["references"] = strings.Join(referenceLines(latest.References), "\n")
		if indented := indentJSON(latest.Text); indented != "" && !strings.Contains(strings.TrimSpace(latest.Text), "\n") {
			v["schema"] = indented
		}
	}
}

func referenceLines(references []registry.Reference) (lines []string) {
	for _, ref := range references {
		lines = append(lines, fmt.Sprintf("%s=%s@%d", ref.Name, ref.Subject, ref.Version))
	}
	return lines
}

func schemaOf(v values) (registry.Version, error) {
	s := &registry.Schema{Type: schema.Type(v["type"]), Text: v["schema"]}
	for _, line := range v.lines("references") {
		ref := registry.Reference{Version: registry.Latest}
		ref.Name, ref.Subject, _ = strings.Cut(line, "=")
		if at := strings.LastIndexByte(ref.Subject, '@'); at >= 0 {
			if n, err := strconv.ParseInt(ref.Subject[at+1:], 10, 32); err == nil {
				ref.Subject, ref.Version = ref.Subject[:at], int32(n)
			}
		}
		if ref.Name == "" || ref.Subject == "" {
			return registry.Version{}, invalid("Write each reference as `NAME=SUBJECT@VERSION`.")
		}
		s.References = append(s.References, ref)
	}
	return registry.Version{Subject: canonicalSubject(v["subject"]), Schema: s}, nil
}

func schemaCommand(verb string) func(values) string {
	files := map[schema.Type]string{schema.Avro: "schema.avsc", schema.Protobuf: "schema.proto", schema.JSON: "schema.json"}
	return func(v values) string {
		return streambus("schema "+verb, cmp.Or(v["subject"], "SUBJECT"), files[schema.Type(v["type"])]).
			flag("--reference", v.lines("references")...).String()
	}
}
