package script

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/script/threshold"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// Descriptions of expected values, for error messages.
const (
	wantTopic    = `a topic("…") or its name`
	wantValue    = `a generator such as gen.bytes("1KiB"), a dict, a list or a string`
	wantKey      = `a key distribution such as keys.zipf(100000), or a generator such as gen.template("order-{{seq}}")`
	wantFlow     = "a flow: produce(…), consume(…), share_consume(…), process(…), watch(…) or replies(…)"
	wantStages   = "a list of stages: hold(…), ramp(…), wave(…), steps(…)"
	wantSizes    = `a size such as "1KiB", or sizes such as sizes.lognormal(p50 = "600B", p99 = "8KiB")`
	wantTargets  = "a target such as target.leader(…), or a list of them"
	wantFlowName = `a flow: produce(…) or consume(…), or its name such as "produce:orders"`
	wantFaults   = "a list of faults such as fault.kill(…)"
	wantAt       = `a time such as "90s", or a stage's name and a time such as "peak+5s"`
	wantVerify   = `"auto" or a list such as [no_loss(), in_order()]`
	wantLimits   = `a list such as ["produce.latency.p99 < 50ms"]`
	wantExpr     = `a threshold such as "produce.latency.p99 < 50ms"`
	wantConfig   = `a dict such as {"retention.ms": "3600000"}`
)

