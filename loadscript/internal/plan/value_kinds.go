package plan

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// The kinds of Value. Each has a row in valueKinds, a case in package gen's compiler, and usually a built-in of the
// same name in package script.
const (
	ValueBytes    = "bytes"
	ValueText     = "text"
	ValueJSON     = "json"
	ValueList     = "list"
	ValueTemplate = "template"
	ValuePool     = "pool"
	ValueSeq      = "seq"
	ValueUUID     = "uuid"
	ValueNow      = "now"
	ValuePick     = "pick"
	ValueInt      = "int"
	ValueFloat    = "float"
	ValueBool     = "bool"
	ValueName     = "name"
	ValueEmail    = "email"
	ValueBinary   = "binary"
	ValueFiller   = "filler"
	ValueConst    = "const"
	ValueEncoded  = "encoded"
	ValueField    = "field"
	ValueSampled  = "sampled"
	ValueCaptured = "captured"
	ValueKey      = "key"
)

// Trait is a set of properties of a generator.
type Trait uint

const (
	// Textual generators yield text, which JSON holds as a string. The others yield JSON values of any type.
	Textual Trait = 1 << iota
	// Unescaped text can stand in a JSON string as it is.
	Unescaped
	// Random generators give each use in a record another value.
	Random
	// Scalar generators yield values that a script may mistake for a condition.
	Scalar
	// Fresh generators must run for each record, because a pool of their samples would repeat IDs or times.
	Fresh
	// Structured generators can yield JSON objects.
	Structured
	// Selective generators leave some of the generators inside them out of a value.
	Selective
	// Predefined generators need no arguments, and are placeholders in every template.
	Predefined
)

// valueKind is all that the plan and the script need to know about a kind of generator.
type valueKind struct {
	traits Trait
	// textual decides the trait Textual for a kind whose arguments decide it.
	textual func(Value) bool
	// size estimates the mean bytes, as JSON, of a value without a Size. It is nil if the kind always has one.
	size func(Value) float64
	// check returns what is wrong with the arguments, or "". It is nil if there are none to check.
	check   func(Value) string
	example string
}

// valueKinds is filled by init, because the sizes of containers refer to it.
var valueKinds map[string]valueKind

func init() {
	const words = Textual | Unescaped | Random
	valueKinds = map[string]valueKind{
		ValueBytes: {traits: words, check: checkCompressible, example: `value = gen.bytes("1KiB", compressible = 0.5)`},
		ValueText:  {traits: words, check: checkText, example: `gen.text("300B")`},
		// An object of Fields, or an array of List.
		ValueJSON: {traits: Structured, size: jsonSize},
		// An array of Lo to Hi values of List[0].
		ValueList:     {traits: Random | Selective, size: listSize, check: checkList, example: "gen.list(gen.int(1, 9), min = 1, max = 5)"},
		ValueTemplate: {traits: Textual | Structured, size: templateSize},
		// The values of Pool, in turn or as List[0] chooses them: a file's records, or values that were computed before the run.
		ValuePool: {traits: Fresh | Structured, textual: func(v Value) bool { return !v.Documents }, check: checkPool},
		// The integers from Lo.
		ValueSeq:   {traits: Scalar | Fresh | Predefined, size: about(8)},
		ValueUUID:  {traits: words | Fresh | Predefined, size: about(38)},
		ValueNow:   {traits: Fresh | Predefined, textual: func(v Value) bool { return UnixUnits[v.Text] == 0 }, size: about(19)},
		ValuePick:  {traits: Random | Scalar | Structured | Selective, size: pickSize, check: checkPick, example: `gen.pick(["de", "fr"])`},
		ValueInt:   {traits: Random | Scalar, size: intSize, check: checkRange, example: "gen.int(1, 100)"},
		ValueFloat: {traits: Random | Scalar, size: floatSize, check: checkRange, example: "gen.float(0.99, 499.99)"},
		// True or false, with these two Weights.
		ValueBool: {traits: Random | Scalar, size: about(4.5)},
		// A person's name. Text is one of NameParts.
		ValueName: {traits: words | Scalar, size: nameSize},
		// An address at the domain Text, or at the domains that are reserved for examples.
		ValueEmail: {traits: words | Scalar | Fresh, size: emailSize, check: checkDomain, example: `gen.email("shop.example")`},
		// The integer List[0] in Size big-endian bytes.
		ValueBinary: {check: checkBinary, example: "gen.int64(gen.seq())"},
		ValueFiller: {traits: Textual | Unescaped | Predefined, size: about(2)},
		ValueConst:  {traits: Structured, size: func(v Value) float64 { return float64(len(v.Text)) }},
		// The documents of List[0], encoded with Schema.
		ValueEncoded: {traits: Structured, check: checkEncoded},
		// The member Text of List[0].
		ValueField: {traits: Scalar},
		// Random documents of Schema, in which Fields replace the members at their paths.
		ValueSampled: {traits: Fresh},
		// The values of the capture in File, in which Fields replace the members at their paths.
		ValueCaptured: {traits: Fresh | Structured},
		// The numbers of the distribution Key: as key-7 in the text format, and otherwise as 7.
		ValueKey: {traits: Random | Fresh | Unescaped, textual: isTextKey, size: keySize, check: checkKey, example: "keys.zipf(100000)"},
	}
}

