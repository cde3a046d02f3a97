package rest

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/wire/schema"
)

type route struct {
	method string
	path   []string // * matches one segment
	serve  func(*call) (any, error)
}

func on(method, path string, serve func(*call) (any, error)) route {
	return route{method, strings.Split(path[1:], "/"), serve}
}

var routes = []route{
	on(http.MethodGet, "/schemas/ids/*", schemaByID),
	on(http.MethodGet, "/schemas/ids/*/schema", onlyText(schemaByID)),
	on(http.MethodGet, "/schemas/ids/*/subjects", subjectsOfID),
	on(http.MethodGet, "/schemas/ids/*/versions", versionsOfID),
	on(http.MethodGet, "/schemas/guids/*", schemaByGUID),
	on(http.MethodGet, "/schemas/guids/*/ids", idsOfGUID),
	on(http.MethodGet, "/schemas/types", constant([]schema.Type{schema.JSON, schema.Protobuf, schema.Avro})),
	on(http.MethodGet, "/schemas", listSchemas),

	on(http.MethodGet, "/subjects", listSubjects),
	on(http.MethodPost, "/subjects/*", lookUp),
	on(http.MethodDelete, "/subjects/*", deleteSubject),
	on(http.MethodGet, "/subjects/*/metadata", latestWithMetadata),
	on(http.MethodGet, "/subjects/*/versions", listVersions),
	on(http.MethodPost, "/subjects/*/versions", register),
	on(http.MethodGet, "/subjects/*/versions/*", getVersion),
	on(http.MethodDelete, "/subjects/*/versions/*", deleteVersion),
	on(http.MethodGet, "/subjects/*/versions/*/schema", onlyText(getVersion)),
	on(http.MethodGet, "/subjects/*/versions/*/referencedby", referencedBy),

	on(http.MethodPost, "/compatibility/subjects/*/versions", check),
	on(http.MethodPost, "/compatibility/subjects/*/versions/*", check),
	on(http.MethodGet, "/config", getConfig), on(http.MethodGet, "/config/*", getConfig),
	on(http.MethodPut, "/config", setConfig), on(http.MethodPut, "/config/*", setConfig),
	on(http.MethodDelete, "/config", deleteConfig), on(http.MethodDelete, "/config/*", deleteConfig),
	on(http.MethodGet, "/mode", getMode), on(http.MethodGet, "/mode/*", getMode),
	on(http.MethodPut, "/mode", setMode), on(http.MethodPut, "/mode/*", setMode),
	on(http.MethodDelete, "/mode", deleteMode), on(http.MethodDelete, "/mode/*", deleteMode),

	on(http.MethodGet, "/contexts", listContexts), on(http.MethodDelete, "/contexts/*", deleteContext),
	on(http.MethodGet, "/v1/metadata/id", clusterID),
	on(http.MethodGet, "/", constant(struct{}{})), on(http.MethodPost, "/", constant(struct{}{})),
}

func constant(response any) func(*call) (any, error) {
	return func(*call) (any, error) { return response, nil }
}

// versionJSON is a schema in a request or response.
type versionJSON struct {
	Subject    string               `json:"subject,omitempty"`
	Version    int32                `json:"version,omitempty"`
	ID         *int32               `json:"id,omitempty"`
	GUID       string               `json:"guid,omitempty"`
	Type       schema.Type          `json:"schemaType"`
	References []registry.Reference `json:"references,omitempty"`
	Metadata   json.RawMessage      `json:"metadata,omitempty"`
	RuleSet    json.RawMessage      `json:"ruleSet,omitempty"`
	Schema     string               `json:"schema"`
	Deleted    bool                 `json:"deleted,omitempty"`
	MaxID      int32                `json:"maxId,omitempty"`   // with fetchMaxId
	Aliases    []string             `json:"aliases,omitempty"` // with aliases
}

func toJSON(v registry.Version) versionJSON {
	return versionJSON{Subject: v.Subject, Version: v.Number, ID: &v.ID, GUID: v.GUID.String(), Type: v.Type,
		References: v.References, Metadata: v.Metadata, RuleSet: v.RuleSet, Schema: v.Text, Deleted: v.Deleted}
}

// formatted returns a version in the requested format.
func (c *call) formatted(v registry.Version, err error) (versionJSON, error) {
	if err != nil {
		return versionJSON{}, err
	}
	out := toJSON(v)
	switch format := strings.ToLower(c.query.Get("format")); {
	case format == "serialized" && v.Type == schema.Protobuf:
		parsed, err := c.Parse(c.Context(), v)
		if err != nil {
			return out, err
		}
		out.Schema = parsed.Serialized()
	case format == "resolved" && v.Type == schema.Avro && len(v.References) > 0, format == "ignore_extensions" && v.Type == schema.Protobuf:
		return out, registry.Errorf(registry.BadRequest, "format=%s is not supported.", format)
	}
	return out, nil
}

// anonymous is formatted for a schema that was asked for by its ID or GUID, whose subjects the client may not describe.
func (c *call) anonymous(v registry.Version, err error) (versionJSON, error) {
	v.Subject, v.Number, v.Deleted = "", 0, false
	return c.formatted(v, err)
}

