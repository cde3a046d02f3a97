package script

import (
	"fmt"
	"strings"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// call is one call of a built-in: its call site and unpacked arguments.
type call struct {
	s      *session
	thread *starlark.Thread
	site
	arguments
}

// builtin wraps a Builtin as a Starlark callable.
func (s *session) builtin(t *Builtin) *starlark.Builtin {
	return starlark.NewBuiltin(t.Name,
		func(thread *starlark.Thread, _ *starlark.Builtin, args starlark.Tuple, kwargs []starlark.Tuple) (starlark.Value, error) {
			c := &call{s: s, thread: thread, site: s.sources.site(thread), arguments: arguments{table: t}}
			c.unpack(args, kwargs)
			c.rejectRepeatedRates()
			s.diags.incomplete = s.diags.incomplete || c.skippedItem
			if len(c.problems) > 0 || c.broken {
				return c.abandon(), nil
			}
			c.report(c.itemProblems)
			v, err := t.build(c)
			switch {
			case err != nil:
				return nil, err
			case len(c.problems) > 0 || c.broken:
				return c.abandon(), nil
			case t.Effect:
				return starlark.None, nil
			}
			if v, ok := v.(starlark.Value); ok {
				return v, nil
			}
			made := &built{table: t, pos: c.pos, args: c.given, value: v}
			switch v.(type) {
			case plan.Value, *encoding:
				return s.newGenerator(made), nil
			case flow:
				s.flows = append(s.flows, made)
			}
			return made, nil
		})
}

// report records the problems as diagnostics and marks the plan incomplete.
func (c *call) report(diags []problem) {
	for _, p := range diags {
		c.s.diags.report(c.diagnose(p))
		c.s.diags.incomplete = true
	}
}

// abandon reports the call's errors and returns a placeholder, so that the script can continue.
func (c *call) abandon() starlark.Value {
	c.report(append(c.itemProblems, c.problems...))
	c.s.diags.incomplete = true
	if c.table.Effect {
		return starlark.None
	}
	return broken{}
}

// arg returns an unpacked argument, or the zero T if it is None or absent.
func arg[T any](c *call, name string) T {
	i := c.table.index(name)
	if i < 0 {
		panic(fmt.Sprintf("script: %s has no parameter %q in its table", c.table.Name, name))
	}
	v, _ := c.values[i].(T)
	return v
}

// positive returns a duration argument and rejects zero.
func (c *call) positive(param string) time.Duration {
	d := time.Duration(arg[units.Dur](c, param))
	if d == 0 {
		c.reject(param, "must be longer than 0s", "", c.table.Example)
	}
	return d
}

// sameUnit rejects mixing a record rate with a byte rate.
func (c *call) sameUnit(param string, a, b units.Rate) bool {
	if a.Bytes != b.Bytes {
		c.reject(param, "mixes units: one rate is in records per second, the other in bytes", "", c.table.Example)
		return false
	}
	return true
}

// diagnose turns a problem into a positioned Diagnostic.
func (c *call) diagnose(p problem) Diagnostic {
	d := Diagnostic{Suggest: p.suggest, Example: p.example}
	label := c.table.Name
	if p.param != "" && !p.keyword {
		label += ": " + p.param
	}
	if p.elem >= 0 {
		label += fmt.Sprintf("[%d]", p.elem)
	}
	d.Message = label + ": " + p.msg
	if strings.HasPrefix(p.msg, c.table.Name+" ") {
		d.Message = p.msg
	}
	c.s.sources.locate(&d, c.spanOf(p))
	if p.note != "" {
		d.Notes = append(d.Notes, p.note)
	}
	for _, via := range c.via {
		d.Notes = append(d.Notes, "called from "+posText(via))
		if len(d.Notes) == 5 {
			break
		}
	}
	c.s.params.attribute(&d, p, label)
	return d
}

// argPos returns the position of an argument or list item, or of the call if the argument is not written inline.
func (c *call) argPos(name string, elem int) plan.Pos {
	p := problem{param: name, index: c.positionOf(name), elem: elem, off: -1}
	return c.spanOf(p).pos
}

// rejectInModule stops a module or test that makes a declaration: a script's declarations must not depend on what it
// loads.
func (c *call) rejectInModule() error {
	if c.s.testing {
		d := Diagnostic{Message: fmt.Sprintf("%s() cannot be called in a test: only a script can make declarations",
			c.table.Name), Example: `p = plan("spike.star", rate = "5k/s")`}
		c.s.sources.locate(&d, c.callee())
		return &fatalError{d}
	}
	if name, ok := c.thread.Local(loadingKey).(string); ok {
		d := Diagnostic{
			Message: fmt.Sprintf("%s() cannot be called while module %s is loading: move it into a function that the script calls",
				c.table.Name, name),
			Example: fmt.Sprintf("def declare():\n    %s", c.table.Example),
		}
		c.s.sources.locate(&d, c.callee())
		return &fatalError{d}
	}
	return nil
}
