package script

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

var recordFiles = map[string]string{
	"people.csv": "name;age;city\n\"Ann \"\"A\"\"\";31;Köln\nBo;;007\n",
	"words.txt":  "one\n\"two\"\n",
	"id.avsc":    `{"type": "record", "name": "a.Id", "fields": [{"name": "id", "type": "long"}]}`,
	"text.avsc":  `"string"`,
}

// evaluate loads a script that ends in a scenario with produce("t", args).
func evaluate(t *testing.T, files map[string]string, setup, args string, subjects ...plan.Subject) (*Script, error) {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	source := setup + "\n" + `scenario("s", produce("t", ` + args + `), rate = 5, duration = "5s")`
	return Load(context.Background(), Options{Path: filepath.Join(dir, "x.star"), Source: []byte(source), Subjects: subjects})
}

// sampled returns the first records of a script's flow at 2027-01-15T08:00:00.012345678Z, as "key|value|header…".
func sampled(t *testing.T, s *Script, err error, n int) (lines []string) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
	r, err := gen.NewRecords(&s.Plan.Scenarios[0].Produce[0], 1, 0, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	for range n {
		record := r.Sample(gen.SampleTime + 12_345_678)
		var parts []string
		for _, part := range slices.Concat([][]byte{record.Key, record.Value}, record.Headers) {
			if part == nil {
				part = []byte("-")
			}
			parts = append(parts, string(part))
		}
		lines = append(lines, strings.Join(parts, "|"))
	}
	if n, err := r.Values.Mismatches(); n > 0 {
		t.Fatalf("%d values do not match their schema: %v", n, err)
	}
	return lines
}

func TestGeneratorsCompose(t *testing.T) {
	const rows = `row = gen.file("people.csv", json = True)`
	for _, c := range []struct{ setup, args, want string }{
		{"", `value = gen.json({"id": gen.template("order-{{seq}}")})`, `-|{"id":"order-0"} -|{"id":"order-1"}`},
		{"", `value = gen.json([gen.template('<{{a}}>', {"a": gen.json({"b": gen.template('"{{seq}}')})})])`,
			`-|["<{\"b\":\"\\\"0\"}>"] -|["<{\"b\":\"\\\"1\"}>"]`},
		{"", `value = gen.json({"w": gen.file("words.txt")})`, `-|{"w":"one"} -|{"w":"\"two\""}`},
		{"", `value = gen.json({"c": gen.custom(lambda i: ["1", 1, None][i], pool = 3)})`, `-|{"c":"1"} -|{"c":1} -|{"c":null}`},
		{"", `value = gen.custom(lambda i: ["a", 1, None][i], pool = 3)`, `-|a -|1 -|-`},
		{"", `value = gen.template("<{{c}}>", {"c": gen.custom(lambda i: ["a", None][i], pool = 2)})`, `-|<a> -|<>`},
		{"", `value = gen.json([gen.now("unix"), gen.now("unix_ms"), gen.now('%F"%H.%L|%f%%')])`,
			`-|[1800000000,1800000000012,"2027-01-15\"08.012|012345%"]`},
		{"", `value = gen.json([gen.float(-0.05, -0.05), gen.float(1.1, 1.1, decimals = 3), gen.float(7, 7, decimals = 0)])`,
			`-|[-0.05,1.100,7]`},
		{"", `value = gen.pick([gen.json({"a": gen.filler()}, size = "12B")])`, `-|{"a":"_wat"}`},
		{rows, `key = row["city"], value = gen.json({"n": gen.seq(), "who": row["name"], "age": row["age"]}), headers = {"h": row["age"]}`,
			`Köln|{"n":0,"who":"Ann_\"A\"","age":31}|31 007|{"n":1,"who":"Bo","age":null}|-`},
		{rows, `value = gen.json(dict(row, age = gen.seq()))`,
			`-|{"name":"Ann_\"A\"","age":0,"city":"Köln"} -|{"name":"Bo","age":1,"city":"007"}`},
		{rows, `value = gen.template("{{a}},{{b}}", {"a": row["name"], "b": row["age"]})`, `-|Ann_"A",31 -|Bo,`},
		{rows, `value = gen.avro("text.avsc", row["city"]), key = row["name"]`, `Ann_"A"|"Köln" Bo|"007"`},
		{"", `value = gen.json({"data": gen.avro("text.avsc", gen.pick(["hi"]))})`,
			`-|{"data":"` + base64.StdEncoding.EncodeToString([]byte("\x04hi")) + `"}`},
	} {
		want := strings.Fields(c.want)
		s, err := evaluate(t, recordFiles, c.setup, c.args)
		for i, got := range sampled(t, s, err, len(want)) {
			if strings.ReplaceAll(got, " ", "_") != want[i] {
				t.Errorf("%s: record %d is %s, want %s", c.args, i, got, want[i])
			}
		}
	}
}

