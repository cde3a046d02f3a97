package web

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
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

var deleteSchemaForm = &form{
	name: "delete-schema", section: "Schemas", title: "Delete schema", done: "The schema was deleted.",
	about: "A deleted version no longer counts in compatibility checks, but consumers can still get its schema by ID. " +
		"A version that another schema references cannot be deleted.",
	subject: []string{"subject"}, confirm: "subject",
	fields: []field{
		{Name: "version", Label: "Version", Kind: "number", Example: "all"},
		{Name: "permanent", Label: "Delete permanently", Kind: "checkbox",
			Help: "Records that were written with the schema can then no longer be decoded. This cannot be undone."},
	},
	needs: func(v values) permission { return permission{acl.Delete, acl.Topic, registry.TopicOf(v["subject"])} },
	back:  func(v values) string { return strings.TrimPrefix(subjectURL(v["subject"]), prefix) },
	command: func(v values) string {
		c := streambus("schema delete", v["subject"]).flag("--version", v["version"])
		if v["permanent"] != "" {
			c.on("--permanent")
		}
		return c.String()
	},
	apply: func(r *request, v values) (string, error) {
		version, err := v.integer("version", 32)
		if err != nil {
			return "", err
		}
		remove := func(permanent bool) (err error) {
			if subject := canonicalSubject(v["subject"]); version < 0 {
				_, err = r.schemas().DeleteSubject(r.ctx, subject, permanent)
			} else {
				_, err = r.schemas().DeleteVersion(r.ctx, subject, int32(version), permanent)
			}
			return err
		}
		// The registry removes only what is soft-deleted. If that was done earlier, it reports the schema as not found.
		err = remove(false)
		if v["permanent"] != "" && (err == nil || isNotFound(err)) {
			err = remove(true)
		}
		return pathTo("/schemas"), registryError(err)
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

// cutVersion parses SUBJECT@VERSION, or a subject alone, which means its latest version.
func cutVersion(text string) (subject string, version int32) {
	if at := strings.LastIndexByte(text, '@'); at >= 0 {
		if n, err := strconv.ParseInt(text[at+1:], 10, 32); err == nil {
			return text[:at], int32(n)
		}
	}
	return text, registry.Latest
}

func schemaOf(v values) (registry.Version, error) {
	s := &registry.Schema{Type: schema.Type(v["type"]), Text: v["schema"]}
	for _, line := range v.lines("references") {
		name, target, _ := strings.Cut(line, "=")
		ref := registry.Reference{Name: name}
		ref.Subject, ref.Version = cutVersion(target)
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