// The types of parameters.
var (
	typeString = &argType{name: "string", want: "a string", example: `"orders"`, unpack: func(c *conv, v starlark.Value) any {
		s, ok := starlark.AsString(v)
		if !ok {
			c.err(units.WrongType(v, "a string"), "")
		}
		return s
	}}
	typeAny  = &argType{name: "any", want: "a value", example: `"x"`, unpack: func(_ *conv, v starlark.Value) any { return v }}
	typeBool = &argType{name: "bool", want: "True or False", example: "True", unpack: func(c *conv, v starlark.Value) any {
		b, ok := v.(starlark.Bool)
		if !ok {
			c.err(units.WrongType(v, "True or False"), "")
		}
		return bool(b)
	}}
	typeDuration = unitType[units.Dur]("duration", units.WantDuration, `"30s"`)
	typeSize     = unitType[units.Size]("size", units.WantSize, `"1KiB"`)
	typeRate     = unitType[units.Rate]("rate", units.WantRate, `"20k/s"`)
	typePercent  = unitType[units.Percent]("percent", units.WantPercent, `"5%"`)
	typeCount    = unitType[units.Count]("count", units.WantCount, "1000")
	typeName     = &argType{name: "name", want: "a name", example: `"peak"`, unpack: unpackName}
	typeTopic    = &argType{name: "topic", want: wantTopic, example: `"orders"`, unpack: unpackTopic}
	typeTopics   = &argType{name: "topics", want: wantTopic + ", or a list of them", example: `"orders"`, unpack: unpackTopics}
	typeValue    = &argType{name: "values", want: wantValue, example: `gen.bytes("1KiB")`, unpack: unpackValue}
	typeKey      = &argType{name: "keys", want: wantKey, example: "keys.zipf(100000)", unpack: unpackKey}
	typeFlow     = &argType{name: "flow", want: wantFlow, example: `produce("orders")`, unpack: unpackFlow}
	typeStages   = &argType{name: "stages", want: wantStages, example: `[hold("30s", "2k/s"), ramp("2s", "20k/s")]`,
		unpack: unpackStages}
	typeVerify   = &argType{name: "verify", want: wantVerify, example: "[no_loss(), in_order()]", unpack: unpackVerify}
	typeLimits   = &argType{name: "thresholds", want: wantLimits, example: `["produce.latency.p99 < 50ms"]`, unpack: unpackThresholds}
	typeExpr     = &argType{name: "threshold", want: wantExpr, example: `"produce.latency.p99 < 50ms"`, unpack: unpackExpr}
	typeConfig   = &argType{name: "config", want: wantConfig, example: `{"retention.ms": "3600000"}`, unpack: unpackConfig}
	typeSizes    = &argType{name: "sizes", want: wantSizes, example: `"1KiB"`, unpack: unpackSizes}
	typeJSONTree = &argType{name: "json", want: `a dict such as {"id": gen.seq()}, or a list`,
		example: `{"id": gen.seq()}`, unpack: unpackJSONTree}
	typeNamedValues = &argType{name: "values", want: `a dict such as {"id": gen.seq()}`, example: `{"id": gen.seq()}`,
		unpack: unpackNamedValues}
	typePickList = &argType{name: "list", want: `a list such as ["de", "fr"]`, example: `["de", "fr"]`, unpack: unpackPickList}
	typeHeaders  = &argType{name: "headers", want: `a dict such as {"source": "load"}`, example: `{"source": "load"}`,
		unpack: unpackHeaders}
	typeFunction = &argType{name: "function", want: "a function", example: "lambda i: str(i)", unpack: unpackFunction}
	typeInt64    = &argType{name: "int", want: "a whole number", example: "1", unpack: unpackInt64}
	typeMix      = &argType{name: "weights", want: `a dict such as {"1KiB": 0.9, "64KiB": 0.1}`,
		example: `{"1KiB": 0.9, "64KiB": 0.1}`, unpack: unpackMix}
	typeTargets  = &argType{name: "targets", want: wantTargets, example: "target.random()", unpack: unpackTargets}
	typeFlowName = &argType{name: "flow", want: wantFlowName, example: `"produce:orders"`, unpack: unpackFlowName}
	typeFaults   = &argType{name: "faults", want: wantFaults,
		example: `[fault.pause(target.random(), at = "30s", duration = "5s")]`, unpack: unpackFaults}
	typeAt         = &argType{name: "time", want: wantAt, example: `"90s"`, unpack: unpackAt}
	typeSkew       = &argType{name: "duration", want: wantSkew, example: `"-5s"`, unpack: unpackSkew}
	typeBytesRate  = &argType{name: "byte rate", want: `bytes per second such as "1MiB/s"`, example: `"1MiB/s"`, unpack: unpackBytesRate}
	typeWeight     = &argType{name: "weight", want: wantWeight, example: "70", unpack: unpackWeight}
	typeRecordRate = &argType{name: "rate", want: `records per second such as "1k/s"`, example: `"1k/s"`, unpack: unpackRecordRate}
	typeCommit     = &argType{name: "commit", want: wantCommit, example: `"1s"`, unpack: unpackCommit}
	typeWarmup     = &argType{name: "warmup", want: wantWarmup, example: `"10s"`, unpack: unpackWarmup}
	typeSLO        = &argType{name: "thresholds", want: wantExpr, example: `"produce.latency.p99 < 20ms"`, unpack: unpackSLO}
	typeSeries     = &argType{name: "metric", want: `a metric such as "produce.rate" or "produce.latency.p99"`,
		example: `"produce.rate"`, unpack: unpackSeries}
	typeTxn      = builtType[*plan.Txn]("txn", "transactions such as txn(records = 50)", "txn(records = 50)", "txn")
	typeCluster  = builtType[*plan.Local]("cluster", "a cluster: local(…)", "local(brokers = 1)", "local")
	typeExecutor = builtType[executor]("executor", `an executor such as full_speed("1m")`, `full_speed("1m")`,
		"clients", "full_speed", "records", "find_max_rate")

	typeFlight = &argType{name: "count", want: `a whole number such as 10000, or "auto"`, example: "10000", unpack: unpackFlight}

	typeAcks        = choice("acks", plan.AcksChoices)
	typeCompression = choice("compression", plan.CompressionChoices)
	typeIsolation   = choice("isolation", plan.IsolationChoices)
	typeStart       = choice("start", plan.StartChoices)
	typeProtocol    = choice("protocol", plan.ProtocolChoices)
	typeArrivals    = choice("arrivals", []string{string(plan.Uniform), string(plan.Poisson)})
)

// optional lets None stand for "not given"; the result is then nil.
func optional(t *argType) *argType {
	o := *t
	o.unpack = func(c *conv, v starlark.Value) any {
		if v == starlark.None {
			return nil
		}
		return t.unpack(c, v)
	}
	return &o
}