func TestSharedValuesAgree(t *testing.T) {
	for _, c := range []struct{ setup, args, pattern string }{
		{`id = gen.shared(gen.uuid())`, `key = id, value = gen.json({"id": id, "url": gen.template("/{{id}}", {"id": id})}), headers = {"id": id}`,
			`^(.+)\|{"id":"(.+)","url":"/(.+)"}\|(.+)$`},
		{`o = gen.json({"c": {"id": gen.int(1, 1 << 40)}})`, `key = o["c"]["id"], value = o`, `^(\d+)\|{"c":{"id":(\d+)}}$`},
		{`b = gen.shared(gen.bytes("60B"))`, `value = b, headers = {"b": b}`, `^-\|(.{60})\|(.{60})$`},
		// Without sharing, these values would come from a pool.
		{`o = gen.avro("id.avsc", {"id": gen.int(1, 1 << 40)})`, `key = o["id"], value = o`, `^(\d+)\|{"id":(\d+)}$`},
		{`o = gen.json({"id": gen.int(1, 1 << 40)})`, `key = o["id"], value = gen.avro("id.avsc", o)`, `^(\d+)\|{"id":(\d+)}$`},
		{`o = gen.avro("id.avsc", gen.json({"id": gen.int(1, 1 << 40)}))`, `key = gen.avro("id.avsc", gen.json({"id": o["id"]})), value = o`,
			`^{"id":(\d+)}\|{"id":(\d+)}$`},
	} {
		s, err := evaluate(t, recordFiles, c.setup, c.args)
		lines := sampled(t, s, err, 50)
		for _, line := range lines {
			if m := regexp.MustCompile(c.pattern).FindStringSubmatch(line); m == nil || distinct(m[1:]) != 1 {
				t.Fatalf("%s: the uses differ in %s", c.args, line)
			}
		}
		if distinct(lines) != len(lines) || len(s.Notes) > 0 {
			t.Errorf("%s: %d distinct records of %d, and the notes %v", c.args, distinct(lines), len(lines), s.Notes)
		}
	}
}

func TestOtherValuesAreIndependent(t *testing.T) {
	files := map[string]string{"text.avsc": `"string"`, "s.json": `{"properties": {"a": {}, "b": {}}}`}
	for _, value := range []string{
		`gen.json([gen.shared(gen.uuid()), gen.shared(gen.uuid()), gen.uuid()])`,
		`gen.json([gen.avro("text.avsc", gen.uuid()), gen.avro("text.avsc", gen.uuid())])`,
		`gen.schema("s.json", {"a": gen.uuid(), "b": gen.uuid()})`,
	} {
		s, err := evaluate(t, files, "", "key = gen.shared(gen.uuid()), value = "+value)
		ids := regexp.MustCompile(`[\w+/-]{36,}`).FindAllString(strings.Join(sampled(t, s, err, 10), " "), -1)
		if len(ids) < 30 || distinct(ids) != len(ids) {
			t.Errorf("%s repeats IDs: %s", value, ids)
		}
	}
}

