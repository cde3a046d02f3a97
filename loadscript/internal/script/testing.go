package script

import (
	"context"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/starlarkstruct"
	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// Script tests are functions named test_… in files named …_test.star. They can also use assert.… and plan(), which
// evaluates another script and returns its totals:
//
//	def test_short_spike():
//	    p = plan("spike.star", duration = "1m")
//	    assert.eq(p.duration, dur("1m"))
//
// A test continues after a failed assertion, and stops at fail() or a runtime error.

// TestSuffix is the file name suffix of script tests.
const TestSuffix = "_test.star"

// TestResult is the result of one test function.
type TestResult struct {
	Name     string   `json:"name"`
	Pos      plan.Pos `json:"pos"`
	Failures Errors   `json:"failures,omitempty"` // empty if it passed
}

// RunTests is like Load for a test file. It runs the tests whose names match the pattern, in source order.
func RunTests(ctx context.Context, opts Options, pattern string) ([]TestResult, error) {
	only, err := regexp.Compile(pattern)
	if err != nil {
		return nil, err
	}
	s := newSession(opts.WithDefaults(), slices.Concat(builtins, testTables))
	s.testing = true
	text, err := s.open()
	if s.dir.root != nil {
		defer s.dir.root.Close()
	}
	if err != nil {
		return nil, err
	}
	deadline, cancel := s.watch.WithLimit(ctx, s.opts.Timeout)
	defer cancel()
	s.env = s.predeclared()
	src := newSource(opts.Path, text)
	s.sources.add(src)
	globals, err := s.exec(deadline, src, text, "")
	if err != nil || len(s.diags.found) > 0 {
		return nil, s.diags.sorted()
	}
	var tests []*starlark.Function
	for _, name := range globals.Keys() {
		if f, ok := globals[name].(*starlark.Function); ok && strings.HasPrefix(name, "test_") && f.Position().Filename() == src.name {
			tests = append(tests, f)
		}
	}
	slices.SortFunc(tests, func(a, b *starlark.Function) int { return int(a.Position().Line - b.Position().Line) })
	results := []TestResult{}
	for _, f := range tests {
		if only.MatchString(f.Name()) {
			results = append(results, s.runTest(deadline, src, f))
		}
	}
	return results, nil
}

func (s *session) runTest(ctx context.Context, src *source, f *starlark.Function) TestResult {
	r := TestResult{Name: f.Name(), Pos: plan.Pos{File: src.name, Line: int(f.Position().Line), Column: int(f.Position().Col)}}
	s.diags.found, s.diags.incomplete = nil, false
	thread := s.newThread(ctx, src, "")
	release := context.AfterFunc(ctx, func() { thread.Cancel(context.Cause(ctx).Error()) })
	defer release()
	if _, err := starlark.Call(thread, f, nil, nil); err != nil {
		s.diags.reportEval(src, err, s.opts.MaxSteps)
	}
	r.Failures = s.diags.sorted()
	return r
}

// testTables are the extra built-ins of test files.
var testTables = []*Builtin{
	assertTable("assert.eq", "Asserts that two values are equal.", "assert.eq(1 + 1, 2)", assertEqual, got, want),
	assertTable("assert.ne", "Asserts that two values differ.", "assert.ne(1, 2)", assertEqual, got, want),
	assertTable("assert.true", "Asserts that a condition is true.", "assert.true(1 < 2)", assertTrue,
		Param{Name: "cond", Type: typeAny, Doc: "the condition", Example: "1 < 2"}),
	assertTable("assert.contains", "Asserts that a list, dict or string contains an item.",
		`assert.contains(["a", "b"], "a")`, assertContains, got,
		Param{Name: "item", Type: typeAny, Doc: "the expected item", Example: `"a"`}),
	assertTable("assert.fails", "Asserts that a function fails with an error that matches a pattern.",
		`assert.fails(lambda: hold("5x", 1), "unknown unit")`, assertFails,
		Param{Name: "fn", Type: typeFunction, Doc: "function to call, without arguments", Example: `lambda: hold("5x", 1)`},
		Param{Name: "pattern", Type: typeString, Doc: "regular expression that the message must match", Example: `"unknown unit"`}),
}

var (
	got  = Param{Name: "got", Type: typeAny, Doc: "actual value", Example: "p.records"}
	want = Param{Name: "want", Type: typeAny, Doc: "expected value", Example: "30000"}
)

func assertTable(name, doc, example string, build func(*call) (any, error), params ...Param) *Builtin {
	msg := Param{Name: "msg", Type: typeString, Default: starlark.String(""), Doc: "message shown on failure",
		Example: `"the spike is too short"`}
	return &Builtin{Name: name, Doc: doc, Example: example, Max: min(len(params), 2),
		Params: append(slices.Clone(params), msg), Since: since, Effect: true, build: build}
}

// failed records a failed assertion.
func (c *call) failed(format string, args ...any) {
	d := Diagnostic{Message: fmt.Sprintf(format, args...)}
	if msg := arg[string](c, "msg"); msg != "" {
		d.Message = msg + ": " + d.Message
	}
	c.s.sources.locate(&d, c.callee())
	for _, via := range c.via {
		d.Notes = append(d.Notes, "called from "+posText(via))
	}
	c.s.diags.report(d)
}

func assertEqual(c *call) (any, error) {
	x, y := arg[starlark.Value](c, "got"), arg[starlark.Value](c, "want")
	equal, err := starlark.Equal(x, y)
	switch {
	case err != nil:
		return nil, err
	case equal && c.table.Name == "assert.ne":
		c.failed("both are %s", diag.Clip(x.String(), 200))
	case !equal && c.table.Name == "assert.eq":
		c.failed("got %s, want %s", diag.Clip(x.String(), 200), diag.Clip(y.String(), 200))
	}
	return nil, nil
}

func assertTrue(c *call) (any, error) {
	if v := arg[starlark.Value](c, "cond"); !bool(v.Truth()) {
		c.failed("got %s, want a true value", diag.Clip(v.String(), 200))
	}
	return nil, nil
}

func assertContains(c *call) (any, error) {
	in, item := arg[starlark.Value](c, "got"), arg[starlark.Value](c, "item")
	found, err := starlark.Binary(syntax.IN, item, in)
	if err != nil {
		return nil, err
	}
	if !bool(found.Truth()) {
		c.failed("%s does not contain %s", diag.Clip(in.String(), 200), diag.Clip(item.String(), 200))
	}
	return nil, nil
}

func assertFails(c *call) (any, error) {
	pattern, err := regexp.Compile(arg[string](c, "pattern"))
	if err != nil {
		c.reject("pattern", "is not a valid regular expression: "+err.Error(), "", c.table.Example)
		return nil, nil
	}
	diags := &c.s.diags
	before, incomplete := len(diags.found), diags.incomplete
	_, err = starlark.Call(c.thread, arg[starlark.Callable](c, "fn"), nil, nil)
	var messages []string
	for _, d := range diags.found[before:] { // argument errors are recorded without stopping the script
		messages = append(messages, d.Message)
	}
	diags.found, diags.incomplete = diags.found[:before], incomplete
	if err != nil {
		messages = append(messages, err.Error())
	}
	switch {
	case len(messages) == 0:
		c.failed("the function succeeded, want an error that matches %q", pattern)
	case !slices.ContainsFunc(messages, pattern.MatchString):
		c.failed("it failed with %q, which does not match %q", diag.Clip(messages[0], 200), pattern)
	}
	return nil, nil
}

// planFunction returns the test built-in plan(path, **params), which evaluates a script with the given parameters.
func (s *session) planFunction() *starlark.Builtin {
	return starlark.NewBuiltin("plan",
		func(thread *starlark.Thread, _ *starlark.Builtin, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
			name, ok := "", len(args) == 1
			if ok {
				name, ok = starlark.AsString(args[0])
			}
			if !ok {
				return nil, fmt.Errorf(`plan: want one script and its parameters by name, such as plan("spike.star", rate = "5k/s")`)
			}
			var settings []Setting
			for _, kv := range kwargs {
				text, _, ok := paramText(kv[1])
				if !ok {
					return nil, fmt.Errorf("plan: %s must be a string, a number, a bool or a dur, not %s", kv[0], units.Describe(kv[1]))
				}
				key := string(kv[0].(starlark.String))
				settings = append(settings, Setting{Name: key, Value: text, Flag: key})
			}
			p, err := s.planOf(name, settings)
			if err != nil {
				return nil, err
			}
			return planValue(p), nil
		})
}

// planOf evaluates a script under the test's directory.
func (s *session) planOf(name string, settings []Setting) (*plan.Plan, error) {
	if s.dir.root == nil || !filepath.IsLocal(filepath.FromSlash(name)) {
		return nil, fmt.Errorf("plan(%q): the script must be under the test's directory", diag.Clip(name, 60))
	}
	text, d := s.dir.readModule(name)
	if d != nil {
		return nil, fmt.Errorf("plan(%q): %s", diag.Clip(name, 60), strings.TrimPrefix(d.Message, "load: "))
	}
	opts := s.opts
	opts.Path, opts.Source, opts.Settings = s.dir.display(name), text, settings
	inner, err := Load(context.Background(), opts)
	if diags, ok := err.(Errors); ok {
		return nil, &fatalError{diags[0]}
	} else if err != nil {
		return nil, err
	}
	for _, unused := range inner.Unused {
		return nil, fmt.Errorf("plan(%q): the script has no parameter %q", diag.Clip(name, 60), unused.Name)
	}
	return inner.Plan, nil
}

// planValue exposes a plan to tests: the overall totals, and each scenario with its own.
func planValue(p *plan.Plan) starlark.Value {
	sum := plan.Totals{Duration: p.Length()}
	var scenarios []starlark.Value
	for i := range p.Scenarios {
		sc := &p.Scenarios[i]
		t := sc.Totals()
		sum.Records += t.Records
		sum.Bytes += t.Bytes
		sum.PeakRate = max(sum.PeakRate, t.PeakRate)
		sum.FaultTimes = append(sum.FaultTimes, t.FaultTimes...)
		fields := totalsFields(t)
		var stages, thresholds, verify []string
		for _, st := range sc.Stages {
			stages = append(stages, st.Name)
		}
		for _, th := range sc.Thresholds {
			thresholds = append(thresholds, th.Expr)
		}
		for _, v := range sc.Verify {
			verify = append(verify, string(v))
		}
		fields["name"], fields["stages"], fields["thresholds"], fields["verify"] = starlark.String(sc.Name),
			stringList(stages), stringList(thresholds), stringList(verify)
		scenarios = append(scenarios, starlarkstruct.FromStringDict(starlark.String("scenario"), fields))
	}
	fields := totalsFields(sum)
	fields["scenarios"] = starlark.NewList(scenarios)
	v := starlarkstruct.FromStringDict(starlark.String("plan"), fields)
	v.Freeze()
	return v
}

func totalsFields(t plan.Totals) starlark.StringDict {
	var times []starlark.Value
	for _, at := range t.FaultTimes {
		times = append(times, units.Dur(at))
	}
	return starlark.StringDict{"records": starlark.MakeInt64(t.Records), "duration": units.Dur(t.Duration),
		"peak_rate": starlark.Float(t.PeakRate),
		"bytes":     starlark.MakeInt64(t.Bytes), "fault_times": starlark.NewList(times)}
}

func stringList(words []string) *starlark.List {
	var list []starlark.Value
	for _, w := range words {
		list = append(list, starlark.String(w))
	}
	return starlark.NewList(list)
}