// unitType makes the parameter type of a unit.
func unitType[T any, P interface {
	*T
	starlark.Unpacker
}](name, want, example string) *argType {
	return &argType{name: name, want: want, example: example, unpack: func(c *conv, v starlark.Value) any {
		var dst T
		if err := P(&dst).Unpack(v); err != nil {
			c.err(err, want)
		}
		return dst
	}}
}

const wantWeight = `a number such as 70, or "70%"`

// intRange is the type of an integer in [lo, hi]; it unpacks to an int.
func intRange(lo, hi int) *argType {
	want := fmt.Sprintf("a whole number from %d to %s", lo, humanize.Count(int64(hi)))
	if hi == math.MaxInt32 {
		want = fmt.Sprintf("a whole number, at least %d", lo)
	}
	return &argType{name: "int", want: want, example: strconv.Itoa(max(lo, 4)), unpack: func(c *conv, v starlark.Value) any {
		var n units.Count
		if _, isInt := v.(starlark.Int); !isInt {
			if _, isString := v.(starlark.String); !isString {
				c.err(units.WrongType(v, want), "")
				return 0
			}
		}
		if i, ok := v.(starlark.Int); ok {
			n64, ok := i.Int64()
			if !ok || n64 < int64(lo) || n64 > int64(hi) {
				c.reject(problem{off: -1, msg: fmt.Sprintf("must be %s, not %s", want, diag.Clip(v.String(), 24))})
				return 0
			}
			return int(n64)
		}
		if err := n.Unpack(v); err != nil {
			c.err(err, want)
		} else if int64(n) < int64(lo) || int64(n) > int64(hi) {
			c.reject(problem{text: string(v.(starlark.String)), width: v.(starlark.String).Len(),
				msg: fmt.Sprintf("must be %s, not %s", want, v)})
		}
		return int(n)
	}}
}

// floatRange is the type of a number in (lo, hi].
func floatRange(lo, hi float64) *argType {
	want := fmt.Sprintf("a number above %v and up to %v", lo, hi)
	return &argType{name: "float", want: want, example: "0.99", unpack: func(c *conv, v starlark.Value) any {
		f, ok := starlark.AsFloat(v)
		if !ok {
			c.err(units.WrongType(v, want), "")
		} else if !(f > lo && f <= hi) {
			c.reject(problem{off: -1, msg: fmt.Sprintf("must be %s, not %s", want, v)})
		}
		return f
	}}
}

// choice is the type of an enumerated string.
func choice(name string, words []string) *argType {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = strconv.Quote(w)
	}
	want := "one of " + strings.Join(quoted, ", ")
	return &argType{name: name, want: want, example: quoted[0], choices: words, unpack: func(c *conv, v starlark.Value) any {
		s, ok := starlark.AsString(v)
		if i, isInt := v.(starlark.Int); isInt && slices.Contains(words, i.String()) {
			c.reject(problem{off: -1, msg: fmt.Sprintf("must be %s, not the number %s", want, i), suggest: strconv.Quote(i.String())})
			return ""
		}
		if !ok {
			c.err(units.WrongType(v, want), "")
			return ""
		}
		if !slices.Contains(words, s) {
			p := problem{text: s, width: len(s), msg: fmt.Sprintf("must be %s, not %q", want, diag.Clip(s, 40))}
			if n := diag.Nearest(s, words); n != "" {
				p.suggest = strconv.Quote(n)
			}
			c.reject(p)
		}
		return s
	}}
}

func unpackName(c *conv, v starlark.Value) any {
	s, ok := starlark.AsString(v)
	switch {
	case !ok:
		c.err(units.WrongType(v, "a name, as a string"), "")
	case s == "":
		c.reject(problem{off: -1, msg: "must not be empty"})
	case len(s) > 200:
		c.reject(problem{off: -1, msg: "is longer than 200 bytes"})
	case strings.ContainsFunc(s, func(r rune) bool { return r < ' ' || r == 0x7f || r == 0xFFFD }):
		c.reject(problem{off: -1, msg: "contains a control character"})
	}
	return s
}

