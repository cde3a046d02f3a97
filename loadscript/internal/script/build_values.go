package script

import (
	"fmt"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.starlark.net/lib/json"
	"go.starlark.net/starlark"

	"github.com/streambus/streambus/internal/textfile"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/diag"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
	"github.com/streambus/streambus/loadscript/internal/records/inputfile"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// setSize puts a size or a distribution of sizes into a value.
func setSize(c *call, v *plan.Value, param string) {
	s := arg[plan.Sizes](c, param)
	if s.Kind == "" {
		return // None
	}
	if s.Kind == "fixed" {
		v.Size = int(s.A)
	} else {
		v.Size, v.Sizes = int(s.Mean()+0.5), &s
	}
	if v.Size < 1 || v.LargestSize() > plan.MaxValueBytes {
		c.reject(param, fmt.Sprintf("must be from 1B to %s, not %s", plan.FormatSize(plan.MaxValueBytes),
			plan.FormatSize(float64(max(v.Size, v.LargestSize())))), "", c.table.Example)
	}
}

func buildBytes(c *call) (any, error) {
	v := plan.Value{Kind: plan.ValueBytes, Compressible: float64(arg[units.Percent](c, "compressible"))}
	setSize(c, &v, "size")
	return v, nil
}

func buildText(c *call) (any, error) {
	v := plan.Value{Kind: plan.ValueText}
	setSize(c, &v, "size")
	return v, nil
}

func buildJSON(c *call) (any, error) {
	v := arg[plan.Value](c, "members")
	if !c.has("size") {
		return v, nil
	}
	if !v.HasFiller() {
		if v.List != nil {
			c.reject("size", "an array with a size needs a gen.filler() in it", "", `gen.json([gen.seq(), gen.filler()], size = "1KiB")`)
			return v, nil
		}
		if slices.ContainsFunc(v.Fields, func(f plan.Field) bool { return f.Name == "filler" }) {
			c.reject("size", `the field "filler" already exists: mark the field to pad with gen.filler()`, "",
				`gen.json({"id": gen.seq(), "rest": gen.filler()}, size = "1KiB")`)
			return v, nil
		}
		v.Fields = append(v.Fields, plan.Field{Name: "filler", Value: plan.Value{Kind: plan.ValueFiller}})
	}
	least := v.MeanSize()
	setSize(c, &v, "size")
	if len(c.problems) == 0 && v.MeanSize() < least {
		c.reject("size", fmt.Sprintf("%s is too small: the fields alone take about %s", plan.FormatSize(v.MeanSize()),
			plan.FormatSize(least)), "", "")
	}
	return v, nil
}

// builtinPlaceholders are the template names that need no value.
var builtinPlaceholders = plan.ValueKinds(plan.Predefined)

// maxPlaceholders limits the distinct {{…}} names in a template.
const maxPlaceholders = 1000

// templateText returns the text of a template, and the parameter that gave it.
func templateText(c *call) (text, param string) {
	const example = `gen.template("order-{{seq}}"), or gen.template(file = "order.xml")`
	switch {
	case c.has("text") && c.has("file"):
		c.reject("file", "the template is given twice: by text and by file", "", example)
	case c.has("text"):
		c.noteFileName("text", "for the template in that file, write gen.template(file = %s)")
		return arg[string](c, "text"), "text"
	case !c.has("file"):
		c.reject("", "the template is missing: give its text, or a file", "", example)
	default:
		name := arg[string](c, "file")
		text, err := c.s.dir.content(name)
		if err == nil {
			text, err = textfile.DecodeKeepingLineEndings(text)
		}
		if err != nil {
			c.reject("file", fmt.Sprintf("%q: %v", diag.Clip(name, 60), err), "", example)
		}
		return trimFinalNewline(string(text)), "file"
	}
	return "", ""
}

// trimFinalNewline removes the LF or CRLF that editors add to a file. A final CR stays if it is alone, or if the text has
// other lone CRs, as an HL7 message does after each segment.
func trimFinalNewline(text string) string {
	if strings.Count(text, "\r") == strings.Count(text, "\r\n") && strings.HasSuffix(text, "\r\n") {
		return strings.TrimSuffix(text, "\r\n")
	}
	return strings.TrimSuffix(text, "\n")
}

// markups gives the kind of a template by its file's extension.
var markups = map[string]string{".xml": plan.MarkupXML, ".csv": plan.MarkupCSV}

func buildTemplate(c *call) (any, error) {
	text, param := templateText(c)
	if len(c.problems) > 0 {
		return nil, nil
	}
	values := arg[[]plan.Field](c, "values")
	v := plan.Value{Kind: plan.ValueTemplate}
	if param == "file" {
		v.Markup = markups[strings.ToLower(path.Ext(arg[string](c, "file")))]
	}
	var out strings.Builder
	used := map[string]int{}
	for rest := text; ; {
		before, after, ok := strings.Cut(rest, "{{")
		out.WriteString(before)
		if !ok {
			break
		}
		name, tail, ok := strings.Cut(after, "}}")
		if !ok || len(used) > maxPlaceholders {
			c.reject(param, "a {{ has no matching }}", "", c.table.Example)
			break
		}
		name, rest = strings.TrimSpace(name), tail
		i, seen := used[name]
		if !seen {
			leaf, ok := templateValue(name, values)
			if !ok {
				rejectPlaceholder(c, param, name, values)
				continue
			}
			i = len(v.List)
			used[name] = i
			v.List = append(v.List, leaf)
		}
		out.WriteString(plan.Placeholder(i))
	}
	v.Text = out.String()
	for _, f := range values {
		if _, ok := used[f.Name]; !ok && len(c.problems) == 0 {
			c.reject("values", fmt.Sprintf("%q is not used: there is no {{%s}} in the text", f.Name, f.Name), "", c.table.Example)
		}
	}
	if text == "" {
		c.reject(param, "must not be empty", "", c.table.Example)
	}
	if c.has("size") && !v.HasFiller() && len(c.problems) == 0 {
		c.reject("size", "a template with a size needs a {{filler}} in it", "", `gen.template("{{seq}} {{filler}}", size = "1KiB")`)
	}
	setSize(c, &v, "size")
	return v, nil
}

func templateValue(name string, values []plan.Field) (plan.Value, bool) {
	for _, f := range values {
		if f.Name == name {
			return f.Value, true
		}
	}
	return plan.Value{Kind: name}, slices.Contains(builtinPlaceholders, name)
}

func rejectPlaceholder(c *call, param, name string, values []plan.Field) {
	names := slices.Clone(builtinPlaceholders)
	for _, f := range values {
		names = append(names, f.Name)
	}
	suggest := ""
	if n := diag.Nearest(name, names); n != "" {
		suggest = "{{" + n + "}}"
	}
	c.reject(param, fmt.Sprintf("there is no value for {{%s}}", diag.Clip(name, 40)), suggest,
		fmt.Sprintf(`gen.template("{{%s}}", {%[1]q: gen.int(1, 9)})`, diag.Clip(name, 40)))
}

func buildFile(c *call) (any, error) {
	how := inputfile.Layout{Records: arg[string](c, "records"), JSON: arg[bool](c, "json"), Types: arg[map[string]string](c, "types")}
	if c.has("types") && !how.JSON {
		c.reject("types", "needs json = True", "", `gen.file("lib/orders.csv", json = True, types = {"zip": "string"})`)
	}
	if c.has("header") {
		how.Header = new(arg[bool](c, "header"))
	}
	if c.has("skip") {
		how.Skip = new(arg[int](c, "skip"))
	}

	name := arg[string](c, "path")
	v, notes, err := c.s.fileValue(name, how)
	for _, note := range notes {
		c.s.note(c.pos, name+": "+note)
	}
	c.notePlaceholders(name, v)
	return v, c.rejectPath(err)
}

func buildCustom(c *call) (any, error) {
	fn, n := arg[starlark.Callable](c, "fn"), arg[int](c, "pool")
	encode := json.Module.Members["encode"]
	takes := true
	if f, ok := fn.(*starlark.Function); ok {
		takes = f.NumParams() > 0
	}
	v := plan.Value{Kind: plan.ValuePool, Path: "custom " + fn.Name()}
	sum := 0
	var texts []int // the entries that are strings or bytes
	for i := range n {
		var args starlark.Tuple
		if takes {
			args = starlark.Tuple{starlark.MakeInt(i)}
		}
		made, err := starlark.Call(c.thread, fn, args, nil)
		if err != nil {
			return nil, err
		}
		if isBroken(made) {
			c.broken = true
			return nil, nil
		}
		if made == starlark.None {
			v.Pool = append(v.Pool, []byte{})
			continue
		}
		text, ok := starlark.AsString(made)
		if b, isBytes := made.(starlark.Bytes); isBytes {
			text, ok = string(b), true
		}
		if ok {
			texts = append(texts, i)
		} else {
			encoded, err := starlark.Call(c.thread, encode, starlark.Tuple{made}, nil)
			if err != nil && strings.Contains(err.Error(), errGeneratorAsJSON.Error()) { // the encoder does not wrap errors
				c.reject("fn", "returned a generator, which would be a constant: gen.custom computes its values before the "+
					"run, so put generators in gen.json instead", "", `gen.json({"n": gen.seq(), "id": gen.uuid(), "at": gen.now()})`)
				return nil, nil
			}
			if err != nil {
				c.reject("fn", fmt.Sprintf("returned a %s, which is not a string, bytes or JSON-encodable", made.Type()),
					"", c.table.Example)
				return nil, nil
			}
			text = string(encoded.(starlark.String))
		}
		if sum += len(text); text == "" || sum > maxPoolBytes {
			msg := "returned an empty string"
			if text != "" {
				msg = "generates more than 64MiB in total"
			}
			c.reject("fn", msg, "", c.table.Example)
			return nil, nil
		}
		v.Pool = append(v.Pool, []byte(text))
	}
	v.Size = meanLength(v.Pool)
	v.Documents = len(texts) < n && quoteTexts(v.Pool, texts)
	return v, nil
}

// quoteTexts replaces the given entries of a pool by JSON strings, so that they keep their type among other JSON values.
// It does nothing and returns false if JSON cannot hold one of them.
func quoteTexts(pool [][]byte, texts []int) bool {
	for _, i := range texts {
		if !utf8.Valid(pool[i]) {
			return false
		}
	}
	for _, i := range texts {
		pool[i] = gen.Quote(pool[i])
	}
	return true
}

func buildPick(c *call) (any, error) {
	v := arg[plan.Value](c, "items")
	if !c.has("weights") {
		return v, nil
	}
	switch weights := arg[[]float64](c, "weights"); {
	case v.Weights != nil:
		c.reject("weights", "the dict already gives the weights", "", c.table.Example)
	case len(weights) != len(v.List):
		c.reject("weights", fmt.Sprintf("needs one weight for each of the %d items, not %d", len(v.List), len(weights)), "",
			`gen.pick(["de", "fr", "jp"], weights = [70, 20, 10])`)
	default:
		v.Weights = weights
	}
	return v, nil
}

func buildFloat(c *call) (any, error) {
	lo, hi, decimals := arg[float64](c, "lo"), arg[float64](c, "hi"), arg[int](c, "decimals")
	scale := math.Pow10(decimals)
	if max(math.Abs(lo), math.Abs(hi))*scale > 1e15 {
		c.reject("decimals", "the numbers would have more than 15 digits: use fewer decimals or a smaller range", "", c.table.Example)
		return nil, nil
	}
	v := plan.Value{Kind: plan.ValueFloat, Decimals: decimals, Lo: int64(math.Round(lo * scale)), Hi: int64(math.Round(hi * scale))}
	if float64(v.Lo)/scale < lo {
		v.Lo++
	}
	if float64(v.Hi)/scale > hi {
		v.Hi--
	}
	switch {
	case hi < lo:
		c.reject("hi", fmt.Sprintf("%v is less than %v", hi, lo), "", c.table.Example)
	case v.Hi < v.Lo || (v.Hi == v.Lo && hi > lo):
		c.reject("decimals", fmt.Sprintf("%d decimals are too few for the range from %v to %v", decimals, lo, hi), "",
			"gen.float(0.001, 0.009, decimals = 4)")
	}
	return v, nil
}

func buildNow(c *call) (any, error) {
	v := plan.Value{Kind: plan.ValueNow, Text: arg[string](c, "format"), Offset: arg[*plan.Timestamps](c, "offset")}
	if v.Offset != nil && v.Offset.OffsetProblem() != "" {
		c.reject("offset", v.Offset.OffsetProblem(), "", `gen.now("%Y-%m-%d", offset = "30d")`)
	}
	if err := gen.CheckTimeFormat(v.Text); err != nil {
		c.reject("format", err.Error(), "", c.table.Example)
	}
	return v, nil
}

func buildInt(c *call) (any, error) {
	v := plan.Value{Kind: plan.ValueInt, Lo: arg[int64](c, "lo"), Hi: arg[int64](c, "hi")}
	if v.Lo > v.Hi {
		c.reject("hi", fmt.Sprintf("%d is less than %d", v.Hi, v.Lo), "", c.table.Example)
	}
	return v, nil
}

func buildSeq(c *call) (any, error) {
	return plan.Value{Kind: plan.ValueSeq, Lo: int64(arg[units.Count](c, "start")),
		PerScenario: int64(arg[units.Count](c, "per_scenario"))}, nil
}

func buildBool(c *call) (any, error) {
	p := float64(arg[units.Percent](c, "probability"))
	return plan.Value{Kind: plan.ValueBool, Weights: []float64{p, 1 - p}}, nil
}

func buildName(c *call) (any, error) {
	return plan.Value{Kind: plan.ValueName, Text: arg[string](c, "part")}, nil
}

func buildEmail(c *call) (any, error) {
	return plan.Value{Kind: plan.ValueEmail, Text: arg[string](c, "domain")}, nil
}

func buildList(c *call) (any, error) {
	v := plan.Value{Kind: plan.ValueList, List: []plan.Value{arg[plan.Value](c, "item")}, Lo: int64(arg[int](c, "min"))}
	v.Hi = v.Lo
	if c.has("max") {
		v.Hi = int64(arg[int](c, "max"))
	}
	if v.Hi < v.Lo {
		c.reject("max", fmt.Sprintf("%d is less than %d", v.Hi, v.Lo), "", c.table.Example)
	} else if v.LargestSize() > plan.MaxValueBytes {
		c.reject("item", fmt.Sprintf("%d of them exceed %s", v.Hi, plan.FormatSize(plan.MaxValueBytes)), "", c.table.Example)
	}
	return v, nil
}

// buildBinary checks that the samples of a generator, and all the rows of a file, are integers of the given bits.
func buildBinary(c *call, bits int) (any, error) {
	source := arg[plan.Value](c, "value")
	values, err := gen.NewValues(c.s.withSharing(source), gen.SampleSeed, 0, 1)
	if err != nil {
		c.reject("value", strings.TrimPrefix(err.Error(), "gen: "), "", c.table.Example)
		return nil, nil
	}
	var text []byte
	for range max(defaultSamples, longestPool(source)) {
		text = values.Append(text[:0], gen.SampleTime)
		if _, err := strconv.ParseInt(string(text), 10, bits); err != nil && !values.Null() {
			c.reject("value", fmt.Sprintf("yields %.40q, which is not a %d-bit integer", text, bits), "", c.table.Example)
			break
		}
	}
	return plan.Value{Kind: plan.ValueBinary, Size: bits / 8, List: []plan.Value{source}}, nil
}

func buildSizes(c *call) (any, error) {
	_, kind, _ := cutMember(c.table.Name)
	s := plan.Sizes{Kind: kind}
	switch kind {
	case "uniform":
		s.A, s.B = float64(arg[units.Size](c, "smallest")), float64(arg[units.Size](c, "largest"))
		if s.B <= s.A {
			c.reject("largest", fmt.Sprintf("%s is not more than %s", plan.FormatSize(s.B), plan.FormatSize(s.A)), "", c.table.Example)
		}
	case "normal":
		s.A, s.B = float64(arg[units.Size](c, "mean")), float64(arg[units.Size](c, "sd"))
	case "lognormal":
		s.A, s.B = float64(arg[units.Size](c, "p50")), float64(arg[units.Size](c, "p99"))
		if s.B <= s.A {
			c.reject("p99", fmt.Sprintf("%s is not more than the p50 of %s", plan.FormatSize(s.B), plan.FormatSize(s.A)),
				"", c.table.Example)
		}
	case "mix":
		m := arg[plan.Sizes](c, "weights")
		s.Values, s.Weights = m.Values, m.Weights
		return s, nil
	}
	if s.A < 1 {
		c.reject(c.table.Params[0].Name, "must be at least 1B", "", c.table.Example)
	}
	if c.has("max") {
		s.Max = int(arg[units.Size](c, "max"))
		if float64(s.Max) < s.A {
			c.reject("max", fmt.Sprintf("%s would clamp most values: it is below %s", plan.FormatSize(float64(s.Max)),
				plan.FormatSize(s.A)), "", c.table.Example)
		}
	}
	return s, nil
}

func buildKeys(c *call) (any, error) {
	_, kind, _ := cutMember(c.table.Name)
	k := plan.Key{Kind: kind}
	if c.has("format") {
		k.Format = arg[string](c, "format")
	}
	switch kind {
	case "zipf":
		k.N, k.S = arg[int](c, "n"), arg[float64](c, "s")
	case "hot":
		k.N, k.Hot, k.Share = arg[int](c, "keys"), float64(arg[units.Percent](c, "hot")), float64(arg[units.Percent](c, "share"))
		for _, p := range []struct {
			name string
			v    float64
		}{{"hot", k.Hot}, {"share", k.Share}} {
			if p.v <= 0 || p.v >= 1 {
				c.reject(p.name, fmt.Sprintf("must be more than 0%% and less than 100%%, not %s",
					plan.FormatPercent(p.v)), "", c.table.Example)
			}
		}
	default:
		k.N = arg[int](c, "n")
	}
	v := plan.Value{Kind: plan.ValueKey, Key: &k}
	if size := binaryKeySizes[k.Format]; size > 0 {
		v = plan.Value{Kind: plan.ValueBinary, Size: size, List: []plan.Value{v}}
	}
	return v, nil
}

// binaryKeySizes are the bytes of the key formats that are not text.
var binaryKeySizes = map[string]int{"int32": 4, "int64": 8}

// bareKey returns the distribution of a key that is nothing but a keys.… call, and any other key as it is. The run draws
// such a key from a random source of its own, on which the records of a given seed depend.
func bareKey(k plan.Key) plan.Key {
	v := k.Value
	if v == nil || v.Shared != 0 {
		return k
	}
	size := 0
	if v.Kind == plan.ValueBinary {
		v, size = &v.List[0], v.Size
	}
	if v.Kind != plan.ValueKey || v.Shared != 0 || binaryKeySizes[v.Key.Format] != size {
		return k
	}
	return *v.Key
}
