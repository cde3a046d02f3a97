package script

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"go.starlark.net/syntax"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
	"github.com/streambus/streambus/scripts"
)

// Options select the script and its inputs. Every field except Path has a usable zero value.
type Options struct {
	Path     string             // the script; also its name in messages
	Source   []byte             // nil = read Path; modules are resolved next to Path either way
	Bundled  bool               // Path names a script embedded in package scripts
	Settings []Setting          // command-line parameters, in order
	Print    io.Writer          // output of print(); nil = discard
	MaxSteps uint64             // per file; 0 = 10 million
	Timeout  time.Duration      // on a Stopwatch, for all files together; 0 = 10 s
	On       *plan.Capabilities // the target cluster; unsupported features are errors; nil = unchecked

	// Brokers is the cluster that the command will use unless the script names one. It fills an empty parameter "brokers".
	Brokers string

	Defaults plan.Defaults  // for the client settings that a flow omits
	Subjects []plan.Subject // those that an earlier evaluation has missed; a script cannot use the network
	DataDir  string         // the directory of a bundled script's files

	// AllowRead lists the files and directories outside the script's own from which it may read data.
	AllowRead []string

	// Scans holds the summaries of streamed files, by their encoded source. A scan can outlast the script's time limit.
	// With DeferScans, the script therefore stops at a file that Scans lacks, and names it in Script.Unscanned.
	Scans      map[string]datafile.Summary
	DeferScans bool
	// Progress receives the progress of the scans that package sandbox makes. If it is nil, Print does.
	Progress io.Writer

	MaxMemory uint64 // bytes, enforced only by package sandbox; 0 = 512 MiB

	// OnStep, if set, is called with the current position at each interpreter step: a call, a return or a loop's iteration.
	OnStep func(file string, line, col int32)
}

// Script is the result of Load. It is partly filled on errors too, so that help can still be printed.
type Script struct {
	Plan            *plan.Plan     // nil if there are errors
	Doc             string         // docstring of the file
	Params          []plan.Param   // declared parameters, in order
	Notes           []plan.Problem // what the user should know about how the input was read
	MissingSubjects []string       // that the script reads, and Options.Subjects lacks; each is also an error
	Unused          []Setting      `json:"-"` // settings that no param() declares; nil if the script stopped early

	// Unscanned is the file at which the script stopped: see Options.DeferScans.
	Unscanned *datafile.Source
}

// ErrTimeout is the cancellation cause of a script that exceeds its time limit.
var ErrTimeout = errors.New("the script ran for too long: it should only describe the load and then end")

// Load evaluates and validates a script in this process. Steps and time are bounded, but memory is not; see package
// sandbox. The error is an Errors, an *fs.PathError if the file cannot be read, or the cause of ctx. Options.Print is
// used only during the call.
func Load(ctx context.Context, opts Options) (*Script, error) {
	opts = opts.WithDefaults()
	s := newSession(opts, builtins)
	text, err := s.open()
	if s.dir.root != nil {
		defer s.dir.root.Close()
	}
	if err != nil {
		return &Script{}, err
	}
	deadline, cancel := s.watch.WithLimit(ctx, opts.Timeout)
	defer cancel()
	s.env = s.predeclared()
	src := newSource(opts.Path, text)
	s.sources.add(src)
	_, runErr := s.exec(deadline, src, text, "")
	if ctx.Err() != nil {
		return &Script{}, context.Cause(ctx)
	}
	return s.finish(src, runErr)
}

