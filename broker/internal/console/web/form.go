package web

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/change"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// forms lists every change that the console can make.
var forms = []*form{
	createTopicForm, topicSettingForm, addPartitionsForm, trimTopicForm, deleteTopicForm, produceForm,
	resetOffsetsForm, deleteOffsetsForm, deleteGroupForm, redriveForm, registerSchemaForm, deleteSchemaForm,
	createUserForm, passwordForm, deleteUserForm, createACLForm, deleteACLForm, setQuotaForm, removeQuotaForm,
}

// A form is one kind of change. Its query parameters say what it applies to, and give its fields their first values.
type form struct {
	name    string // in the URL
	section string
	title   string // of the page and its submit button
	label   string // of the buttons that open it; default: title
	about   string
	subject []string // query parameters that it applies to; they cannot be edited
	fields  []field
	confirm string // a subject that the user must type, because the change cannot be undone (W11)
	danger  bool   // implied by confirm

	needs   func(values) permission // disables the button that opens it
	command func(values) string     // the equivalent command line
	back    func(values) string     // the path for Cancel
	prefill func(*request, values)  // optional; supplies first values that are too large for a URL
	// describe, if set, replaces command where that depends on the cluster. The note says what the form will do.
	describe func(*request, values) (command, note string)
	next     func(*request, values) string // the URL to show after a success; default: back

	// A form has either plan, for a change with a preview, or apply.
	plan  func(*request, values) change.Planned
	apply func(*request, values) (change.Report, error)
	// caution, if set, comes before apply. If it returns a token, the user must confirm that preview.
	caution func(*request, values) (change.Plan, error)
}

// A field is one input of a form.
type field struct {
	Name, Label, Help string
	Kind              string   // "" for a line of text, or "number", "password", "text", "checkbox"
	Options           []string // makes it a choice; the first is the default
	Example           string
	Required          bool
	Exact             bool // spaces around the value count
}

// values are a form's subjects and fields.
type values map[string]string

// lines returns the non-empty lines of a field.
func (v values) lines(name string) (all []string) {
	for line := range strings.Lines(v[name]) {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all
}

// A permission is an operation on a resource.
type permission struct {
	op   acl.Op
	on   acl.Type
	name string
}

func (p permission) String() string {
	if p.on == acl.Cluster {
		return fmt.Sprintf("%v on the cluster", p.op)
	}
	return strings.TrimSpace(fmt.Sprintf("%v on %v %s", p.op, p.on, p.name))
}

// onSubject requires op on the resource that a subject names.
func onSubject(op acl.Op, on acl.Type, subject string) func(values) permission {
	return func(v values) permission { return permission{op, on, v[subject]} }
}

func onCluster(op acl.Op) func(values) permission {
	return func(values) permission { return permission{op, acl.Cluster, acl.ClusterName} }
}

func always(path string) func(values) string { return func(values) string { return path } }

func goTo(path string) func(*request, values) string {
	return func(*request, values) string { return pathTo(path) }
}

// may reports whether the user has a permission. Without a name, any resource of the type will do.
func (r *request) may(p permission) bool {
	if p.on == acl.Topic && (p.op == acl.Create || p.op == acl.Delete) && r.permissions.Allows(p.op, acl.Cluster, acl.ClusterName) {
		return true // as in Kafka
	}
	return p.name == "" && r.permissions.AllowsAny(p.on, p.op) || r.permissions.Allows(p.op, p.on, p.name)
}

// An action is a button that opens a form, for the block "action".
type action struct {
	Label, URL string
	Missing    string // the permission that the user lacks
	Danger     bool
}

// Action returns the button of a form, given pairs of parameters and values. It is nil on a read-only console,
// and for a topic that only the schema registry may change.
func (r *request) Action(name string, pairs ...any) *action {
	if r.ReadOnly() {
		return nil
	}
	f, v := formNamed(name), values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		v[fmt.Sprint(pairs[i])] = fmt.Sprint(pairs[i+1])
	}
	if _, changesTopic := v["topic"]; changesTopic && f != topicSettingForm && r.managed {
		return nil
	}
	a := &action{Label: cmp.Or(f.label, f.title), URL: pathTo("/forms/"+name, pairs...), Danger: f.danger || f.confirm != ""}
	if p := f.needs(v); !r.may(p) {
		a.Missing = p.String()
	}
	return a
}

func formNamed(name string) *form {
	if i := slices.IndexFunc(forms, func(f *form) bool { return f.name == name }); i >= 0 {
		return forms[i]
	}
	return nil
}

// formPage is the data of templates/form.html.
type formPage struct {
	Title, About, Target, Back    string
	Subjects                      [][2]string
	Fields                        []field
	Values                        values
	Confirm                       string // the text to type
	Danger, NeedsPreview          bool
	Preview, Result               *result
	Plan                          string // the token of the preview; empty if there is nothing to apply
	Once                          string // tells a repeated request from a new submission
	Command, Note, Error, Missing string
}

