package script

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.starlark.net/starlark"
	"go.starlark.net/syntax"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// generator is the result of a gen.… built-in, or a key distribution. Its values exist only during the run, so it keeps a script from
// mistaking it for one of them. A generator of JSON objects is also a mapping from their field names to generators:
// row["name"], dict(row, id = gen.uuid()). A file maps a distribution to one of its rows: products[keys.zipf(500)].
type generator struct {
	*built
	s        *session
	encoding *encoding // nil unless it encodes values with a schema
	shared   bool      // it is drawn once per record
	// link is its plan.Value.Link, which seeds a value that flows share. It counts the calls of gen.…, but not of keys.….
	link int

	names   []string       // of the fields of its samples, in order; nil until they are needed
	lengths map[string]int // mean length of each
	// rows holds the results of row, so that products[k]["sku"] and products[k]["price"] are columns of one row.
	rows map[*generator]*generator
}

var (
	_ starlark.IterableMapping = (*generator)(nil)
	_ starlark.HasBinary       = (*generator)(nil)
	_ json.Marshaler           = (*generator)(nil)
)

// newGenerator registers the result of a call, and gives it its origin.
func (s *session) newGenerator(b *built) *generator {
	g := &generator{built: b, s: s}
	if e, ok := b.value.(*encoding); ok {
		g.encoding, b.value = e, e.Value
	}
	if n := len(s.generators); n > 0 {
		g.link = s.generators[n-1].link
	}
	if !g.isKey() {
		g.link++
	}
	s.generators = append(s.generators, g)
	v := g.plan()
	v.Origin = len(s.generators)
	b.value = v
	return g
}

func (g *generator) plan() plan.Value { return g.value.(plan.Value) }

// isKey reports whether a member of keys made the generator.
func (g *generator) isKey() bool { return strings.HasPrefix(g.table.Name, "keys.") }

// sampledNames is the least number of values in which a generator's fields are looked for.
const sampledNames = 200

// fields returns the names of the fields that the generator's values have.
func (g *generator) fields() []string {
	if g.lengths != nil {
		return g.names
	}
	g.lengths = map[string]int{}
	values, err := gen.NewValues(g.s.withSharing(g.plan()), gen.SampleSeed, 0, 1)
	if err != nil {
		return nil // the plan's check reports it
	}
	n := max(sampledNames, min(longestPool(g.plan()), defaultSamples))
	for range n {
		d := json.NewDecoder(bytes.NewReader(values.Document(values.Append(nil, gen.SampleTime))))
		if open, _ := d.Token(); open != json.Delim('{') {
			continue
		}
		for d.More() {
			var member json.RawMessage
			token, _ := d.Token()
			name, ok := token.(string)
			if !ok || d.Decode(&member) != nil {
				break
			}
			if g.lengths[name] == 0 {
				g.names = append(g.names, name)
			}
			g.lengths[name] += len(member)
		}
	}
	for name, sum := range g.lengths {
		g.lengths[name] = max(sum/n, 1)
	}
	return g.names
}

// longestPool returns the number of values in the longest pool within v.
func longestPool(v plan.Value) (n int) {
	v.Walk(func(v *plan.Value) { n = max(n, sampledRows(v)) })
	return n
}

// sampledRows returns how many values of a pool a script checks: all in memory, but only the first of a streamed file.
func sampledRows(v *plan.Value) int {
	if v.File == nil {
		return len(v.Pool)
	}
	return min(v.Rows(), defaultSamples, max(maxPoolBytes/v.Size, 1))
}

// Get returns a generator of one field of the values, or of the rows that another generator chooses.
func (g *generator) Get(key starlark.Value) (starlark.Value, bool, error) {
	if isBroken(key) {
		return key, true, nil
	}
	if index, chooses := key.(*generator); chooses {
		row, err := g.row(index)
		return row, err == nil, err
	}
	name, isString := starlark.AsString(key)
	names := g.fields()
	switch {
	case len(names) == 0 && g.table.Name == "gen.file":
		return nil, false, errors.New("the records of this file are not JSON objects, so they have no fields: for a table, pass json = True")
	case len(names) == 0:
		return nil, false, fmt.Errorf("the values of %s(…) are not JSON objects, so they have no fields", g.table.Name)
	case !isString:
		return nil, false, fmt.Errorf("a field is named by a string, not by %s: the fields are %.200q", units.Describe(key), names)
	case !slices.Contains(names, name):
		if near := diag.Nearest(name, names); near != "" {
			return nil, false, fmt.Errorf("the values have no field %.60q: did you mean %q?", name, near)
		}
		return nil, false, fmt.Errorf("the values have no field %.60q: their fields are %.60q", name, names[:min(len(names), 30)])
	}
	return g.field(name), true, nil
}