// result returns v if one of the named built-ins or modules built it, and otherwise reports an error.
func result(c *conv, v starlark.Value, want string, kinds ...string) *built {
	b, ok := v.(*built)
	if g, isGenerator := v.(*generator); isGenerator {
		b, ok = g.built, true
	}
	if ok && slices.ContainsFunc(kinds, func(k string) bool { return k == b.table.Name || strings.HasPrefix(b.table.Name, k+".") }) {
		return b
	}
	c.err(units.WrongType(v, want), "")
	return nil
}

// topicUse is a flow's reference to a topic: a plain name or a topic(…) value.
type topicUse struct {
	plan.Topic
	described bool
}

func unpackTopic(c *conv, v starlark.Value) any {
	if s, ok := v.(starlark.String); ok {
		unpackTopicName(c, v)
		return topicUse{Topic: plan.Topic{Name: string(s)}}
	}
	if b := result(c, v, wantTopic, "topic"); b != nil {
		return b.value
	}
	return nil
}

// unpackTopics returns a topicUse for one topic, and a slice of them for a list.
func unpackTopics(c *conv, v starlark.Value) any {
	switch v.(type) {
	case *starlark.List, starlark.Tuple:
	default:
		return unpackTopic(c, v)
	}
	var list []topicUse
	listed := map[string]bool{}
	items(c, v, wantTopic, func(v starlark.Value) {
		t, ok := unpackTopic(c, v).(topicUse)
		if ok && listed[t.Name] {
			c.reject(problem{off: -1, msg: fmt.Sprintf("%q is listed twice", t.Name)})
		}
		list, listed[t.Name] = append(list, t), true
	})
	if len(list) == 0 && !c.broken {
		c.reject(problem{off: -1, msg: "the list is empty: name at least one topic"})
	}
	return list
}

func unpackTopicName(c *conv, v starlark.Value) any {
	s, ok := starlark.AsString(v)
	if !ok {
		c.err(units.WrongType(v, "a topic name"), "")
		return ""
	}
	bad := strings.IndexFunc(s, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || r == '.' || r == '_' || r == '-')
	})
	switch {
	case s == "":
		c.reject(problem{off: -1, msg: "must not be empty"})
	case s == "." || s == ".." || len(s) > 249:
		c.reject(problem{off: -1, msg: fmt.Sprintf("invalid topic name %q: it must have 1 to 249 characters and cannot be . or ..",
			diag.Clip(s, 40))})
	case bad >= 0:
		r := []rune(s[bad:])[0]
		c.reject(problem{text: s, off: bad, width: len(string(r)),
			msg: fmt.Sprintf("invalid topic name %q: it contains %q, but only a-z A-Z 0-9 . _ - are allowed", diag.Clip(s, 40), r)})
	}
	return s
}

func unpackFlow(c *conv, v starlark.Value) any {
	if b, ok := v.(*built); ok {
		if _, isFlow := b.value.(flow); isFlow {
			return b
		}
	}
	c.err(units.WrongType(v, wantFlow), "")
	return nil
}

// items calls each for every item of a list or tuple, and reports any other type.
func items(c *conv, v starlark.Value, want string, each func(v starlark.Value)) {
	var n int
	var index func(int) starlark.Value
	switch v := v.(type) {
	case *starlark.List:
		n, index = v.Len(), v.Index
	case starlark.Tuple:
		n, index = v.Len(), v.Index
	default:
		c.err(units.WrongType(v, want), "")
		return
	}
	for i := range n {
		if item := index(i); isBroken(item) {
			c.broken = true
		} else {
			c.elem = i
			each(item)
		}
	}
	c.elem = -1
}

func unpackStages(c *conv, v starlark.Value) any {
	var stages []*built
	if b, ok := v.(*built); ok && slices.Contains(stageNames, b.table.Name) {
		c.reject(problem{off: -1, msg: "must be a list of stages, not one stage", suggest: "[" + b.String() + "]"})
		return stages
	}
	one := func(v starlark.Value) {
		if isBroken(v) {
			c.broken = true
		} else if b := result(c, v, "a stage: hold(…), ramp(…), wave(…) or steps(…)", stageNames...); b != nil {
			stages = append(stages, b)
		}
	}
	items(c, v, wantStages, func(v starlark.Value) {
		if list, ok := v.(*starlark.List); ok { // the result of steps() or shape.…
			for i := range list.Len() {
				one(list.Index(i))
			}
			return
		}
		one(v)
	})
	return stages
}

