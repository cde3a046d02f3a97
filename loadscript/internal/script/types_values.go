package script

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.starlark.net/lib/json"
	"go.starlark.net/starlark"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
	"github.com/streambus/streambus/loadscript/internal/script/threshold"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

const (
	wantSkew   = `a duration such as "5s" or "-5s"`
	wantCommit = `"auto", "poll", "none", or a time such as "1s"`
	wantWarmup = `a duration such as "10s", or steady("produce.rate")`
)

// builtType is the type of the results of the named built-ins.
func builtType[T any](name, want, example string, kinds ...string) *argType {
	return &argType{name: name, want: want, example: example, unpack: func(c *conv, v starlark.Value) any {
		if b := result(c, v, want, kinds...); b != nil {
			return b.value.(T)
		}
		return nil
	}}
}

func unpackSizes(c *conv, v starlark.Value) any {
	if b, ok := v.(*built); ok {
		if s, ok := b.value.(plan.Sizes); ok {
			return s
		}
	}
	if _, isBuilt := v.(units.CallResult); isBuilt {
		c.err(units.WrongType(v, wantSizes), "")
		return plan.Sizes{}
	}
	n := unitType[units.Size]("size", units.WantSize, "").unpack(c, v)
	return plan.Sizes{Kind: "fixed", A: float64(n.(units.Size))}
}

func unpackMix(c *conv, v starlark.Value) any {
	s := plan.Sizes{}
	d, ok := v.(*starlark.Dict)
	if !ok || d.Len() == 0 || d.Len() > 1000 {
		if ok {
			c.reject(problem{off: -1, msg: "must have 1 to 1,000 sizes"})
			return s
		}
		c.err(units.WrongType(v, typeMixWant), "")
		return s
	}
	for _, kv := range d.Items() {
		before := len(c.problems)
		n := unitType[units.Size]("size", units.WantSize, "").unpack(c, kv[0]).(units.Size)
		w, ok := starlark.AsFloat(kv[1])
		switch {
		case len(c.problems) > before:
		case !ok || !(w > 0 && w < 1e12):
			c.reject(problem{off: -1, msg: fmt.Sprintf("the weight of %s must be a number above 0, not %s", kv[0], units.Describe(kv[1]))})
		case n < 1 || n > plan.MaxValueBytes:
			c.reject(problem{off: -1, msg: fmt.Sprintf("sizes must be from 1B to %s, not %s", plan.FormatSize(plan.MaxValueBytes), kv[0])})
		}
		s.Values, s.Weights = append(s.Values, int(n)), append(s.Weights, w)
	}
	return s
}

const typeMixWant = `a dict such as {"1KiB": 0.9, "64KiB": 0.1}`

// Limits of the values inside gen.json.
const (
	maxTreeDepth = 20
	maxTreeNodes = 10_000
)

// tree converts constants and generators into a JSON value tree.
type tree struct {
	c     *conv
	nodes int
}

func (t *tree) reject(msg string) plan.Value {
	t.c.reject(problem{off: -1, msg: msg})
	return plan.Value{}
}