// read collects the values of a request. Subjects come only from the URL, which preserves all their bytes.
func (f *form) read(r *request) (values, error) {
	v := values{}
	for _, x := range f.fields {
		from := r.PostForm
		if r.Method != http.MethodPost {
			from = r.query
		}
		value := strings.ReplaceAll(from.Get(x.Name), "\r\n", "\n") // as browsers send line breaks
		if x.Kind == "number" {
			value = change.Digits(value)
		} else if !x.Exact {
			value = strings.TrimSpace(value)
		}
		switch {
		case x.Kind == "password" && r.Method != http.MethodPost:
			value = ""
		case x.Options != nil && value == "":
			value = x.Options[0]
		case x.Options != nil && !slices.Contains(x.Options, value):
			return nil, invalid("%s must be one of: %s.", x.Label, strings.Join(x.Options, ", "))
		}
		v[x.Name] = value
	}
	if f.prefill != nil && r.Method != http.MethodPost {
		f.prefill(r, v)
	}
	for _, name := range f.subject {
		if v[name] = r.Param(name); v[name] == "" {
			return nil, invalid("The URL lacks the parameter `%s`. Open this form from the page of what it changes.", name)
		}
	}
	return v, nil
}

func (f *form) page(r *request, v values) *formPage {
	p := &formPage{Title: f.title, About: f.about, Back: pathTo(f.back(v)), Fields: f.fields, Values: v, Confirm: v[f.confirm],
		Danger: f.danger || f.confirm != "", NeedsPreview: f.plan != nil, Command: f.command(v), Once: r.console.Nonce()}
	if f.describe != nil {
		p.Command, p.Note = f.describe(r, v)
	}
	var subjects []any
	for _, name := range f.subject {
		subjects = append(subjects, name, v[name])
		p.Subjects = append(p.Subjects, [2]string{name, v[name]})
	}
	p.Target = pathTo("/forms/"+f.name, subjects...)
	if needs := f.needs(v); !r.may(needs) {
		p.Missing = needs.String()
	}
	return p
}

func (f *form) show(r *request) (any, error) {
	v, err := f.read(r)
	if err != nil {
		return nil, err
	}
	p := f.page(r, v)
	if f.plan != nil && len(f.fields) == 0 { // there is nothing to ask first
		if err := f.preview(r, v, p); err != nil {
			p.Error = r.explain(err)
		}
	}
	return p, nil
}

// submit applies the form, or shows it again with its preview or an error. The field "do" can ask for less: only the
// command, as the user types, or only the preview.
func (f *form) submit(r *request) (any, error) {
	v, err := f.read(r)
	if err != nil {
		return nil, err
	}
	p, do := f.page(r, v), r.PostForm.Get("do")
	if do == "command" {
		return fragment{"form-command", p}, nil
	}
	v["plan"] = r.PostForm.Get("plan")
	missing := slices.IndexFunc(f.fields, func(x field) bool { return x.Required && v[x.Name] == "" })
	switch {
	case missing >= 0:
		err = invalid("%s is required.", f.fields[missing].Label)
	case f.plan != nil && (do == "preview" || v["plan"] == ""), f.caution != nil:
		err = f.preview(r, v, p)
	}
	if err == nil && p.Preview == nil && f.confirm != "" &&
		strings.TrimSpace(r.PostForm.Get("confirm")) != strings.TrimSpace(string(escapeInvisible([]byte(p.Confirm)))) {
		err = cmp.Or(f.preview(r, v, p), invalid("Nothing was changed. Type the %s's name exactly to confirm.", f.confirm))
	}

	var s *submission
	if err == nil && p.Preview == nil {
		s, err = f.start(r, v)
	}
	if s != nil {
		select {
		case <-s.finished:
		case <-s.long:
		case <-time.After(callTimeout):
		}
		switch {
		case !closed(s.finished):
			return withDone(p.Back, s), nil
		case s.err == nil:
			return withDone(s.next, s), nil
		}
		p.Result, err = s.result, s.err
	}
	if err != nil {
		r.status, p.Error = statusOf(err), r.explain(err)
	}
	return p, nil
}

func withDone(url string, s *submission) redirect {
	if strings.Contains(url, "?") {
		return redirect(url + "&" + doneParam + "=" + s.id)
	}
	return redirect(url + "?" + doneParam + "=" + s.id)
}

// preview puts the form's plan on its page. A caution that is empty or confirmed puts none.
func (f *form) preview(r *request, v values, p *formPage) error {
	var plan change.Plan
	err := r.checkTopicID(v)
	if err == nil && f.caution != nil {
		plan, err = f.caution(r, v)
	} else if err == nil {
		plan, err = f.plan(r, v).Plan(r.ctx, r.admin)
	}
	if err != nil || (f.caution != nil && (plan.Token == "" || plan.Token == v["plan"])) {
		return err
	}
	p.Preview = resultOf(plan.Report, nil)
	if !plan.Nothing {
		p.Plan, p.Preview.Summary, p.Preview.Tone = plan.Token, "This will "+plan.Summary+".", "info"
	}
	return nil
}

// do makes the change.
func (f *form) do(r *request, v values) (change.Report, error) {
	if err := r.checkTopicID(v); err != nil {
		return change.Report{}, err
	}
	if f.plan == nil {
		return f.apply(r, v)
	}
	return f.plan(r, v).Apply(r.ctx, r.admin, v["plan"])
}