func (g *generator) field(name string) *generator {
	of := g.plan()
	if of.Kind == plan.ValueEncoded {
		of = of.List[0]
	}
	b := *g.built
	b.value = plan.Value{Kind: plan.ValueField, Text: name, Size: g.lengths[name], List: []plan.Value{of}}
	return g.s.newGenerator(&b)
}

// Items returns the name and the generator of each field.
func (g *generator) Items() (items []starlark.Tuple) {
	for _, name := range g.fields() {
		items = append(items, starlark.Tuple{starlark.String(name), g.field(name)})
	}
	if len(items) == 0 && g.s.running != nil { // the method cannot fail, and dict() would silently be empty
		_, _, err := g.Get(starlark.None)
		d := Diagnostic{Message: err.Error()}
		g.s.sources.locate(&d, g.s.here())
		g.s.diags.report(d)
	}
	return items
}

// Iterate yields the names of the fields. Without any, the generator is not iterable.
func (g *generator) Iterate() starlark.Iterator {
	var names starlark.Tuple
	for _, name := range g.fields() {
		names = append(names, starlark.String(name))
	}
	if names == nil {
		return nil
	}
	return names.Iterate()
}

const templateExample = `gen.template("order-{{n}}", {"n": gen.seq()})`

// Binary explains why arithmetic and concatenation fail.
func (g *generator) Binary(op syntax.Token, _ starlark.Value, _ starlark.Side) (starlark.Value, error) {
	if op == syntax.IN || op == syntax.NOT_IN {
		return nil, nil
	}
	return nil, fmt.Errorf("%s does not apply to a generator, whose values exist only during the run: "+
		"join text with %s, and compute numbers in gen.custom", op, templateExample)
}

var errGeneratorAsJSON = errors.New(`a generator has no value before the run: write gen.json({"id": gen.uuid()}) instead`)

// MarshalJSON makes json.encode fail.
func (g *generator) MarshalJSON() ([]byte, error) { return nil, errGeneratorAsJSON }

// conversion is a use of a generator as text, by %, str() or format().
type conversion struct {
	text    string
	at      span
	excused bool // the text was printed, names a scenario, or describes a key distribution
}

// String returns the code that made the generator. It cannot fail, so it records the conversion for
// reportConversions.
func (g *generator) String() string {
	text := g.built.String()
	if v := g.plan(); v.Kind == plan.ValueField {
		text += "[" + strconv.Quote(v.Text) + "]"
	}
	if s := g.s; s.running != nil && len(s.formatted) < maxConversions {
		if c := (conversion{text: text, at: s.here(), excused: g.isKey()}); !slices.Contains(s.formatted, c) {
			s.formatted = append(s.formatted, c)
		}
	}
	return text
}

const maxConversions = 1000

// here returns the place in a file that the interpreter has reached.
func (s *session) here() span {
	for depth := range s.running.CallStackDepth() {
		if p := s.running.CallFrame(depth).Pos; s.sources.files[p.Filename()] != nil {
			return span{pos: plan.Pos{File: p.Filename(), Line: int(p.Line), Column: int(p.Col)}, width: 1}
		}
	}
	return span{pos: plan.Pos{File: s.opts.Path}}
}

// excuseConversions accepts the conversions that appear in a message for people.
func (s *session) excuseConversions(message string) {
	for i, c := range s.formatted {
		s.formatted[i].excused = c.excused || strings.Contains(message, c.text)
	}
}

// reportConversions rejects each conversion whose text, or a piece of it, may be sent as a constant.
func (s *session) reportConversions() {
	reported := map[span]bool{}
	for _, c := range s.formatted {
		if reported[c.at] || (c.excused && !s.sends(c.text)) {
			continue
		}
		reported[c.at] = true
		d := Diagnostic{Example: templateExample, Message: diag.Clip(c.text, 60) +
			" is turned into text here, before the run, so every record would get the same text: use gen.template"}
		s.sources.locate(&d, c.at)
		s.diags.report(d)
	}
}

// sends reports whether a constant in a scenario's records contains the text.
func (s *session) sends(text string) (found bool) {
	quoted := gen.Quote([]byte(text))
	has := func(data []byte) bool {
		return bytes.Contains(data, []byte(text)) || bytes.Contains(data, quoted[1:len(quoted)-1])
	}
	for i := range s.scenarios {
		for _, v := range s.scenarios[i].Generators() {
			v.Walk(func(v *plan.Value) { found = found || has([]byte(v.Text)) || slices.ContainsFunc(v.Pool, has) })
		}
	}
	return found
}
