package script

import (
	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/datafile"
)

// session is one evaluation of one script. It is not safe for concurrent use.
type session struct {
	opts    Options
	watch   Stopwatch
	dir     scriptDir
	sources sources
	modules map[string]*module // by path relative to the script's directory
	tables  []*Builtin         // builtins; a field, to avoid an initialization cycle with the build functions
	env     starlark.StringDict

	diags           diagnostics
	params          params
	topics          []plan.Topic // defined by topic(…), in order
	scenarios       []plan.Scenario
	streams         map[uint64]int   // by the seeds that scenarios have named
	pooledLinks     map[int]plan.Pos // the flows that have put a gen.shared into a pool, by its plan.Value.Link
	notes           []plan.Problem
	missingSubjects []string
	unscanned       *datafile.Source
	files           map[string]loadedFile // by name and layout
	printed         int
	flows           []*built         // all that the script has made
	generators      []*generator     // by plan.Value.Origin, from 1
	formatted       []conversion     // of generators to text
	running         *starlark.Thread // nil between files
	testing         bool             // evaluating a test file
}

func newSession(opts Options, tables []*Builtin) *session {
	s := &session{opts: opts, watch: StartStopwatch(), dir: dirOf(opts.Path), sources: sources{files: map[string]*source{}},
		modules: map[string]*module{}, tables: tables, streams: map[uint64]int{}, files: map[string]loadedFile{}, pooledLinks: map[int]plan.Pos{},
		params: params{settings: opts.Settings, used: make([]bool, len(opts.Settings))}}
	s.dir.allowed = opts.AllowRead
	s.diags.sources = &s.sources
	return s
}
