package script

import (
	"fmt"
	"strings"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// Builtin defines a built-in function. Argument unpacking, error messages and the reference derive from it.
type Builtin struct {
	Name    string // "produce", "gen.bytes"
	Doc     string // a summary sentence, then details
	Params  []Param
	Rest    *Param // takes any number of further positional arguments: *flows
	Max     int    // how many of Params may be given by position; at most 2
	Returns string // the result and its use: "a flow, for scenario()"
	Example string // a valid, complete call
	Since   string // loadscript version that added it
	Effect  bool   // called for its side effect; returns None

	// build constructs the result from the unpacked arguments. It reports argument errors with call.reject; a returned
	// error stops the script.
	build func(c *call) (any, error)
}

// Param is one parameter of a built-in.
type Param struct {
	Name         string
	Type         *argType
	Default      starlark.Value // nil = required
	Unit         string         // "records per second, all producers together"
	Doc          string
	Since        string // empty = as old as its built-in
	SkipBadItems bool   // invalid list items are reported and skipped, so that further errors are found
	Example      string // a valid value, as code; empty = the type's example
}

func (p Param) example() string {
	if p.Example != "" {
		return p.Example
	}
	return p.Type.example
}

// argType defines how a parameter's values are unpacked.
type argType struct {
	name    string   // "duration"
	want    string   // "a duration such as \"30s\""
	example string   // `"30s"`
	choices []string // for an enumeration
	// unpack converts v for the build function. If it reports an error to c, the result is ignored.
	unpack func(c *conv, v starlark.Value) any
}

// conv collects the errors of one argument.
type conv struct {
	problems []problem
	broken   bool // the value comes from a failed call, which was already reported
	elem     int  // item of a list being read; -1 outside lists
}

// problem is one error in one argument of a call.
type problem struct {
	param   string // parameter; empty = the call as a whole
	index   int    // position among the positional arguments; -1 = keyword only
	keyword bool   // point at the name, not at the value
	elem    int    // item of a list; -1 = all of it
	off     int    // byte offset in a string value; -1 = all of it
	width   int
	text    string // the string that off refers to; may have come from a flag
	msg     string
	suggest string
	example string
	note    string // "parameters: …"
	hard    bool   // unrelated to text, so never attributed to a flag
}

func (c *conv) reject(p problem) {
	p.elem = c.elem
	if p.text == "" && p.off == 0 && p.width == 0 {
		p.off = -1
	}
	c.problems = append(c.problems, p)
}

// err records an error from an Unpack method.
func (c *conv) err(err error, want string) {
	switch e := err.(type) {
	case *units.Error:
		p := problem{off: e.Off, width: e.Width, text: e.Text, msg: e.Headline() + ": want " + e.Want}
		if e.Bare {
			p.off, p.text = -1, ""
		}
		if e.Suggest != "" {
			p.suggest = fmt.Sprintf("%q", e.Suggest)
		}
		c.reject(p)
	case *units.TypeError:
		c.reject(problem{off: -1, msg: e.Error()})
	default:
		c.reject(problem{off: -1, msg: fmt.Sprintf("%v: want %s", err, want)})
	}
}

// built is the immutable result of a built-in. It prints as the call that made it, and exposes its arguments as
// attributes: orders.name, stage.duration.
type built struct {
	table *Builtin
	pos   plan.Pos
	args  []starlark.Value // as given, in the order of table.Params; nil = not given
	value any              // plan.Topic, flow, stage, …
}

var _ starlark.HasAttrs = (*built)(nil)

// String returns code that reconstructs the value.
func (b *built) String() string {
	var words []string
	for i, p := range b.table.Params {
		if i >= len(b.args) || b.args[i] == nil {
			continue
		}
		if i < b.table.Max && len(words) == i {
			words = append(words, argText(b.args[i]))
		} else {
			words = append(words, p.Name+" = "+argText(b.args[i]))
		}
	}
	return b.table.Name + "(" + strings.Join(words, ", ") + ")"
}

func argText(v starlark.Value) string {
	switch v.(type) {
	case units.Dur, units.Rate:
		return fmt.Sprintf("%q", v.String())
	}
	return v.String()
}

// Type is the name that type() gives.
func (b *built) Type() string { return b.table.Name }

// Callee implements units.CallResult.
func (b *built) Callee() string { return b.table.Name }

// Freeze does nothing: the value is immutable.
func (b *built) Freeze() {}

// Truth is always true.
func (b *built) Truth() starlark.Bool { return true }

// Hash fails: equal calls produce distinct values.
func (b *built) Hash() (uint32, error) { return 0, fmt.Errorf("unhashable: %s", b.Type()) }

// Attr reads an argument, or its default.
func (b *built) Attr(name string) (starlark.Value, error) {
	for i, p := range b.table.Params {
		if p.Name != name {
			continue
		}
		if b.args[i] != nil {
			return b.args[i], nil
		}
		if p.Default != nil {
			return p.Default, nil
		}
		return starlark.None, nil
	}
	return nil, nil
}

// AttrNames lists the parameters.
func (b *built) AttrNames() []string {
	names := make([]string, 0, len(b.table.Params))
	for _, p := range b.table.Params {
		names = append(names, p.Name)
	}
	return sorted(names)
}

// broken is the placeholder result of a failed call, which lets the script continue and reveal further errors. Every
// operation on it silently yields broken.
type broken struct{}

var (
	_ starlark.HasAttrs  = broken{}
	_ starlark.HasBinary = broken{}
	_ starlark.HasUnary  = broken{}
	_ starlark.Callable  = broken{}
	_ starlark.Mapping   = broken{}
	_ starlark.Iterable  = broken{}
)