func TestWeightsAndFloats(t *testing.T) {
	for _, pick := range []string{`gen.pick({"a": 70, "b": 30, "c": 0})`, `gen.pick(["c", "b", "a"], weights = [0, 0.3, 0.7])`} {
		s, err := evaluate(t, nil, "", `value = gen.json([`+pick+`, gen.float(0.99, 1.1)])`)
		const n = 10_000
		counts, prices := map[any]float64{}, map[float64]bool{}
		for _, line := range sampled(t, s, err, n) {
			var pair []any
			if err := json.Unmarshal([]byte(line[2:]), &pair); err != nil {
				t.Fatal(err)
			}
			counts[pair[0]]++
			prices[pair[1].(float64)] = true
		}
		if math.Abs(counts["a"]/n-0.7) > 0.02 || counts["a"]+counts["b"] != n {
			t.Errorf("%s picked %v", pick, counts)
		}
		if len(prices) != 12 || !prices[0.99] || !prices[1.1] {
			t.Errorf("prices %v, want each cent from 0.99 to 1.10", prices)
		}
	}
}

func TestGeneratorNeverBecomesConstant(t *testing.T) {
	const text, asJSON = "use gen.template", "gen.json"
	for _, c := range []struct{ setup, args, want string }{
		{"", `value = gen.json({"id": "order-%s" % gen.seq()})`, text},
		{"", `value = gen.json({"order-%r" % gen.seq(): 1})`, text},
		{"", `key = gen.template("k-{}".format(gen.int(1, 9)))`, text},
		{"", `headers = {"id": str(gen.uuid())}`, text},
		{`short = str(gen.uuid())[:8].upper()`, `headers = {"id": short}`, text},
		{`id = "o-%s" % gen.pick(["a"])` + "\nprint(id)", `value = gen.json([id])`, text},
		{"", `value = gen.custom(lambda i: "%s" % [gen.uuid()])`, text},
		{"", `value = gen.json(["order-" + gen.seq()])`, "gen.template("},
		{"", `value = gen.json([gen.int(1, 9) * 100])`, "gen.custom"},
		{"", `value = gen.custom(lambda i: {"id": gen.uuid()})`, asJSON},
		{"", `value = gen.custom(lambda i: gen.uuid())`, asJSON},
		{"", `headers = {"h": json.encode({"id": gen.uuid()})}`, asJSON},
		{"", `value = gen.json(dict(gen.file("people.csv"), id = 1))`, "pass json = True"},
		{"", `key = gen.file("people.csv", json = True)["nane"]`, `did you mean "name"?`},
		{`o = gen.json({"id": gen.int(1, 9)})`, `key = o["id"], value = gen.avro("id.avsc", o, pool = 5)`, "remove pool"},
		{`o = gen.pick([gen.avro("id.avsc", gen.json({"id": 1}))])`, `key = o["id"], value = o`, "cannot be shared"},
		{"", `value = gen.json([1 if gen.pick([True, False]) else 2])`, "this condition"},
		{`n = gen.int(1, 2)`, `value = gen.json([1 == n])`, "this condition"},
		{`row = gen.file("people.csv", json = True)`, `value = gen.json([row["city"] != "Köln"])`, "this condition"},
		{"def f():\n  vip = gen.pick([True, False])\n  if not vip:\n    pass", "", "this condition"},
		{"", `value = gen.now("epoch")`, `"unix_ms"`},
		{"", `value = gen.now("%Q")`, "%Q is not supported"},
		{"", `value = gen.float(0.001, 0.009)`, "too few"},
		{"", `value = gen.pick([1, 2], weights = [1])`, "one weight for each"},
		{"", `value = gen.pick({"a": 0})`, "all weights are 0"},
	} {
		if _, err := evaluate(t, recordFiles, c.setup, c.args); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", c.args, err, c.want)
		}
	}
	const described = `
for v in [gen.bytes("1KiB"), gen.json({"id": gen.seq()})]:
    print("trying %s" % v, v)
    scenario(str(v), produce("u", value = v), rate = 5, duration = "5s")`
	if _, err := evaluate(t, nil, described, ""); err != nil {
		t.Errorf("a generator in a message or a scenario's name: %v", err)
	}
}

