package script

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// loadingKey is the thread-local that names the module being loaded. It is unset on the main thread.
const loadingKey = "loading"

// module is a loaded file; while it loads, done is false.
type module struct {
	done    bool
	globals starlark.StringDict
	err     error
	from    string // display name of the file that loaded it first
}

// errReported marks a module whose errors have already been reported.
var errReported = errors.New("the module has errors")

// load implements Thread.Load. Each module runs once, on its own thread, and must be under the script's directory:
//
//	//lib/x.star  relative to the script's directory
//	:x.star       relative to the loading file's directory
//	@std/x.star   from the embedded standard library (std.go)
func (s *session) load(ctx context.Context, thread *starlark.Thread, name string) (starlark.StringDict, error) {
	frame := thread.CallFrame(0).Pos
	importer := s.sources.files[frame.Filename()]
	rel, d := s.dir.modulePath(importer, name)
	if d == nil {
		m := s.modules[rel]
		switch {
		case m != nil && m.done:
			return m.globals, m.err
		case m != nil:
			d = &Diagnostic{Message: "load: import cycle: " + s.cycle(rel, importer)}
		case len(s.modules) >= maxModules:
			d = &Diagnostic{Message: fmt.Sprintf("load: more than %d modules", maxModules)}
		}
	}
	if d != nil {
		s.locateLoad(d, importer, at(frame))
		return nil, &fatalError{*d}
	}
	m := &module{from: importer.name}
	s.modules[rel] = m
	text, d := s.dir.readModule(rel)
	if d != nil {
		s.locateLoad(d, importer, at(frame))
		m.done, m.err = true, &fatalError{*d}
		return nil, m.err
	}
	src := newSource(s.dir.display(rel), text)
	s.sources.add(src)
	before := len(s.diags.found)
	m.globals, m.err = s.exec(ctx, src, text, rel)
	m.done = true
	for i := before; i < len(s.diags.found); i++ {
		s.diags.found[i].Notes = append(s.diags.found[i].Notes, fmt.Sprintf("loaded from %s:%d", importer.name, frame.Line))
	}
	return m.globals, m.err
}

// locateLoad points at the module's name in the load statement.
func (s *session) locateLoad(d *Diagnostic, src *source, p lineCol) {
	if st := src.loads[p]; st != nil {
		s.sources.locate(d, src.node(st.Module))
	}
	if d.Example == "" {
		d.Example = `load("//lib/payloads.star", "order_event")`
	}
}

// cycle prints a.star -> b.star -> a.star.
func (s *session) cycle(rel string, importer *source) string {
	names := []string{importer.name}
	for name := importer.name; name != s.dir.display(rel) && len(names) <= maxModules; {
		var next string
		for r, m := range s.modules { // order does not matter: display names are distinct
			if s.dir.display(r) == name {
				next = m.from
			}
		}
		if next == "" {
			break
		}
		names, name = append(names, next), next
	}
	slices.Reverse(names)
	return strings.Join(append(names, s.dir.display(rel)), " -> ")
}

// dialect configures Starlark. Top-level for loops allow parameter sweeps; without while and recursion, every script
// terminates.
var dialect = &syntax.FileOptions{Set: true, TopLevelControl: true, GlobalReassign: true, While: false, Recursion: false}

// exec parses, resolves and runs one file on its own thread; moduleName is "" for the main script. On failure it
// records diagnostics and returns errReported.
func (s *session) exec(ctx context.Context, src *source, text []byte, moduleName string) (starlark.StringDict, error) {
	file, err := dialect.Parse(src.name, text, 0)
	if err != nil {
		s.diags.reportSyntax(src, err)
		return nil, errReported
	}
	src.index(file)
	for _, b := range src.comparedTargets() {
		d := Diagnostic{Message: "a target cannot be compared: it is resolved only when its fault starts"}
		s.sources.locate(&d, src.spanAt(b.OpPos, len(b.Op.String())))
		s.diags.report(d)
	}
	prog, err := starlark.FileProgram(file, s.env.Has)
	if err != nil {
		s.diags.reportResolve(src, err)
		return nil, errReported
	}
	s.reportGeneratorConditions(src)
	thread := s.newThread(ctx, src, moduleName)
	release := context.AfterFunc(ctx, func() { thread.Cancel(context.Cause(ctx).Error()) })
	defer release()
	importer := s.running
	s.running = thread
	globals, err := prog.Init(thread, s.env)
	s.running = importer
	globals.Freeze()
	if err != nil {
		s.diags.reportEval(src, err, s.opts.MaxSteps)
		s.reportMembers(src)
		return nil, errReported
	}
	return globals, nil
}

// reportMembers reports all unknown members of built-in modules, such as gen.byts. Execution stops at the first one.
func (s *session) reportMembers(src *source) {
	for _, dot := range src.members() {
		ns, ok := s.env[dot.X.(*syntax.Ident).Name].(*namespace)
		if !ok {
			continue
		}
		_, err := ns.Attr(dot.Name.Name)
		st, ok := asFatal(err)
		if !ok {
			continue
		}
		s.sources.locate(&st.d, src.node(dot.Name))
		if !slices.ContainsFunc(s.diags.found, func(d Diagnostic) bool { return d.Pos == st.d.Pos }) {
			s.diags.report(st.d)
		}
	}
}

// newThread makes the thread that runs a file, or a test of it.
func (s *session) newThread(ctx context.Context, src *source, moduleName string) *starlark.Thread {
	thread := &starlark.Thread{
		Name:  src.name,
		Print: s.print,
		Load: func(t *starlark.Thread, name string) (starlark.StringDict, error) {
			return s.load(ctx, t, name)
		},
	}
	s.limitSteps(thread)
	if moduleName != "" {
		thread.SetLocal(loadingKey, src.name)
	}
	return thread
}

// limitSteps bounds the thread, and reports each step to Options.OnStep.
func (s *session) limitSteps(thread *starlark.Thread) {
	thread.SetMaxExecutionSteps(s.opts.MaxSteps)
	if s.opts.OnStep == nil {
		return
	}
	thread.SetMaxExecutionSteps(1) // so that OnMaxSteps is called at every step
	thread.OnMaxSteps = func(t *starlark.Thread) {
		p := t.CallFrame(0).Pos
		s.opts.OnStep(p.Filename(), p.Line, p.Col)
		if t.Steps >= s.opts.MaxSteps {
			t.Cancel("too many steps")
		}
	}
}

func (s *session) print(thread *starlark.Thread, msg string) {
	s.excuseConversions(msg)
	where := ""
	for depth := 1; depth < thread.CallStackDepth(); depth++ {
		if p := thread.CallFrame(depth).Pos; s.sources.files[p.Filename()] != nil {
			where = fmt.Sprintf("%s:%d: ", p.Filename(), p.Line)
			break
		}
	}
	s.printed++
	if s.printed <= maxPrints {
		fmt.Fprintf(s.opts.Print, "%s%s\n", where, clean(diag.Clip(msg, 10_000)))
	} else if s.printed == maxPrints+1 {
		fmt.Fprintf(s.opts.Print, "%sprint: output truncated after %d lines\n", where, maxPrints)
	}
}

// maxPrints bounds the lines that print() shows.
const maxPrints = 1000