// request returns the schema in the request's body.
func (c *call) request() (registry.Version, error) {
	var in struct {
		versionJSON
		AddTags    []json.RawMessage `json:"schemaTagsToAdd"`
		RemoveTags []json.RawMessage `json:"schemaTagsToRemove"`
	}
	if err := c.body(&in); err != nil {
		return registry.Version{}, err
	}
	if len(in.AddTags)+len(in.RemoveTags) > 0 {
		return registry.Version{}, registry.Errorf(registry.InvalidSchema, "Schema tags are not supported.")
	}
	v := registry.Version{Subject: c.subject(), Number: max(in.Version, 0), Schema: &registry.Schema{Type: in.Type,
		Text: in.Schema, References: in.References, Metadata: in.Metadata, RuleSet: in.RuleSet}}
	if in.Version == registry.Latest {
		v.Number = registry.Latest
	}
	if in.ID != nil {
		v.ID = max(*in.ID, 0)
	}
	var err error
	if in.GUID != "" {
		if v.GUID, err = schema.ParseGUID(in.GUID); err != nil {
			err = registry.Errorf(registry.InvalidSchema, "Invalid schema: %v", err)
		}
	}
	return v, err
}

func onlyText(serve func(*call) (any, error)) func(*call) (any, error) {
	return func(c *call) (any, error) {
		response, err := serve(c)
		if err != nil {
			return nil, err
		}
		return text(response.(versionJSON).Schema), nil
	}
}

func schemaByID(c *call) (any, error) {
	id, err := c.id()
	if err != nil {
		return nil, err
	}
	v, err := c.ByID(c.Context(), id, c.hint())
	out, err := c.anonymous(v, err)
	if err == nil && (c.query.Has("subject") || c.scoped) { // a client resolves the references in that subject's context
		out.Subject, out.Version = c.Holder(v, c.hint())
	}
	if err == nil && c.flag("fetchMaxId") {
		out.MaxID, err = c.HighestID(c.Context(), v)
	}
	return out, err
}

func schemaByGUID(c *call) (any, error) {
	guid, err := schema.ParseGUID(c.args[0])
	if err != nil {
		return nil, registry.Errorf(registry.SchemaNotFound, "Schema not found: %v", err)
	}
	out, err := c.anonymous(c.ByGUID(c.Context(), guid))
	// A GUID has an ID in each of its contexts, so Confluent's registry leaves them to idsOfGUID.
	out.ID = nil
	return out, err
}

func idsOfGUID(c *call) (any, error) {
	guid, err := schema.ParseGUID(c.args[0])
	if err != nil { // no schema has it
		return []registry.ContextID{}, nil
	}
	ids, err := c.IDs(c.Context(), guid)
	if err != nil {
		return nil, err
	}
	return page(c, ids, same)
}

func (c *call) uses() ([]registry.Version, error) {
	id, err := c.id()
	if err != nil {
		return nil, err
	}
	return c.Uses(c.Context(), id, c.hint(), c.filter())
}

func subjectsOfID(c *call) (any, error) {
	uses, err := c.uses()
	if err != nil {
		return nil, err
	}
	uses = slices.CompactFunc(uses, func(a, b registry.Version) bool { return a.Subject == b.Subject })
	return page(c, uses, func(v registry.Version) string { return v.Subject })
}

func versionsOfID(c *call) (any, error) {
	uses, err := c.uses()
	if err != nil {
		return nil, err
	}
	return page(c, uses, func(v registry.Version) map[string]any {
		return map[string]any{"subject": v.Subject, "version": v.Number}
	})
}

func listSchemas(c *call) (any, error) {
	all, err := c.Schemas(c.Context(), c.prefix(), c.filter(), c.flag("latestOnly"))
	var aliases map[string][]string
	if err == nil && c.flag("aliases") {
		aliases, err = c.Aliases(c.Context())
	}
	if err != nil {
		return nil, err
	}
	if kind := c.query.Get("ruleType"); kind != "" {
		all = slices.DeleteFunc(all, func(v registry.Version) bool { return !v.HasRule(kind) })
	}
	out, err := page(c, all, func(v registry.Version) versionJSON {
		out := toJSON(v)
		out.Aliases = aliases[v.Subject]
		return out
	})
	return versions(out), err
}

func listSubjects(c *call) (any, error) {
	subjects, err := c.Subjects(c.Context(), c.prefix(), c.filter())
	if err == nil && c.flag("configured") {
		var more []string
		more, err = c.Configured(c.Context(), c.prefix())
		subjects = slices.Compact(slices.Sorted(slices.Values(append(subjects, more...))))
	}
	if err != nil {
		return nil, err
	}
	return page(c, subjects, same)
}

func listContexts(c *call) (any, error) {
	contexts, err := c.Contexts(c.Context())
	if err != nil {
		return nil, err
	}
	prefix := c.query.Get("contextPrefix")
	return page(c, slices.DeleteFunc(contexts, func(name string) bool { return !strings.HasPrefix(name, prefix) }), same)
}

