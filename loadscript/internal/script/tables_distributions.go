package script

import "go.starlark.net/starlark"

// distributionDocs describes each distribution once, for all modules that have it.
var distributionDocs = map[string]string{
	"uniform":   "Equally likely values between two bounds, which are included.",
	"normal":    "Normally distributed values, with a mean and a standard deviation.",
	"lognormal": "Values that are mostly near zero, with a long tail. Half are beyond p50, and 1 % beyond p99. Times end at ten times p99.",
	"mix":       "A choice among fixed values, by their relative weights.",
}

// distributionTables define the distributions of sizes, event times and delays.
var distributionTables = []*Builtin{
	distribution("sizes.uniform", `("100B", "2KiB")`, bounds(typeSize, "smallest", "largest")...),
	distribution("sizes.normal", `("1KiB", "200B")`,
		Param{Name: "mean", Type: typeSize, Doc: "the mean"}, Param{Name: "sd", Type: typeSize, Doc: "the standard deviation"}, sizesMax),
	distribution("sizes.lognormal", `(p50 = "600B", p99 = "8KiB")`, append(percentiles(typeSize), sizesMax)...),
	distribution("sizes.mix", `({"1KiB": 0.9, "64KiB": 0.1})`, Param{Name: "weights", Type: typeMix, Doc: "sizes and their weights"}),
	distribution("timestamps.uniform", `("-30s", "0s")`, bounds(typeSigned, "earliest", "latest")...),
	distribution("timestamps.lognormal", `(p50 = "-1s", p99 = "-2m")`, percentiles(typeSigned)...),
	distribution("timestamps.mix", `({"0s": 95, "-10m": 5})`, Param{Name: "weights", Type: typeTimeMix, Doc: "times and their weights"}),
	distribution("delays.uniform", `("1s", "5s")`, bounds(typeDuration, "shortest", "longest")...),
	distribution("delays.lognormal", `(p50 = "2s", p99 = "1m")`, percentiles(typeDuration)...),
}

var sizesMax = Param{Name: "max", Type: optional(typeSize), Default: starlark.None,
	Doc: "clamp larger sizes to this; None: the largest value that fits a batch, or 1KiB for a key", Example: `"64KiB"`}

func bounds(t *argType, lower, upper string) []Param {
	return []Param{{Name: lower, Type: t, Doc: "the lower bound"}, {Name: upper, Type: t, Doc: "the upper bound"}}
}

func percentiles(t *argType) []Param {
	return []Param{{Name: "p50", Type: t, Doc: "the median"}, {Name: "p99", Type: t, Doc: "the 99th percentile"}}
}

// distribution returns a built-in whose example has the given arguments.
func distribution(name, arguments string, params ...Param) *Builtin {
	module, kind, _ := cutMember(name)
	t := &Builtin{Name: name, Doc: distributionDocs[kind], Example: name + arguments, Params: params, Since: since}
	// Percentiles are always named, so that a reader cannot mistake them for bounds.
	if kind != "lognormal" {
		t.Max = min(len(params), 2)
	}
	switch module {
	case "sizes":
		t.Returns, t.build = "sizes of at least 1B, for any size of values", buildSizes
	case "timestamps":
		t.Returns, t.build = "times from the send time, where the past is negative, for timestamp = … or gen.now(offset = …)", buildTimestamps
	case "delays":
		t.Returns, t.build, t.Since = "delays, for step(after = …)", buildDelays, sinceLifecycles
	}
	return t
}
