package script

import (
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// site is the location of a call in the script.
type site struct {
	src  *source          // nil if the call is not in a file
	node *syntax.CallExpr // likewise
	pos  plan.Pos         // start of the call: "produce" of produce(…)
	via  []plan.Pos       // the calls that led here, innermost first
}

// site returns the thread's current call site: the innermost frame in a file. It skips built-in callers such as
// sorted().
func (s *sources) site(thread *starlark.Thread) site {
	var found site
	for depth := 1; depth < thread.CallStackDepth(); depth++ {
		p := thread.CallFrame(depth).Pos
		src := s.files[p.Filename()]
		if src == nil {
			continue
		}
		if found.src == nil {
			found.src, found.node = src, src.calls[at(p)]
			found.pos = plan.Pos{File: src.name, Line: int(p.Line), Column: int(p.Col)}
			if found.node != nil {
				found.pos = src.node(found.node).pos
			}
			continue
		}
		found.via = append(found.via, plan.Pos{File: src.name, Line: int(p.Line), Column: int(p.Col)})
	}
	return found
}

// outsideStd returns the innermost position that is not in the standard library, which the user cannot change.
func (s site) outsideStd() plan.Pos {
	pos := s.pos
	for _, caller := range s.via {
		if strings.HasPrefix(pos.File, stdPrefix) {
			pos = caller
		}
	}
	return pos
}

// callee is the span of the function's name.
func (s site) callee() span {
	if s.node == nil {
		return span{pos: s.pos, width: 1}
	}
	return s.src.callee(s.node)
}

// spanOf returns the narrowest span for a problem that the syntax tree allows.
func (s site) spanOf(p problem) span {
	if s.node == nil || p.param == "" && p.index < 0 && !p.keyword {
		return s.callee()
	}
	if p.keyword {
		if n := keywordOf(s.node, p.param); n != nil {
			return s.src.node(n)
		}
		return s.callee()
	}
	e := argument(s.node, p.param, p.index)
	if e == nil {
		return s.callee()
	}
	if p.elem >= 0 {
		item, exact := element(e, p.elem)
		if !exact {
			return s.src.node(e)
		}
		e = item
	}
	if p.off >= 0 && p.text != "" {
		return s.src.within(e, p.text, p.off, p.width)
	}
	return s.src.node(e)
}