func (t *tree) value(v starlark.Value, depth int) plan.Value {
	t.nodes++
	if t.nodes > maxTreeNodes || depth > maxTreeDepth {
		if t.nodes > maxTreeNodes+1 {
			return plan.Value{} // already reported
		}
		t.nodes = maxTreeNodes + 1
		return t.reject(fmt.Sprintf("is too large: at most %s nodes and %d levels are allowed",
			humanize.Count(maxTreeNodes), maxTreeDepth))
	}
	switch v := v.(type) {
	case broken:
		t.c.broken = true
		return plan.Value{}
	case *generator:
		return v.plan()
	case *starlark.Dict:
		out := plan.Value{Kind: plan.ValueJSON, Fields: []plan.Field{}}
		for _, kv := range v.Items() { // insertion order
			name, ok := starlark.AsString(kv[0])
			if !ok {
				t.reject("needs strings as names, not " + units.Describe(kv[0]))
				continue
			}
			out.Fields = append(out.Fields, plan.Field{Name: name, Value: t.value(kv[1], depth+1)})
		}
		return out
	case *starlark.List:
		out := plan.Value{Kind: plan.ValueJSON, List: []plan.Value{}}
		if v.Len() == 0 { // a json value without fields or elements is an object
			out.Kind, out.Text = plan.ValueConst, "[]"
		}
		for i := range v.Len() {
			out.List = append(out.List, t.value(v.Index(i), depth+1))
		}
		return out
	case starlark.Tuple:
		return t.value(starlark.NewList(v), depth)
	case units.Dur:
		return plan.Value{Kind: plan.ValueConst, Text: strconv.Quote(v.String())}
	case starlark.NoneType, starlark.Bool, starlark.Int, starlark.Float, starlark.String:
		text, err := starlark.Call(&starlark.Thread{}, json.Module.Members["encode"], starlark.Tuple{v}, nil)
		if err != nil {
			return t.reject(fmt.Sprintf("%s cannot be written as JSON", units.Describe(v)))
		}
		return plan.Value{Kind: plan.ValueConst, Text: string(text.(starlark.String))}
	}
	return t.reject(fmt.Sprintf("cannot contain %s: only constants and gen.… are allowed", units.Describe(v)))
}

func unpackJSONTree(c *conv, v starlark.Value) any {
	switch v.(type) {
	case *starlark.Dict, *starlark.List, starlark.Tuple:
		t := &tree{c: c}
		return t.value(v, 0)
	}
	c.err(units.WrongType(v, typeJSONWant), "")
	return nil
}

const typeJSONWant = `a dict such as {"id": gen.seq()}, or a list`

func unpackNamedValues(c *conv, v starlark.Value) any {
	d, ok := v.(*starlark.Dict)
	if !ok {
		c.err(units.WrongType(v, typeJSONWant), "")
		return nil
	}
	t := &tree{c: c}
	return t.value(d, 0).Fields
}

// unpackPickList returns a pick of a list's items, or of a dict's keys with its values as their weights.
func unpackPickList(c *conv, v starlark.Value) any {
	pick := plan.Value{Kind: plan.ValuePick}
	if d, ok := v.(*starlark.Dict); ok {
		var weights starlark.Tuple
		for _, kv := range d.Items() {
			weights = append(weights, kv[1])
		}
		v, pick.Weights = starlark.Tuple(d.Keys()), unpackWeights(c, weights).([]float64)
	}
	t := &tree{c: c}
	items(c, v, `a list such as ["de", "fr"]`, func(v starlark.Value) { pick.List = append(pick.List, t.value(v, 0)) })
	if len(pick.List) == 0 && len(c.problems) == 0 && !c.broken {
		c.reject(problem{off: -1, msg: "the list is empty: there is nothing to pick"})
	}
	return pick
}

const wantWeights = "a list of numbers such as [70, 20, 10]"

var (
	typeWeights = &argType{name: "weights", want: wantWeights, example: "[70, 20, 10]", unpack: unpackWeights}
	typeNumber  = &argType{name: "float", want: "a number", example: "0.5", unpack: unpackNumber}
)

func unpackWeights(c *conv, v starlark.Value) any {
	var weights []float64
	items(c, v, wantWeights, func(v starlark.Value) {
		w, ok := starlark.AsFloat(v)
		if !ok || !(w >= 0 && w < 1e12) {
			c.reject(problem{off: -1, msg: "a weight must be a number from 0, not " + units.Describe(v)})
		}
		weights = append(weights, w)
	})
	if len(c.problems) == 0 && len(weights) > 0 && slices.Max(weights) == 0 {
		c.reject(problem{off: -1, msg: "all weights are 0: there is nothing to pick"})
	}
	return weights
}

func unpackNumber(c *conv, v starlark.Value) any {
	f, ok := starlark.AsFloat(v)
	if !ok || math.IsNaN(f) {
		c.err(units.WrongType(v, "a number"), "")
	}
	return f
}

// maxConfig is far above the number of topic settings that Kafka has.
const maxConfig = 200

