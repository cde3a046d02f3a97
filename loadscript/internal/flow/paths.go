package flow

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/streambus/streambus/internal/shape"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// maxNames limits the member names that are kept for each path, because an object's names may be data.
const maxNames = 1000

// Paths finds the paths that no record had, among those that no schema of the script has confirmed. Such a path can turn
// a check off. It is safe for concurrent use.
type Paths struct {
	list []*watchedPath
}

type watchedPath struct {
	use      plan.FieldUse
	elements []string
	matched  atomic.Bool

	mu    sync.Mutex
	read  bool            // a record lacked the path
	level int             // the first element that no record had
	names map[string]bool // that the records have at that level
}

// NewPaths watches the paths that a scenario reads.
func NewPaths(s *plan.Scenario) *Paths {
	var p Paths
	for _, use := range s.FieldUses() {
		if use.Schema != nil {
			continue
		}
		if w := p.find(use.Topic, use.Path); w == nil {
			p.list = append(p.list, &watchedPath{use: use, elements: use.Elements(), names: map[string]bool{}})
		} else if hidesRecords(use) {
			w.use = use
		}
	}
	return &p
}

// hidesRecords reports whether a use exempts the records that lack its field from a check, without asking for that.
func hidesRecords(use plan.FieldUse) bool {
	return !use.TestsPresence() && (use.Silent || use.Arg == "when" || use.Arg == "count")
}

func (p *Paths) find(topic, path string) *watchedPath {
	i := slices.IndexFunc(p.list, func(w *watchedPath) bool { return w.use.Topic == topic && w.use.Path == path })
	if i < 0 {
		return nil
	}
	return p.list[i]
}

// observe notes a lookup in a document, and whether it found a value. p may be nil.
func (p *Paths) observe(topic, path string, document []byte, found bool) {
	if p == nil || document == nil {
		return
	}
	w := p.find(topic, path)
	if w == nil || w.matched.Load() {
		return
	}
	if found {
		w.matched.Store(true)
		return
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.read = true
	gen.VisitNames(document, w.elements, func(level int, name []byte) {
		switch {
		case level != w.level:
		case string(name) == w.elements[level]:
			w.level++
			clear(w.names)
			if w.level == len(w.elements) { // the field is null
				w.matched.Store(true)
			}
		case len(w.names) < maxNames && !w.names[string(name)]:
			w.names[string(name)] = true
		}
	})
}

// Unmatched returns a failed finding for each path that records were searched for in vain, if that can have hidden a failure.
func (p *Paths) Unmatched() (list []report.Finding) {
	for _, w := range p.list {
		if why := p.whyUnmatched(w); why != "" {
			list = append(list, report.Finding{Name: "records in " + w.use.Topic + " with value." + w.use.Path, Required: "> 0", Measured: why})
		}
	}
	return list
}

func (p *Paths) whyUnmatched(w *watchedPath) string {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.read || w.matched.Load() {
		return ""
	}
	// A field that the script names elsewhere is not what this path meant.
	names := slices.DeleteFunc(slices.Sorted(maps.Keys(w.names)), func(name string) bool {
		return slices.ContainsFunc(p.list, func(o *watchedPath) bool {
			return o.use.Topic == w.use.Topic && len(o.elements) > w.level && o.elements[w.level] == name
		})
	})
	// No record may have a field that a condition forbids, so only a similar name is evidence of a mistake.
	misspelled := w.use.TestsPresence() && diag.Nearest(w.elements[w.level], names) != ""
	if !misspelled && !hidesRecords(w.use) {
		return ""
	}
	if len(names) == 0 {
		return "0, so " + w.use.Arg + " tested nothing: correct the path"
	}
	members := make([]shape.Member, len(names))
	for i, name := range names {
		members[i].Name = name
	}
	why := "0, so " + w.use.Arg + " tested nothing: they have " + w.use.UnknownField(w.level, members)
	if misspelled {
		why += " If the path is right, add a condition on that other field"
	}
	return why
}
