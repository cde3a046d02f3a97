package plan

import (
	"fmt"
	"slices"
)

// maxDepth limits the nesting of a value.
const maxDepth = 32

// value validates a flow's value and header generators.
func (c *flowChecker) value(p *Produce) {
	v := p.Value
	before := len(*c.problems)
	if v.Kind == ValueFiller {
		c.add(p.Pos, "value", "a filler is valid only inside gen.json or gen.template", `value = gen.bytes("1KiB")`)
	}
	c.valueTree(v, p.Pos, "value", 0)
	largest := v.LargestSize()
	if largest < 1 || largest > MaxValueBytes {
		c.add(p.Pos, "value", fmt.Sprintf("a value of %s: must be between 1B and %s", FormatSize(float64(largest)),
			FormatSize(MaxValueBytes)), `value = gen.bytes("1KiB")`)
	}
	if len(*c.problems) > before {
		return
	}
	if k := p.Key.Value; k != nil {
		c.valueTree(*k, p.Pos, "key", 0)
	}
	for _, h := range p.Headers {
		c.valueTree(h.Value, p.Pos, "headers", 0)
	}
	if largest = p.SmallestBatch() - BatchOverhead; len(*c.problems) == before && largest+BatchOverhead > p.BatchBytes {
		c.add(p.Pos, "value", fmt.Sprintf("a value of %s does not fit into a batch of %s", FormatSize(float64(largest)),
			FormatSize(float64(p.BatchBytes))),
			fmt.Sprintf("batch = %q, or no batch, so that it is sized for the largest record",
				FormatSize(float64(nextPowerOfTwo(largest+BatchOverhead)))))
	}
}

func (c *flowChecker) valueTree(v Value, pos Pos, arg string, depth int) {
	kind, known := valueKinds[v.Kind]
	switch {
	case depth > maxDepth:
		c.add(pos, arg, "is nested too deeply", "")
		return
	case !known:
		c.add(pos, arg, fmt.Sprintf("unknown value generator %q", v.Kind), `gen.bytes("1KiB")`)
	case kind.check != nil && kind.check(v) != "":
		c.add(pos, arg, kind.check(v), kind.example)
	case v.Contains(ValueBinary) && !v.keepsBinary():
		c.add(pos, arg, "gen.int32 and gen.int64 must be a whole key, value or header: share or nest the generator inside them instead",
			`id = gen.shared(gen.seq()), and then key = gen.int64(id), value = {"id": id}`)
		return
	}
	if v.Kind == ValueEncoded {
		return // its generator has produced the samples
	}
	if v.Sizes != nil {
		c.sizes(*v.Sizes, pos, arg)
	}
	for _, f := range v.Fields {
		c.valueTree(f.Value, pos, arg, depth+1)
	}
	for _, e := range v.List {
		c.valueTree(e, pos, arg, depth+1)
	}
}

// keepsBinary reports whether v yields the binary integers within it unchanged, rather than as part of a text.
func (v Value) keepsBinary() bool {
	return v.Shared == 0 && (v.Kind == ValuePick || (v.Kind == ValueBinary && !v.List[0].Contains(ValueBinary)))
}

func (c *flowChecker) sizes(s Sizes, pos Pos, arg string) {
	ok := false
	switch s.Kind {
	case "fixed":
		ok = s.A >= 1
	case "uniform":
		ok = s.A >= 1 && s.B >= s.A
	case "normal":
		ok = s.A >= 1 && s.B >= 0 && s.Max >= 1
	case "lognormal":
		ok = s.A >= 1 && s.B > s.A && s.Max >= 1
	case "mix":
		ok = len(s.Values) > 0 && len(s.Values) == len(s.Weights) && slices.Min(s.Values) >= 1 && slices.Min(s.Weights) > 0
	}
	if !ok {
		c.add(pos, arg, fmt.Sprintf("invalid size distribution: sizes.%s with %v and %v", s.Kind, s.A, s.B),
			`sizes.lognormal(p50 = "600B", p99 = "8KiB")`)
	}
}
