package plan

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// z99 is the number of standard deviations below which 99 % of a normal distribution lie.
const z99 = 2.3263478740408408

// Sigma is the standard deviation of the logarithm of a lognormal distribution, from its p50 and p99.
func (s Sizes) Sigma() float64 { return math.Log(s.B/s.A) / z99 }

// normalCDF and normalPDF are the distribution and density functions of the standard normal distribution.
func normalCDF(x float64) float64 { return math.Erfc(-x/math.Sqrt2) / 2 }
func normalPDF(x float64) float64 { return math.Exp(-x*x/2) / math.Sqrt(2*math.Pi) }

// Mean returns the mean size in bytes, with draws clamped to [0, Max].
func (s Sizes) Mean() float64 {
	limit := float64(MaxValueBytes)
	if s.Max > 0 {
		limit = min(limit, float64(s.Max))
	}
	mean := s.A
	switch s.Kind {
	case "uniform":
		mean = (s.A + s.B) / 2
	case "normal":
		if s.B > 0 {
			least, top := -s.A/s.B, (limit-s.A)/s.B
			mean = s.A*(normalCDF(top)-normalCDF(least)) - s.B*(normalPDF(top)-normalPDF(least)) + limit*(1-normalCDF(top))
		}
	case "lognormal":
		sigma := s.Sigma()
		top := math.Log(limit/s.A) / sigma
		mean = s.A*math.Exp(sigma*sigma/2)*normalCDF(top-sigma) + limit*(1-normalCDF(top))
	case "mix":
		sum, weights := 0.0, 0.0
		for i, v := range s.Values {
			sum += float64(v) * s.Weights[i]
			weights += s.Weights[i]
		}
		mean = sum / weights
	}
	return min(mean, limit)
}

// MeanSize returns the mean size in bytes: exact if the plan gives a size, otherwise an estimate.
func (v Value) MeanSize() float64 {
	switch {
	case v.Sizes != nil:
		return v.Sizes.Mean()
	case v.Size > 0 || valueKinds[v.Kind].size == nil:
		return float64(v.Size)
	}
	return valueKinds[v.Kind].size(v)
}

// Placeholder returns the template marker for List[i].
func Placeholder(i int) string { return fmt.Sprintf("{{%d}}", i) }

// LargestSize is the largest size in bytes that the value can have, as far as it is bounded by the plan.
func (v Value) LargestSize() int {
	if v.Sizes != nil {
		switch v.Sizes.Kind {
		case "fixed":
			return int(v.Sizes.A)
		case "uniform":
			return int(v.Sizes.B)
		case "mix":
			largest := 0
			for _, n := range v.Sizes.Values {
				largest = max(largest, n)
			}
			return largest
		}
		return v.Sizes.Max
	}
	if v.Kind == ValuePool {
		largest := max(v.Size, v.Largest)
		for _, p := range v.Pool {
			largest = max(largest, len(p))
		}
		return largest
	}
	if v.Kind != ValueEncoded && v.Kind != ValueCaptured && v.Contains(ValueList) {
		return max(v.Size, int(min(math.Ceil(v.withLongestLists().MeanSize()), math.MaxInt32)))
	}
	return max(v.Size, v.Largest, int(math.Ceil(v.MeanSize())))
}

// withLongestLists returns a copy without padding, in which each list always has its greatest length.
func (v Value) withLongestLists() Value {
	v.Size = 0
	v.Walk(func(v *Value) {
		v.Fields, v.List = slices.Clone(v.Fields), slices.Clone(v.List)
		if v.Kind == ValueList {
			v.Lo = v.Hi
		}
	})
	return v
}

// HasFiller reports whether the value contains a filler that pads it to its size.
func (v Value) HasFiller() bool {
	if v.Kind == ValueFiller {
		return true
	}
	for _, f := range v.Fields {
		if f.Value.HasFiller() {
			return true
		}
	}
	for _, e := range v.List {
		if !v.Is(Selective) && e.HasFiller() {
			return true
		}
	}
	return false
}

// Walk calls visit for the value, and then for each generator inside it.
func (v *Value) Walk(visit func(*Value)) {
	visit(v)
	for i := range v.Fields {
		v.Fields[i].Value.Walk(visit)
	}
	for i := range v.List {
		v.List[i].Walk(visit)
	}
}