func TestNotesOnWhatHasNoEffect(t *testing.T) {
	for _, c := range []struct{ setup, args, want string }{
		{`id = gen.uuid()`, `value = gen.json({"id": id}), headers = {"id": id}`, "gen.shared"},
		{`n = gen.int(1, 9)`, `value = gen.template("{{n}} {{n}}", {"n": n})`, "gen.shared"},
		{`item = {"n": gen.int(1, 9)}`, `value = gen.json([item, item])`, ""},
		{`consume("t", group = "g")`, "", "consume(…) has no effect"},
		{`(consume("t"), watch("g"))`, "", "watch(…) has no effect"},
		{`optional = consume("t")`, "", ""},
		{"", `value = gen.json({"id": "order-{{seq}}"})`, "{{seq}} is sent as it is written"},
		{"", `value = gen.template("order-{uuid}")`, `gen.template("{{uuid}}")`},
		{"", `headers = {"at": "{{now}}"}`, "{{now}} is sent"},
		{"", `value = gen.template("order-{{seq}}")`, ""},
		// These conditions ask whether there is a generator.
		{"k = None\nif True:\n  k = gen.int(1, 9)", `key = k if k else None`, ""},
		{"k = gen.int(1, 9)\ndef f(k):\n  return k if k else gen.seq()", `key = f(k) if k != None else None`, ""},
	} {
		s, err := evaluate(t, nil, c.setup, c.args)
		if got := fmt.Sprint(s.Notes); err != nil || !strings.Contains(got, c.want) || (c.want == "" && len(s.Notes) > 0) {
			t.Errorf("%s: notes %s and error %v, want %q", c.setup, got, err, c.want)
		}
	}
}

// nestedRecord has a key, a header and a nested JSON value that share an ID.
const nestedRecord = `
id = gen.shared(gen.uuid())
item = {"sku": gen.template("sku-{{n}}", {"n": gen.int(1, 99999)}), "count": gen.int(1, 9), "price": gen.float(0.99, 499.99)}
scenario("s", rate = 5, duration = "5s", *[produce("t", key = id, headers = {"trace": id}, value = gen.json({
    "id": id,
    "number": gen.template("order-{{seq}}"),
    "at": gen.now("unix_ms"),
    "customer": {"id": gen.int(1, 100000), "address": {"country": gen.pick({"de": 70, "fr": 20, "jp": 10}), "street": gen.text("24B")}},
    "items": [item, item, item],
}))])`

// nestedRecords returns a function that generates one nestedRecord, and returns its length.
func nestedRecords(t testing.TB) func() int {
	s, err := Load(context.Background(), Options{Path: "x.star", Source: []byte(nestedRecord)})
	if err != nil {
		t.Fatal(err)
	}
	r, err := gen.NewRecords(&s.Plan.Scenarios[0].Produce[0], 1, 0, 0, 1)
	if err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 0, 1024)
	return func() int {
		r.Begin(0)
		buf, _ = r.Keys.Append(buf[:0], gen.SampleTime)
		buf = r.Headers[0].Append(r.Values.Append(buf, gen.SampleTime), gen.SampleTime)
		return len(buf)
	}
}

func TestNestedRecordDoesNotAllocate(t *testing.T) {
	next := nestedRecords(t)
	if n := testing.AllocsPerRun(1000, func() { next() }); n != 0 {
		t.Errorf("%v allocations per record, want none", n)
	}
}

func BenchmarkNestedRecord(b *testing.B) {
	next := nestedRecords(b)
	b.SetBytes(int64(next()))
	b.ReportAllocs()
	for b.Loop() {
		next()
	}
}