// stageNames are the functions that return one stage.
var stageNames = []string{"hold", "ramp", "wave"}

// verifyChoice is the verify argument: "auto" or an explicit list.
type verifyChoice struct {
	auto bool
	list []plan.Invariant
}

func unpackVerify(c *conv, v starlark.Value) any {
	if s, ok := v.(starlark.String); ok {
		if s == "auto" {
			return verifyChoice{auto: true}
		}
		p := problem{text: string(s), width: len(s), msg: fmt.Sprintf("must be %s, not %s", wantVerify, v)}
		if n := diag.Nearest(string(s), append(invariantNames(), "auto")); n == "auto" {
			p.suggest = `"auto"`
		} else if n != "" || slices.Contains(invariantNames(), string(s)) {
			p.suggest = fmt.Sprintf("[%s()]", cmp.Or(n, string(s)))
		}
		c.reject(p)
		return verifyChoice{}
	}
	out := verifyChoice{}
	items(c, v, wantVerify, func(v starlark.Value) {
		if b, ok := v.(*built); ok {
			if inv, ok := b.value.(plan.Invariant); ok {
				out.list = append(out.list, inv)
				return
			}
		}
		p := problem{off: -1, msg: "must be an invariant such as no_loss(), not " + units.Describe(v)}
		name := ""
		if s, ok := v.(starlark.String); ok {
			name = strings.TrimSuffix(string(s), "()")
		} else if f, ok := v.(*starlark.Builtin); ok {
			name = f.Name()
		}
		if slices.Contains(invariantNames(), name) {
			p.suggest = name + "()"
		} else if n := diag.Nearest(name, invariantNames()); n != "" {
			p.suggest = n + "()"
		}
		c.reject(p)
	})
	return out
}

func invariantNames() (names []string) {
	for _, v := range plan.Invariants {
		names = append(names, string(v))
	}
	return names
}

// limit is a threshold or trend that is not yet bound to a scenario; its rate may still be in bytes.
type limit struct {
	threshold.Expr
	pos    plan.Pos // of the threshold() call; empty for plain strings
	during string
	item   int // index in the thresholds list

	window        time.Duration
	ofWindows     float64
	outsideFaults bool
	abort         bool
	trend         *plan.Trend // trend(…) instead of a threshold
}

func unpackThresholds(c *conv, v starlark.Value) any {
	var limits []limit
	switch v.(type) {
	case starlark.String, *built:
		c.reject(problem{off: -1, msg: "must be a list of thresholds, not a single one", suggest: "[" + v.String() + "]"})
		return limits
	}
	i := -1
	items(c, v, wantLimits, func(v starlark.Value) {
		i = c.elem
		if b, ok := v.(*built); ok {
			if l, ok := b.value.(limit); ok {
				l.pos, l.item = b.pos, i
				limits = append(limits, l)
				return
			}
			if t, ok := b.value.(plan.Trend); ok {
				limits = append(limits, limit{pos: b.pos, item: i, trend: &t})
				return
			}
		}
		if _, ok := v.(starlark.String); !ok {
			c.err(units.WrongType(v, `a string such as "produce.latency.p99 < 50ms", or threshold(…) or trend(…)`), "")
			return
		}
		if e, ok := unpackExpr(c, v).(threshold.Expr); ok {
			limits = append(limits, limit{Expr: e, item: i})
		}
	})
	return limits
}

func unpackExpr(c *conv, v starlark.Value) any {
	s, ok := starlark.AsString(v)
	if !ok {
		c.err(units.WrongType(v, wantExpr), "")
		return nil
	}
	e, err := threshold.Parse(s)
	if err != nil {
		c.reject(problem{text: s, off: err.Off, width: err.Width, msg: err.Msg, suggest: err.Suggest, example: err.Example, note: err.Note})
		return nil
	}
	return e
}

func unpackFlight(c *conv, v starlark.Value) any {
	if v == starlark.String("auto") {
		return 0
	}
	return intRange(1, math.MaxInt32).unpack(c, v)
}