func deleteContext(c *call) (any, error) {
	name, err := contextName(c.args[0])
	if err != nil {
		return nil, err
	}
	return noContent{}, c.DeleteContext(c.Context(), name)
}

func listVersions(c *call) (any, error) {
	all, err := c.Versions(c.Context(), c.subject(), c.filter())
	if err != nil {
		return nil, err
	}
	return page(c, all, func(v registry.Version) int32 { return v.Number })
}

func getVersion(c *call) (any, error) {
	number, err := c.version()
	if err != nil {
		return nil, err
	}
	return c.formatted(c.Version(c.Context(), c.subject(), number, c.filter()))
}

func latestWithMetadata(c *call) (any, error) {
	keys, values := c.query["key"], c.query["value"]
	if len(keys) != len(values) {
		return nil, registry.Errorf(registry.BadRequest, "Each parameter key needs a parameter value.")
	}
	all, err := c.Versions(c.Context(), c.subject(), c.filter())
	if err != nil {
		return nil, err
	}
	for _, v := range slices.Backward(all) {
		properties := v.Properties()
		if slices.EqualFunc(keys, values, func(key, want string) bool { got, ok := properties[key]; return ok && got == want }) {
			return c.formatted(v, nil)
		}
	}
	return nil, registry.Errorf(registry.SchemaNotFound, "Schema not found")
}

func referencedBy(c *call) (any, error) {
	number, err := c.version()
	if err != nil {
		return nil, err
	}
	filter := registry.Live
	if c.flag("deleted") {
		filter = registry.WithDeleted
	}
	ids, err := c.ReferencedBy(c.Context(), c.subject(), number, filter)
	if err != nil {
		return nil, err
	}
	return page(c, ids, same)
}

func lookUp(c *call) (any, error) {
	in, err := c.request()
	if err != nil {
		return nil, err
	}
	return c.formatted(c.Lookup(c.Context(), in, c.filter()))
}

func register(c *call) (any, error) {
	in, err := c.request()
	if err != nil {
		return nil, err
	}
	out, err := c.formatted(c.Register(c.Context(), in))
	if out.Type == schema.Protobuf && c.query.Get("format") == "" {
		out.Schema = in.Text // clients cache the response, and one that sends descriptors cannot parse text
	}
	return out, err
}

func check(c *call) (any, error) {
	in, err := c.request()
	in.Number = 0
	if err == nil && len(c.args) > 1 {
		in.Number, err = c.version()
	}
	if err != nil {
		return nil, err
	}
	reasons, err := c.Check(c.Context(), in)
	out := map[string]any{"is_compatible": len(reasons) == 0}
	if c.flag("verbose") {
		out["messages"] = append([]string{}, reasons...)
	}
	return out, err
}

func deleteSubject(c *call) (any, error) {
	return c.DeleteSubject(c.Context(), c.subject(), c.flag("permanent"))
}

func deleteVersion(c *call) (any, error) {
	number, err := c.version()
	if err != nil {
		return nil, err
	}
	return c.DeleteVersion(c.Context(), c.subject(), number, c.flag("permanent"))
}

func getConfig(c *call) (any, error) {
	return c.Config(c.Context(), c.subject(), c.flag("defaultToGlobal") || len(c.args) == 0)
}

// requestedLevel is what a request to set a configuration, and its response, call registry.LevelField.
const requestedLevel = "compatibility"

func setConfig(c *call) (any, error) {
	var update registry.Config
	if err := c.body(&update); err != nil {
		return nil, err
	}
	rename(update, requestedLevel, registry.LevelField)
	update, err := c.SetConfig(c.Context(), c.subject(), update)
	rename(update, registry.LevelField, requestedLevel)
	return update, err
}

func rename(c registry.Config, from, to string) {
	if value, ok := c[from]; ok && string(value) != "null" {
		c[to] = value
	}
	delete(c, from)
}

func deleteConfig(c *call) (any, error) { return c.DeleteConfig(c.Context(), c.subject()) }

type modeJSON struct {
	Mode registry.Mode `json:"mode"`
}

func modeResponse(m registry.Mode, err error) (any, error) { return modeJSON{m}, err }

func getMode(c *call) (any, error) {
	return modeResponse(c.Mode(c.Context(), c.subject(), c.flag("defaultToGlobal") || len(c.args) == 0))
}

func setMode(c *call) (any, error) {
	var in modeJSON
	if err := c.body(&in); err != nil {
		return nil, err
	}
	return modeResponse(c.SetMode(c.Context(), c.subject(), in.Mode, c.flag("force")))
}

func deleteMode(c *call) (any, error) { return modeResponse(c.DeleteMode(c.Context(), c.subject())) }

func clusterID(c *call) (any, error) {
	clusters := map[string]string{"kafka-cluster": c.ClusterID(), "schema-registry-cluster": "schema-registry"}
	return map[string]any{"scope": map[string]any{"path": []string{}, "clusters": clusters}}, nil
}