func unpackConfig(c *conv, v starlark.Value) any {
	d, ok := v.(*starlark.Dict)
	if !ok {
		c.err(units.WrongType(v, wantConfig), "")
		return nil
	}
	if d.Len() > maxConfig {
		c.reject(problem{off: -1, msg: fmt.Sprintf("has more than %d entries", maxConfig)})
		return nil
	}
	var config []plan.Config
	for _, kv := range d.Items() { // insertion order
		name, ok := starlark.AsString(kv[0])
		if !ok || name == "" {
			c.reject(problem{off: -1, msg: "needs setting names as keys, not " + units.Describe(kv[0])})
			continue
		}
		switch val := kv[1].(type) {
		case starlark.String:
			config = append(config, plan.Config{Name: name, Value: string(val)})
		case starlark.Int, starlark.Float:
			config = append(config, plan.Config{Name: name, Value: val.String()})
		case starlark.Bool:
			config = append(config, plan.Config{Name: name, Value: strings.ToLower(val.String())})
		case units.Dur:
			config = append(config, plan.Config{Name: name, Value: strconv.FormatInt(time.Duration(val).Milliseconds(), 10)})
		default:
			c.reject(problem{off: -1, msg: fmt.Sprintf("%s must be a string, a number or a bool, not %s", name, units.Describe(val))})
		}
	}
	return config
}

const wantColumnTypes = `a dict such as {"zip": "string"}`

var typeColumnTypes = &argType{name: "types", want: wantColumnTypes, example: `{"zip": "string"}`, unpack: unpackColumnTypes}

func unpackColumnTypes(c *conv, v starlark.Value) any {
	d, ok := v.(*starlark.Dict)
	if !ok {
		c.err(units.WrongType(v, wantColumnTypes), "")
		return nil
	}
	types := map[string]string{}
	for _, kv := range d.Items() {
		name, ok := starlark.AsString(kv[0])
		if !ok {
			c.reject(problem{off: -1, msg: "needs column names as keys, not " + units.Describe(kv[0])})
		}
		types[name], _ = choice("type", inputfile.ColumnTypes).unpack(c, kv[1]).(string)
	}
	return types
}

// maxHeaders bounds the headers of a record.
const maxHeaders = 100

func unpackHeaders(c *conv, v starlark.Value) any {
	d, ok := v.(*starlark.Dict)
	if !ok {
		c.err(units.WrongType(v, `a dict such as {"source": "load"}`), "")
		return nil
	}
	if d.Len() > maxHeaders {
		c.reject(problem{off: -1, msg: fmt.Sprintf("has more than %d entries", maxHeaders)})
		return nil
	}
	var headers []plan.Header
	for _, kv := range d.Items() { // insertion order
		name, ok := starlark.AsString(kv[0])
		if !ok || name == "" || len(name) > 200 {
			c.reject(problem{off: -1, msg: "needs names of 1 to 200 bytes as keys, not " + units.Describe(kv[0])})
			continue
		}
		headers = append(headers, plan.Header{Key: name, Value: (&tree{c: c}).value(kv[1], 0)})
	}
	return headers
}

func unpackFunction(c *conv, v starlark.Value) any {
	f, ok := v.(starlark.Callable)
	if !ok {
		c.err(units.WrongType(v, "a function"), "")
		return nil
	}
	return f
}

func unpackInt64(c *conv, v starlark.Value) any {
	if i, ok := v.(starlark.Int); ok {
		if n, ok := i.Int64(); ok {
			return n
		}
	}
	c.err(units.WrongType(v, "a whole number"), "")
	return int64(0)
}

func unpackSkew(c *conv, v starlark.Value) any {
	before := len(c.problems)
	d := signedDuration(c, v)
	if _, isText := v.(starlark.String); isText && d == 0 && len(c.problems) == before {
		c.reject(problem{off: -1, msg: "must not be 0s, which has no effect"})
	}
	return d
}

func signedDuration(c *conv, v starlark.Value) time.Duration {
	if d, ok := v.(units.Dur); ok {
		return time.Duration(d)
	}
	text, ok := starlark.AsString(v)
	if !ok {
		c.err(units.WrongType(v, wantSkew), "")
		return time.Duration(0)
	}
	d, err := units.ParseDuration(strings.TrimLeft(text, "+-"))
	if uerr := units.AsError(err); uerr != nil {
		uerr.Text, uerr.Want = text, wantSkew
		uerr.Off = min(uerr.Off+len(text)-len(strings.TrimLeft(text, "+-")), len(text))
		c.err(err, wantSkew)
	}
	if strings.HasPrefix(text, "-") {
		d = -d
	}
	return d
}

