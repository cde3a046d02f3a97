package script

import (
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

const (
	wantTimestamps = `a duration such as "-5m", or a distribution such as timestamps.uniform("-30s", "0s")`
	wantTimeMix    = `a dict such as {"0s": 95, "-10m": 5}`
)

var (
	typeTimestamps = &argType{name: "timestamps", want: wantTimestamps, example: `"-5m"`, unpack: unpackTimestamps}
	typeTimeMix    = &argType{name: "weights", want: wantTimeMix, example: `{"0s": 95, "-10m": 5}`, unpack: unpackTimeMix}
	typeSigned     = &argType{name: "duration", want: wantSkew, example: `"-30s"`,
		unpack: func(c *conv, v starlark.Value) any { return signedDuration(c, v) }}
)

func buildTimestamps(c *call) (any, error) {
	t := &plan.Timestamps{}
	_, kind, _ := cutMember(c.table.Name)
	if kind == "mix" {
		*t = arg[plan.Timestamps](c, "weights")
	} else {
		for _, p := range c.table.Params {
			t.Values = append(t.Values, arg[time.Duration](c, p.Name))
		}
	}
	t.Kind = kind
	if problem := t.OffsetProblem(); problem != "" {
		c.reject(c.table.Params[0].Name, problem, "", c.table.Example)
	}
	return t, nil
}

func unpackTimestamps(c *conv, v starlark.Value) any {
	switch v.(type) {
	case starlark.String, units.Dur:
		return &plan.Timestamps{Kind: "mix", Values: []time.Duration{signedDuration(c, v)}, Weights: []float64{1}}
	}
	if b := result(c, v, wantTimestamps, "timestamps.uniform", "timestamps.lognormal", "timestamps.mix"); b != nil {
		return b.value
	}
	return nil
}

func unpackTimeMix(c *conv, v starlark.Value) any {
	var t plan.Timestamps
	d, ok := v.(*starlark.Dict)
	if !ok {
		c.err(units.WrongType(v, wantTimeMix), "")
		return t
	}
	for _, kv := range d.Items() {
		// Anything but a number becomes 0, which Problem reports.
		weight, _ := starlark.AsFloat(kv[1])
		t.Values, t.Weights = append(t.Values, signedDuration(c, kv[0])), append(t.Weights, weight)
	}
	return t
}
