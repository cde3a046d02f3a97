package script

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
)

// arguments holds a call's arguments, unpacked according to its Builtin, and their errors.
type arguments struct {
	table  *Builtin
	given  []starlark.Value // by parameter; nil = not given
	index  []int            // position among the positional arguments; -1 = keyword or absent
	values []any            // unpacked, defaults filled in
	rest   []any            // unpacked *rest

	problems     []problem
	itemProblems []problem // errors in list items that the call can skip (Param.SkipBadItems)
	broken       bool      // an argument is the result of a failed call
	skippedItem  bool      // a skippable list item is the result of a failed call
}

// has reports whether the script passed the argument with a value other than None.
func (a *arguments) has(name string) bool {
	i := a.table.index(name)
	return i >= 0 && a.given[i] != nil && a.given[i] != starlark.None
}

// reject records an error in an argument.
func (a *arguments) reject(param, msg, suggest, example string) {
	a.problems = append(a.problems, problem{param: param, index: a.positionOf(param), elem: -1, off: -1, msg: msg,
		suggest: suggest, example: example, hard: true})
}

func (a *arguments) positionOf(param string) int {
	if i := a.table.index(param); i >= 0 {
		return a.index[i]
	}
	return -1
}

// unpack matches the arguments to the parameters and records every error.
func (a *arguments) unpack(args starlark.Tuple, kwargs []starlark.Tuple) {
	n := len(a.table.Params)
	a.given, a.values, a.index = make([]starlark.Value, n), make([]any, n), make([]int, n)
	for i := range a.index {
		a.index[i] = -1
	}
	for i, v := range args {
		a.positional(i, v)
	}
	for _, kv := range kwargs {
		a.keyword(string(kv[0].(starlark.String)), kv[1])
	}
	for i := range a.table.Params {
		a.param(i)
	}
}

func (a *arguments) positional(i int, v starlark.Value) {
	switch {
	case i < a.table.Max:
		a.given[i], a.index[i] = v, i
	case a.table.Rest != nil:
		a.rest = append(a.rest, a.convert(*a.table.Rest, i, v))
	default:
		a.surplus(i, v)
	}
}

// surplus reports an extra positional argument and suggests the keyword it was probably meant for.
func (a *arguments) surplus(i int, v starlark.Value) {
	takes := a.table.Name + " takes " + text.Plural(a.table.Max, "positional argument")
	if a.table.Max == 0 {
		takes = a.table.Name + " takes no positional arguments"
	}
	p := problem{index: i, elem: -1, off: -1, msg: takes, example: a.table.Example, hard: true}
	if i < len(a.table.Params) {
		p.msg += ": pass this one by keyword"
		p.suggest = fmt.Sprintf("%s = %s", a.table.Params[i].Name, diag.Clip(argText(v), 60))
	}
	if isBroken(v) {
		p.suggest = ""
	}
	a.problems = append(a.problems, p)
}

func (a *arguments) keyword(name string, v starlark.Value) {
	if i := a.table.index(name); i >= 0 {
		if a.given[i] != nil {
			a.problems = append(a.problems, problem{param: name, index: -1, keyword: true, elem: -1, off: -1, hard: true,
				msg: fmt.Sprintf("%s is given twice: by position and by keyword", name)})
			return
		}
		a.given[i] = v
		return
	}
	if a.table.Rest != nil && name == a.table.Rest.Name {
		a.problems = append(a.problems, problem{param: name, index: -1, keyword: true, elem: -1, off: -1, hard: true,
			msg: fmt.Sprintf("%s must be passed by position, without a keyword", name), example: a.table.Example})
		return
	}
	a.unknown(name)
}

// topicSettings has an example of each parameter of topic(…) that a script may pass to a flow by mistake. The nearest
// name would mislead: partition sends the whole load to one partition.
var topicSettings = map[string]string{"partitions": "6", "replication": "3", "min_insync": "2", "config": `{"retention.ms": "600000"}`, "keep": "True"}

// unknown reports an unknown keyword.
func (a *arguments) unknown(name string) {
	p := problem{param: name, index: -1, keyword: true, elem: -1, off: -1, hard: true}
	var names []string
	for _, prm := range a.table.Params {
		names = append(names, prm.Name)
	}
	if len(names) == 0 {
		p.msg = fmt.Sprintf("unknown parameter %q: the function takes none", name)
		a.problems = append(a.problems, p)
		return
	}
	if example, ok := topicSettings[name]; ok && (a.table.Name == "produce" || a.table.Name == "consume") {
		p.msg = fmt.Sprintf("%s is a setting of the topic: pass it to topic(…)", name)
		p.example = fmt.Sprintf(`%s(topic("orders", %s = %s))`, a.table.Name, name, example)
		a.problems = append(a.problems, p)
		return
	}
	p.msg = fmt.Sprintf("unknown parameter %q", name)
	p.note = "parameters: " + strings.Join(names, ", ")
	p.example = a.table.Example
	if n := diag.Nearest(name, names); n != "" {
		p.suggest = strconv.Quote(n)
		if example := a.table.Params[a.table.index(n)].example(); example != "" {
			p.example = fmt.Sprintf("%s = %s", n, example)
		}
	}
	a.problems = append(a.problems, p)
}

// index returns the position of the named parameter, or -1.
func (t *Builtin) index(name string) int {
	return slices.IndexFunc(t.Params, func(p Param) bool { return p.Name == name })
}

// param unpacks parameter i, or its default.
func (a *arguments) param(i int) {
	p := a.table.Params[i]
	v := a.given[i]
	if v != nil {
		a.values[i] = a.convert(p, a.index[i], v)
		return
	}
	if p.Default == nil {
		a.problems = append(a.problems, problem{index: -1, elem: -1, off: -1, hard: true,
			msg: fmt.Sprintf("%s is missing: %s", p.Name, p.Doc), example: a.table.Example})
		return
	}
	cv := &conv{elem: -1}
	a.values[i] = p.Type.unpack(cv, p.Default)
	if len(cv.problems) > 0 {
		panic(fmt.Sprintf("script: invalid default for %s.%s: %s", a.table.Name, p.Name, cv.problems[0].msg))
	}
}

// convert unpacks one argument and records its errors.
func (a *arguments) convert(p Param, index int, v starlark.Value) any {
	if isBroken(v) {
		a.broken = true
		return nil
	}
	cv := &conv{elem: -1}
	out := p.Type.unpack(cv, v)
	if p.SkipBadItems {
		a.skippedItem = a.skippedItem || cv.broken
	} else {
		a.broken = a.broken || cv.broken
	}
	for _, pr := range cv.problems {
		pr.param, pr.index = p.Name, index
		if pr.example == "" {
			pr.example = fmt.Sprintf("%s = %s", p.Name, p.example())
			if p.Name == "" || a.table.Rest != nil && p.Name == a.table.Rest.Name {
				pr.example = a.table.Example
			} else if i := a.table.index(p.Name); i >= 0 && i < a.table.Max {
				pr.example = a.table.Example
			}
		}
		if p.SkipBadItems && pr.elem >= 0 {
			a.itemProblems = append(a.itemProblems, pr)
		} else {
			a.problems = append(a.problems, pr)
		}
	}
	return out
}