func unpackBytesRate(c *conv, v starlark.Value) any {
	r := typeRate.unpack(c, v).(units.Rate)
	if len(c.problems) == 0 && (!r.Bytes || r.PerSecond < 1) {
		c.reject(problem{off: -1, msg: fmt.Sprintf(`must be bytes per second such as "1MiB/s", not %s`, units.Describe(v))})
	}
	return r
}

func unpackWeight(c *conv, v starlark.Value) any {
	weight, isNumber := starlark.AsFloat(v)
	if !isNumber {
		var percent units.Percent
		if err := percent.Unpack(v); err != nil {
			c.err(err, wantWeight)
			return 0.0
		}
		weight = 100 * float64(percent)
	}
	if !(weight > 0) {
		c.reject(problem{off: -1, msg: "must be more than 0"})
	}
	return weight
}

func unpackRecordRate(c *conv, v starlark.Value) any {
	r := typeRate.unpack(c, v).(units.Rate)
	if len(c.problems) == 0 && (r.Bytes || r.PerSecond <= 0) {
		c.reject(problem{off: -1, msg: fmt.Sprintf(`must be records per second such as "1k/s", not %s`, units.Describe(v))})
	}
	return r
}

func unpackCommit(c *conv, v starlark.Value) any {
	switch s, _ := starlark.AsString(v); s {
	case "auto", "poll", "none":
		return plan.Commit{Kind: s}
	default:
		if n := diag.Nearest(s, []string{"auto", "poll", "none"}); n != "" {
			c.reject(problem{text: s, width: len(s), msg: fmt.Sprintf("must be %s, not %q", wantCommit, s), suggest: strconv.Quote(n)})
			return plan.Commit{}
		}
	}
	var d units.Dur
	if err := d.Unpack(v); err != nil {
		if u, ok := err.(*units.Error); ok {
			u.Want = wantCommit
		}
		c.err(err, wantCommit)
	} else if d <= 0 {
		c.reject(problem{off: -1, msg: "must be longer than 0s", suggest: `"none"`})
	}
	return plan.Commit{Kind: "every", Every: time.Duration(d)}
}

// warmup is either an unmeasured initial period or a phase that runs until a metric is steady.
type warmup struct {
	time   time.Duration
	steady *plan.Steady
}

func unpackWarmup(c *conv, v starlark.Value) any {
	if b, ok := v.(*built); ok {
		if st, ok := b.value.(*plan.Steady); ok {
			return warmup{steady: st}
		}
		c.err(units.WrongType(v, wantWarmup), "")
		return warmup{}
	}
	d, _ := typeDuration.unpack(c, v).(units.Dur)
	return warmup{time: time.Duration(d)}
}

func unpackSLO(c *conv, v starlark.Value) any {
	var limits []limit
	switch v.(type) {
	case *starlark.List, starlark.Tuple:
		limits, _ = unpackThresholds(c, v).([]limit)
	default:
		limits, _ = unpackThresholds(c, starlark.NewList([]starlark.Value{v})).([]limit)
		for i := range c.problems {
			c.problems[i].elem = -1
		}
		for i := range limits {
			limits[i].item = -1
		}
	}
	for _, l := range limits {
		if l.trend != nil || l.window > 0 || l.during != "" || l.abort || l.outsideFaults {
			c.reject(problem{off: -1, msg: "takes only plain thresholds: each probe is evaluated in full"})
		}
	}
	return limits
}

func unpackSeries(c *conv, v starlark.Value) any {
	s, ok := starlark.AsString(v)
	if !ok {
		c.err(units.WrongType(v, `a metric such as "produce.rate"`), "")
		return threshold.Series{}
	}
	series, err := threshold.ParseSeries(s)
	if err != nil {
		c.reject(problem{text: s, off: err.Off, width: err.Width, msg: err.Msg, suggest: err.Suggest, note: err.Note})
	}
	return series
}
