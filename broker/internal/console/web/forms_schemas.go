package web

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire/schema"
)

var schemaFields = []field{
	{Name: "subject", Label: "Subject", Required: true, Example: "orders-value",
		Help: "Serializers use `TOPIC-value` for a topic's values, and `TOPIC-key` for its keys."},
	{Name: "type", Label: "Format", Options: []string{string(schema.Avro), string(schema.Protobuf), string(schema.JSON)}},
	{Name: "schema", Label: "Schema", Kind: "text", Required: true, Exact: true,
		Example: `{"type": "record", "name": "Order", "fields": [{"name": "id", "type": "long"}]}`},
	{Name: "references", Label: "References", Kind: "text", Example: "common/money.proto=money@1",
		Help: "One per line, as `NAME=SUBJECT@VERSION`. Without a version, the latest applies."},
}

var registerSchemaForm = &form{
	name: "register-schema", section: "Schemas", title: "Register schema",
	about:  "Adds the schema as the subject's next version, unless it violates the subject's compatibility level.",
	fields: schemaFields, prefill: prefillSchema,
	needs: func(v values) permission { return permission{acl.Write, acl.Topic, registry.TopicOf(v["subject"])} },
	back:  always("/schemas"), command: schemaCommand("register"),
	apply: func(r *request, v values) (change.Report, error) {
		in, err := schemaOf(v)
		if err != nil {
			return change.Report{}, err
		}
		out, err := r.schemas().Register(r.ctx, in)
		if err != nil {
			return change.Report{}, registryError(err)
		}
		out.Schema = in.Schema
		return change.Registered(adminVersion(out)), nil
	},
	next: func(_ *request, v values) string { return subjectURL(canonicalSubject(v["subject"])) },
}

func adminVersion(v registry.Version) admin.SchemaVersion {
	return admin.SchemaVersion{Subject: v.Subject, Version: int(v.Number), ID: int(v.ID), Type: v.Type, Deleted: v.Deleted}
}

var deleteSchemaForm = &form{
	name: "delete-schema", section: "Schemas", title: "Delete schema",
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
	plan: planSchemaDeletion, next: goTo("/schemas"),
}

func planSchemaDeletion(r *request, v values) change.Planned {
	version, versionErr := v.integer("version", 32)
	if version == 0 { // which would mean all
		versionErr = invalid("Versions start at 1. Leave the field empty to delete all.")
	}
	d := change.DeleteSchema{Subject: canonicalSubject(v["subject"]), Version: int(max(version, 0)), Permanent: v["permanent"] != ""}
	d.List = func(ctx context.Context, subject string, deleted bool) (all []admin.SchemaVersion, _ error) {
		filter := registry.Live
		if deleted {
			filter = registry.WithDeleted
		}
		versions, err := r.schemas().Versions(ctx, subject, filter)
		for _, one := range versions {
			all = append(all, adminVersion(one))
		}
		return all, cmp.Or(versionErr, registryError(err))
	}

	d.Delete = func(ctx context.Context, subject string, version int, permanent bool) (all []int, _ error) {
		remove := func(permanent bool) ([]int32, error) {
			if version == 0 {
				return r.schemas().DeleteSubject(ctx, subject, permanent)
			}
			n, err := r.schemas().DeleteVersion(ctx, subject, int32(version), permanent)
			return []int32{n}, err
		}
		// The registry removes only what is soft-deleted. If that was done earlier, it reports the schema as not found.
		numbers, err := remove(false)
		if permanent && (err == nil || isNotFound(err)) {
			numbers, err = remove(true)
		}
		for _, n := range numbers {
			all = append(all, int(n))
		}
		return all, registryError(err)
	}
	return d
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
		p.Result = &result{Summary: "The schema is compatible.", Tone: "ok"}
		if _, err := r.schemas().Version(r.ctx, in.Subject, registry.Latest, registry.Live); isNotFound(err) {
			p.Result = resultOf(change.NoSubject(in.Subject), nil)
		}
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
	references, err := change.References(s.Type, s.Text, v.lines("references"))
	for _, ref := range references {
		s.References = append(s.References, registry.Reference{Name: ref.Name, Subject: ref.Subject, Version: int32(ref.Version)})
	}
	return registry.Version{Subject: canonicalSubject(v["subject"]), Schema: s}, err
}

func schemaCommand(verb string) func(values) string {
	files := map[schema.Type]string{schema.Avro: "schema.avsc", schema.Protobuf: "schema.proto", schema.JSON: "schema.json"}
	return func(v values) string {
		return streambus("schema "+verb, cmp.Or(v["subject"], "SUBJECT"), files[schema.Type(v["type"])]).
			flag("--reference", v.lines("references")...).String()
	}
}