// UnixUnits are the formats of gen.now that are numbers.
var UnixUnits = map[string]time.Duration{
	"unix": time.Second, "unix_ms": time.Millisecond, "unix_us": time.Microsecond, "unix_ns": time.Nanosecond,
}

// NameParts are the choices of gen.name.
var NameParts = []string{"full", "first", "last"}

// MaxListItems limits the length of gen.list.
const MaxListItems = 100_000

// ValueKinds returns the sorted kinds that have all the given traits.
func ValueKinds(t Trait) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(valueKinds)), func(kind string) bool { return valueKinds[kind].traits&t != t })
}

// Is reports whether the generator has all the given traits.
func (v Value) Is(t Trait) bool {
	kind := valueKinds[v.Kind]
	if kind.textual != nil && kind.textual(v) {
		kind.traits |= Textual
	}
	return kind.traits&t == t
}

func about(bytes float64) func(Value) float64 { return func(Value) float64 { return bytes } }

func jsonSize(v Value) float64 {
	commas := max(len(v.Fields)+len(v.List)-1, 0)
	sum := float64(len("{}") + commas)
	for _, f := range v.Fields {
		sum += float64(len(strconv.Quote(f.Name))+len(":")) + f.Value.MeanSize()
	}
	for _, e := range v.List {
		sum += e.MeanSize()
	}
	return sum
}

func listSize(v Value) float64 {
	if len(v.List) == 0 {
		return 0
	}
	return max(2, 1+float64(v.Lo+v.Hi)/2*(v.List[0].MeanSize()+1))
}

func templateSize(v Value) float64 {
	sum := float64(len(v.Text))
	for i, e := range v.List {
		sum += float64(strings.Count(v.Text, Placeholder(i))) * (e.MeanSize() - float64(len(Placeholder(i))))
	}
	return sum
}

func pickSize(v Value) float64 {
	sum, weights := 0.0, 0.0
	for i, e := range v.List {
		weight := 1.0
		if v.Weights != nil {
			weight = v.Weights[i]
		}
		sum, weights = sum+weight*e.MeanSize(), weights+weight
	}
	return sum / max(weights, math.SmallestNonzeroFloat64)
}

func intSize(v Value) float64 { return float64(len(strconv.FormatInt(v.Hi, 10))) }

func floatSize(v Value) float64 { return max(intSize(v), float64(v.Decimals+1)) + 1 }

func nameSize(v Value) float64 {
	if v.Text == "full" {
		return 14
	}
	return 8
}

func emailSize(v Value) float64 { return float64(19 + len(cmp.Or(v.Text, "example.com"))) }

func isTextKey(v Value) bool { return v.Key != nil && cmp.Or(v.Key.Format, "text") == "text" }

func keySize(v Value) float64 {
	digits := 8.0
	if v.Key != nil && v.Key.N > 0 {
		digits = float64(len(strconv.Itoa(v.Key.N - 1)))
	}
	if isTextKey(v) {
		return digits + float64(len(`"key-"`))
	}
	return digits
}

// unless returns the formatted problem, or "" if ok.
func unless(ok bool, format string, args ...any) string {
	if ok {
		return ""
	}
	return fmt.Sprintf(format, args...)
}

func checkCompressible(v Value) string {
	return unless(v.Compressible >= 0 && v.Compressible <= 1, "compressible = %v: must be between 0 and 1", v.Compressible)
}

func checkText(v Value) string {
	return unless(v.Size > 0 || v.Sizes != nil, "text size must be at least 1B")
}

func checkPool(v Value) string { return unless(v.Rows() > 0, "there are no values in %s", v.Path) }

func checkPick(v Value) string { return unless(len(v.List) > 0, "there is nothing to pick") }

func checkRange(v Value) string {
	return unless(v.Lo <= v.Hi, "the range from %d to %d is empty", v.Lo, v.Hi)
}

func checkList(v Value) string {
	return unless(len(v.List) == 1 && 0 <= v.Lo && v.Lo <= v.Hi, "a list cannot have from %d to %d items", v.Lo, v.Hi)
}

// The expression has no limit, because 253 copies of its class would take 10 MB at each start of loadscript.
var domainName = regexp.MustCompile(`^[\pL\pN.-]*$`)

func checkDomain(v Value) string {
	return unless(domainName.MatchString(v.Text) && utf8.RuneCountInString(v.Text) <= 253, "%.60q is not a domain name", v.Text)
}

func checkBinary(v Value) string {
	return unless(len(v.List) == 1 && (v.Size == 4 || v.Size == 8), "a binary integer needs one generator, and has 4 or 8 bytes")
}

func checkEncoded(v Value) string {
	return unless(v.Schema != nil && len(v.List) == 1, "an encoded value needs a schema and one generator")
}

func checkKey(v Value) string { return unless(v.Key != nil, "a numbered key needs a distribution") }