// Generators returns the generators of the flow's value, key and headers, and of the entities that it begins.
func (p *Produce) Generators() []*Value {
	list := []*Value{&p.Value}
	if p.Key.Value != nil {
		list = append(list, p.Key.Value)
	}
	for i := range p.Headers {
		list = append(list, &p.Headers[i].Value)
	}
	if p.Step != nil {
		for i := range p.Step.Fields {
			list = append(list, &p.Step.Fields[i])
		}
	}
	return list
}

// Walk calls visit for each generator within the flow's value, key and headers.
func (p *Produce) Walk(visit func(*Value)) {
	for _, v := range p.Generators() {
		v.Walk(visit)
	}
}

// has reports whether a generator of the flow matches.
func (p *Produce) has(match func(*Value) bool) (found bool) {
	p.Walk(func(v *Value) { found = found || match(v) })
	return found
}

// Clone returns a copy of the flow with generators of its own, which can get the schema IDs of another topic.
func (p *Produce) Clone() Produce {
	clone := *p
	clone.Headers = slices.Clone(p.Headers)
	if p.Key.Value != nil {
		clone.Key.Value = new(*p.Key.Value)
	}
	if p.Step != nil {
		clone.Step = new(*p.Step)
		clone.Step.Fields = slices.Clone(p.Step.Fields)
	}
	for _, v := range clone.Generators() {
		v.Walk(func(v *Value) { v.Fields, v.List = slices.Clone(v.Fields), slices.Clone(v.List) })
	}
	return clone
}

// Encodes reports whether the flow encodes or validates each record with a schema under load.
func (p *Produce) Encodes() bool {
	return slices.ContainsFunc(p.Generators(), func(v *Value) bool { return v.Contains(ValueEncoded) })
}

// Generators returns the generators of all the scenario's flows.
func (s *Scenario) Generators() (list []*Value) {
	for i := range s.Produce {
		list = append(list, s.Produce[i].Generators()...)
	}
	for _, f := range s.Processes() {
		if f.Process.Value != nil {
			list = append(list, f.Process.Value)
		}
	}
	return list
}

// Contains reports whether the value or a generator inside it has one of the kinds.
func (v Value) Contains(kinds ...string) bool {
	return slices.Contains(kinds, v.Kind) ||
		slices.ContainsFunc(v.Fields, func(f Field) bool { return f.Value.Contains(kinds...) }) ||
		slices.ContainsFunc(v.List, func(e Value) bool { return e.Contains(kinds...) })
}

// IsNull reports whether the value is always null, which as a record's value is a tombstone.
func (v Value) IsNull() bool { return v.Kind == ValueConst && v.Text == "null" }

// describe returns a short description: "1KiB", "json of about 300B".
func (v Value) describe() string {
	size := FormatSize(math.Round(v.MeanSize()))
	switch {
	case v.IsNull():
		return "tombstones"
	case v.Sizes != nil:
		size = v.Sizes.describe()
	case v.Size == 0:
		size = "about " + size
	case v.Kind == ValuePool, v.Kind == ValueCaptured:
		size = size + " on average"
	}
	switch v.Kind {
	case ValueBytes:
		return size
	case ValueKey:
		return v.Key.describe()
	case ValuePool, ValueCaptured:
		return fmt.Sprintf("%s (%s)", v.Path, size)
	case ValueEncoded:
		return fmt.Sprintf("%s (about %s, encoded per record)", v.Path, size)
	}
	return v.Kind + " of " + size
}

func (s Sizes) describe() string {
	a, b := FormatSize(s.A), FormatSize(s.B)
	switch s.Kind {
	case "uniform":
		return fmt.Sprintf("%s to %s", a, b)
	case "normal":
		return fmt.Sprintf("normal(%s, sd %s)", a, b)
	case "lognormal":
		return fmt.Sprintf("lognormal(p50 %s, p99 %s)", a, b)
	case "mix":
		var words []string
		for _, n := range s.Values {
			words = append(words, FormatSize(float64(n)))
		}
		return "a mix of " + strings.Join(words, ", ")
	}
	return a
}