// open reads the script and opens its directory.
func (s *session) open() ([]byte, error) {
	src := s.opts.Source
	if s.opts.Bundled && src == nil {
		s.dir.root = embeddedFS{}
		if s.opts.DataDir != "" {
			root, err := os.OpenRoot(s.opts.DataDir)
			if err != nil {
				return nil, &fs.PathError{Op: "open", Path: s.opts.DataDir, Err: errors.New(reason(err))}
			}
			s.dir.root, s.dir.dir = diskFS{root}, s.opts.DataDir
		}
		return scripts.Files.ReadFile(filepath.Base(s.opts.Path))
	}
	if src == nil {
		f, err := os.Open(s.opts.Path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		if st, err := f.Stat(); err == nil && st.IsDir() {
			return nil, &fs.PathError{Op: "read", Path: s.opts.Path, Err: errors.New("is a directory, not a script")}
		}
		if src, err = io.ReadAll(io.LimitReader(f, maxSource+1)); err != nil {
			return nil, err
		}
	}
	if len(src) > maxSource {
		return nil, &fs.PathError{Op: "read", Path: s.opts.Path, Err: errors.New("is larger than 1MiB")}
	}
	root, err := os.OpenRoot(s.dir.dir)
	if err != nil && s.opts.Source == nil {
		return nil, err
	}
	if err == nil {
		s.dir.root = diskFS{root}
	}
	if src, err = decodeSource(src); err != nil {
		return nil, &fs.PathError{Op: "read", Path: s.opts.Path, Err: err}
	}
	return src, nil
}

// decodeSource returns a script or module in UTF-8. It refuses a NUL byte, which Starlark takes for the end of the file.
func decodeSource(raw []byte) ([]byte, error) {
	src, err := textfile.DecodeKeepingLineEndings(raw)
	if err != nil {
		return nil, err
	}
	return src, inputfile.CheckUTF8(src)
}

// finish builds the plan and validates it.
func (s *session) finish(src *source, runErr error) (*Script, error) {
	if runErr == nil && len(s.diags.found) == 0 {
		s.reportConversions()
		s.noteUnusedFlows(src)
	}
	s.pruneLinks()
	out := &Script{Doc: src.docstring(), Notes: s.notes, MissingSubjects: s.missingSubjects, Unscanned: s.unscanned}
	if runErr == nil { // a script that stopped may have declared more further down
		out.Unused = s.params.unused()
	}
	for _, p := range s.params.declared {
		out.Params = append(out.Params, p.Param)
	}
	describeTopics(s.scenarios, s.topics)
	p := &plan.Plan{Script: s.opts.Path, Title: firstLine(out.Doc), Params: out.Params, Scenarios: s.scenarios}
	if runErr == nil || len(s.scenarios) > 0 {
		problems := p.Check()
		if s.opts.On != nil {
			problems = append(problems, p.CheckOn(*s.opts.On)...)
		}
		for _, pr := range checkFields(p) {
			if pr.Warning {
				out.Notes = append(out.Notes, pr)
			} else {
				problems = append(problems, pr)
			}
		}
		for _, pr := range problems {
			if len(p.Scenarios) == 0 && s.diags.incomplete {
				break // "no scenario" would be a follow-on error
			}
			s.reportProblem(pr)
		}
	}
	if len(s.diags.found) > 0 {
		return out, s.diags.sorted()
	}
	if runErr != nil || s.diags.incomplete {
		return out, fmt.Errorf("script: %s failed without a message: %w", s.opts.Path, runErr) // S4: not reached
	}
	out.Plan = p
	return out, nil
}

// noteUnusedFlows warns about each flow that is a statement of its own. One in a variable may be for another choice of
// parameters.
func (s *session) noteUnusedFlows(src *source) {
	syntax.Walk(src.file, func(n syntax.Node) bool {
		statement, ok := n.(*syntax.ExprStmt)
		if !ok {
			return true
		}
		e := statement.X
		if parens, ok := e.(*syntax.ParenExpr); ok {
			e = parens.X
		}
		calls := []syntax.Expr{e}
		if tuple, ok := e.(*syntax.TupleExpr); ok {
			calls = tuple.List
		}
		for _, call := range calls {
			pos := src.node(call).pos
			if i := slices.IndexFunc(s.flows, func(b *built) bool { return b.pos == pos }); i >= 0 {
				s.note(pos, s.flows[i].table.Name+"(…) has no effect outside a scenario: pass it to scenario(…)")
			}
		}
		return false
	})
}

// note tells the user, once, about something that is valid but may not be what the script means.
func (s *session) note(pos plan.Pos, message string) {
	if !slices.ContainsFunc(s.notes, func(n plan.Problem) bool { return n.Pos == pos && n.Message == message }) {
		s.notes = append(s.notes, plan.Problem{Pos: pos, Message: message})
	}
}

// reportProblem positions a plan validation error at its argument if the call has it, and otherwise at the call.
func (s *session) reportProblem(pr plan.Problem) {
	d := Diagnostic{Message: pr.Message, Example: pr.Example}
	if n := diag.Nearest(pr.Wrong, pr.Among); pr.Wrong != "" && n != "" {
		d.Suggest = fmt.Sprintf("%q", n)
	}
	sp := span{pos: pr.Pos, width: 1}
	if src := s.sources.files[pr.Pos.File]; src != nil && src.file != nil {
		p := lineCol{int32(pr.Pos.Line), int32(pr.Pos.Column)}
		if c := src.starts[p]; c != nil {
			sp = src.callee(c)
			if e := argument(c, pr.Arg, positional(s.tables, c.Fn, pr.Arg)); e != nil && pr.Arg != "" {
				sp = src.node(e)
			}
		} else if lit := src.literal[p]; lit != nil {
			sp = src.node(lit)
		} else {
			sp.width = wordLen(src.line(pr.Pos.Line), pr.Pos.Column)
		}
	}
	s.sources.locate(&d, sp)
	s.diags.report(d)
}

// Brokers is the broker list of the script's brokers parameter; nil without one.
func (s *Script) Brokers() []string {
	for _, p := range s.Params {
		if p.Name == "brokers" {
			return SplitBrokers(p.Value)
		}
	}
	return nil
}

// SplitBrokers reads "host:port,host:port".
func SplitBrokers(list string) []string {
	var out []string
	for _, b := range strings.Split(list, ",") {
		if b = strings.TrimSpace(b); b != "" {
			out = append(out, b)
		}
	}
	return out
}

// Title is the first line of a script's docstring. It reads the file but does not run it.
func Title(path string) (string, error) {
	text, err := os.ReadFile(path)
	if err != nil {
		return "", errors.New(reason(err))
	}
	return TitleOf(path, text)
}

// TitleOf is like Title for a script's text.
func TitleOf(path string, src []byte) (string, error) {
	file, err := dialect.Parse(path, textfile.ToUTF8(src), 0)
	if err != nil {
		return "", errors.New("has a syntax error")
	}
	return firstLine((&source{file: file}).docstring()), nil
}

// Default limits of an evaluation.
const (
	defaultSteps = 10_000_000
	defaultTime  = 10 * time.Second
	defaultBytes = 512 << 20
)

// WithDefaults returns the options with each unset limit and Print set to its default.
func (o Options) WithDefaults() Options {
	if o.MaxSteps == 0 {
		o.MaxSteps = defaultSteps
	}
	if o.Timeout == 0 {
		o.Timeout = defaultTime
	}
	if o.MaxMemory == 0 {
		o.MaxMemory = defaultBytes
	}
	if o.Print == nil {
		o.Print = io.Discard
	}
	return o
}
