package web

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/streambus/streambus/broker/internal/registry"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/wire/schema"
)

// schemas returns the schema registry with the user's permissions.
func (r *request) schemas() *registry.Session { return r.console.Schemas(r.Request) }

// registryError converts an error of the registry, which may be nil, to one of the console.
func registryError(err error) error {
	if err == nil {
		return nil
	}
	switch e := registry.AsError(err); {
	case e.Code == registry.Denied:
		return statusError{http.StatusForbidden, "The ACLs do not allow this. " + e.Message}
	case e.Code.Status() >= http.StatusInternalServerError:
		return statusError{http.StatusServiceUnavailable, e.Message}
	default:
		return statusError{e.Code.Status(), e.Message}
	}
}

// isNotFound reports whether an error of the registry is about a missing subject, version or schema.
func isNotFound(err error) bool {
	return err != nil && registry.AsError(err).Code.Status() == http.StatusNotFound
}

// subjectURL returns the URL of a subject's page. Like group names, subjects travel in the query.
func subjectURL(subject string, pairs ...any) string {
	return pathTo("/schema", append([]any{"subject", subject}, pairs...)...)
}

func canonicalSubject(text string) string { return registry.Qualify(registry.DefaultContext, text) }

func subjectsPage(r *request) (any, error) {
	latest, err := r.schemas().Schemas(r.ctx, registry.AllContexts, registry.Live, true)
	if err != nil {
		return nil, registryError(err)
	}
	var page struct {
		Subjects table[registry.Version]
		Skipped  []registry.Skipped
	}
	text := func(v registry.Version) string { return v.Subject + " " + v.Type.Title() }
	page.Subjects = tableOf(r, latest, text, orders[registry.Version]{
		"name":    func(a, b registry.Version) int { return cmp.Compare(a.Subject, b.Subject) },
		"version": func(a, b registry.Version) int { return cmp.Compare(a.Number, b.Number) },
		"id":      func(a, b registry.Version) int { return cmp.Compare(a.ID, b.ID) },
	})
	if r.may(permission{acl.Describe, acl.Cluster, acl.ClusterName}) {
		skipped, err := r.schemas().Skipped(r.ctx)
		page.Skipped = skipped[:min(len(skipped), pageRows)]
		r.warn(registryError(err))
	}
	return page, nil
}

// shownSchema is a version for the block "schema".
type shownSchema struct {
	registry.Version
	Content display
	Imports []schemaImport
}

type schemaImport struct {
	registry.Reference
	URL string
}

// maxSchemaText is how much of a schema a page shows or compares.
const maxSchemaText = 256 << 10

func showSchema(v registry.Version) *shownSchema {
	s := &shownSchema{Version: v,
		Content: display{Text: v.Text[:min(len(v.Text), maxSchemaText)], Truncated: len(v.Text) > maxSchemaText}}
	context := registry.DefaultContext
	if rest, qualified := strings.CutPrefix(v.Subject, ":."); qualified {
		name, _, _ := strings.Cut(rest, ":")
		context += name
	}
	for _, ref := range v.References {
		s.Imports = append(s.Imports, schemaImport{ref, subjectURL(registry.Qualify(context, ref.Subject), "version", ref.Version)})
	}
	return s
}

// lines returns the schema as it is compared: its references, and its text with one JSON member per line.
func (s *shownSchema) lines() []byte {
	var text strings.Builder
	for _, line := range referenceLines(s.References) {
		text.WriteString("reference " + line + "\n")
	}
	for _, contract := range [][2]string{{"metadata ", string(s.Metadata)}, {"rules ", string(s.RuleSet)}} {
		if contract[1] != "" {
			text.WriteString(contract[0] + contract[1][:min(len(contract[1]), maxSchemaText)] + "\n")
		}
	}
	text.WriteString(strings.TrimRight(cmp.Or(indentJSON(s.Content.Text), s.Content.Text), "\n") + "\n")
	return []byte(text.String())
}

// subjectData is the data of templates/schema.html.
type subjectData struct {
	Versions table[registry.Version] // newest first
	Shown    *shownSchema
	Level    schema.Level
	Mode     registry.Mode
	Other    *shownSchema // that Shown is compared with
	Diff     []token      // its lines; the class is added, removed or gap
}

func subjectPage(r *request) (any, error) {
	session := r.schemas()
	versions, err := session.Versions(r.ctx, canonicalSubject(r.Param("subject")), registry.WithDeleted)
	if err != nil {
		return nil, registryError(err)
	}
	slices.Reverse(versions)
	find := func(param string) int {
		return slices.IndexFunc(versions, func(v registry.Version) bool { return strconv.Itoa(int(v.Number)) == r.Param(param) })
	}
	shown, other := find("version"), find("compare")
	if shown < 0 && r.Param("version") != "" || other < 0 && r.Param("compare") != "" {
		return nil, statusError{http.StatusNotFound, "The subject has no such version."}
	}
	if shown < 0 {
		shown = max(slices.IndexFunc(versions, func(v registry.Version) bool { return !v.Deleted }), 0)
	}
	if other < 0 {
		other = shown + 1
	}
	d := &subjectData{Shown: showSchema(versions[shown])}
	if other < len(versions) {
		d.Other = showSchema(versions[other])
		d.Diff = diffLines(d.Other.lines(), d.Shown.lines())
	}
	config, err := session.Config(r.ctx, d.Shown.Subject, true)
	r.warn(registryError(err))
	d.Mode, err = session.Mode(r.ctx, d.Shown.Subject, true)
	r.warn(registryError(err))
	d.Level, d.Versions = config.Level(), tableOf(r, versions, nil, nil)
	return d, nil
}

// diffLines returns the changed lines with some context.
func diffLines(before, after []byte) (lines []token) {
	const maxLines, heading = 2000, 4 // three lines of file names, and the first hunk's position
	all := strings.Split(strings.TrimSuffix(string(diff.Diff("", before, "", after)), "\n"), "\n")
	for _, line := range all[min(heading, len(all)):] {
		switch {
		case len(lines) == maxLines:
			return append(lines, token{"gap", "⋯ and more; compare the output of streambus schema get"})
		case line[0] == '@':
			lines = append(lines, token{"gap", "⋯"})
		default:
			lines = append(lines, token{map[byte]string{'+': "added", '-': "removed"}[line[0]], line})
		}
	}
	return lines
}

// topicSchemaPage shows the subjects that the default naming strategy gives a topic.
func topicSchemaPage(r *request) (any, error) {
	if err := r.loadTopic(); err != nil {
		return nil, err
	}
	type part struct {
		Title, Subject string
		Latest         *shownSchema
	}
	parts := []part{{Title: "Values", Subject: r.TopicName() + "-value"}, {Title: "Keys", Subject: r.TopicName() + "-key"}}
	for i, p := range parts {
		v, err := r.schemas().Version(r.ctx, p.Subject, registry.Latest, registry.Live)
		if err == nil {
			parts[i].Latest = showSchema(v)
		} else if !isNotFound(err) {
			return nil, registryError(err)
		}
	}
	return parts, nil
}
