package script

import (
	"bytes"
	"compress/flate"
	"errors"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestPlainAndRealisticValues(t *testing.T) {
	for args, pattern := range map[string]string{
		`value = {"id": gen.seq(), "tags": ["a"]}`:               `-\|{"id":\d+,"tags":\["a"\]}`,
		`value = '{"type": "ping"}', key = "EUR"`:                `EUR\|{"type": "ping"}`,
		`value = "null", key = {"id": 1}`:                        `{"id":1}\|null`,
		`value = b"\x00\x01", key = ""`:                          `\|\x00\x01`,
		`value = [gen.bool(1.0), gen.bool("0%")]`:                `-\|\[true,false\]`,
		`value = [gen.name(), gen.name("last")]`:                 `-\|\["[A-Z]\w+ [A-Z]\w+","[A-Z]\w+"\]`,
		`key = gen.email(), value = [gen.email("a.b")]`:          `[a-z]+\.[a-z]+\d+@example\.\w+\|\["[\w.]+@a\.b"\]`,
		`value = gen.list({"n": gen.int(1, 9)}, 2)`:              `-\|\[{"n":\d},{"n":\d}\]`,
		`value = None, key = "k"`:                                `k\|-`,
		`value = gen.seq(start = 700)`:                           `-\|7\d\d`,
		`key = gen.int32(258), value = gen.int64(1 << 56)`:       `\x00\x00\x01\x02\|\x01\x00{7}`,
		`key = keys.zipf(9, format = "int64"), value = "v"`:      `\x00{7}[\x00-\x08]\|v`,
		`key = keys.uniform(9, format = "int32"), value = "v"`:   `\x00{3}[\x00-\x08]\|v`,
		`key = keys.sequential(format = "decimal"), value = "v"`: `\d+\|v`,
		`key = gen.int32(row["age"]), value = row["city"]`:       `\x00{3}\x1f\|Köln|-\|007`,
	} {
		s, err := evaluate(t, recordFiles, `row = gen.file("people.csv", json = True)`, args)
		for _, line := range sampled(t, s, err, 20) {
			if !regexp.MustCompile("^(" + pattern + ")$").MatchString(line) {
				t.Fatalf("%s: got %q", args, line)
			}
		}
	}
	s, err := evaluate(t, nil, "", `value = gen.list(1, min = 0, max = 2)`)
	if got := slices.Compact(slices.Sorted(slices.Values(sampled(t, s, err, 50)))); fmt.Sprint(got) != "[-|[1,1] -|[1] -|[]]" {
		t.Errorf("lists of 0 to 2 items: %s", got)
	}
}

func TestDoubtfulValuesAreRefusedWithAdvice(t *testing.T) {
	for args, want := range map[string]string{
		`value = "1KiB"`:                        "can be a size or a constant",
		`value = 1024`:                          "can be a size or a constant",
		`value = lambda i: i`:                   "gen.custom",
		`key = ["a", "b"]`:                      "gen.pick",
		`key = 1000`:                            "a number of keys or one key",
		`key = gen.int64(gen.uuid())`:           "not a 64-bit integer",
		`key = gen.int32(1 << 31)`:              "not a 32-bit integer",
		`value = {"id": gen.int64(1)}`:          "must be a whole key",
		`key = gen.shared(gen.int64(1))`:        "must be a whole key",
		`value = gen.email('a"b')`:              "not a domain name",
		`value = gen.list(1, min = 3, max = 2)`: "2 is less than 3",
		`value = "a" if gen.bool() else "b"`:    "the same for every record",
		`value = gen.list(gen.uuid(), 0, max = 40000), batch = "1MiB"`: "does not fit into a batch",
		`value = gen.list(gen.list(1, 99999), 99999)`:                  "of them exceed",
	} {
		if _, err := evaluate(t, nil, "", args); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestPaddingCompressesLikeText(t *testing.T) {
	ratio := func(value string) float64 {
		s, err := evaluate(t, nil, `load("@std/payloads.star", "log_line", "order_event")`, "value = "+value)
		text := strings.Join(sampled(t, s, err, 100), "")
		var packed bytes.Buffer
		w, _ := flate.NewWriter(&packed, flate.DefaultCompression)
		w.Write([]byte(text))
		w.Close()
		return float64(len(text)) / float64(packed.Len())
	}
	text := ratio(`gen.text("1KiB")`)
	for _, value := range []string{`gen.json({"id": gen.uuid()}, size = "1KiB")`, `order_event("1KiB")`, `log_line()`, `log_line("4KiB")`} {
		if got := ratio(value); math.Abs(got/text-1) > 0.25 {
			t.Errorf("%s compresses %.1f-fold, and text %.1f-fold", value, got, text)
		}
	}
}

func TestWhichFlowsOrderTheirRows(t *testing.T) {
	for args, want := range map[string]bool{
		`value = row, key = row["name"]`:                                true,
		`value = row, key = "all"`:                                      true,
		`value = row, key = gen.file("words.txt")`:                      true,
		`value = gen.avro("text.avsc", row["city"]), key = row["name"]`: true,
		`value = row`:                          false,
		`value = row, key = gen.uuid()`:        false,
		`key = row["name"]`:                    false,
		`value = dict(row, id = id), key = id`: false,
	} {
		s, err := evaluate(t, recordFiles, `row, id = gen.file("people.csv", json = True), gen.uuid()`, args)
		if err != nil || s.Plan.Scenarios[0].Produce[0].OrdersRows() != want {
			t.Errorf("%s: want %t; error %v", args, want, err)
		}
	}
}

func TestOnlyANamedSeedRepeatsRecords(t *testing.T) {
	s, err := evaluate(t, nil, `
for name, seed in [("a", {}), ("b", {"seed": 1}), ("c", {"seed": 1})]:
    scenario(name, produce("t"), rate = 1, duration = "1s", **seed)`, "")
	if err != nil {
		t.Fatal(err)
	}
	var seeds []uint64
	for _, sc := range s.Plan.Scenarios {
		seeds = append(seeds, sc.RecordSeed())
	}
	if seeds[0] != 1 || seeds[1] != seeds[2] || len(slices.Compact(slices.Sorted(slices.Values(seeds)))) != 3 {
		t.Errorf("the seeds are %v", seeds)
	}
}

func TestListOfTopics(t *testing.T) {
	s, err := evaluate(t, nil, `both = ["a", topic("b", partitions = 2)]
scenario("both", produce(both, rate = 100, key = gen.uuid()), consume(both, group = "g"), duration = "1s")`, "")
	if err != nil {
		t.Fatal(err)
	}
	p, c := s.Plan.Scenarios[0].Produce, s.Plan.Scenarios[0].Consume
	if len(p) != 2 || len(c) != 2 || p[0].Topic.Name != "a" || p[1].Rate != 50 || c[1].Topic.Partitions != 2 {
		t.Fatalf("produce %+v\nconsume %+v", p, c)
	}
	if p[0].Key.Value == p[1].Key.Value {
		t.Error("the topics share a key generator, so they would share a schema ID")
	}
	for list, want := range map[string]string{`[]`: "is empty", `["a", "a"]`: "listed twice", `["a", 1]`: "topic[1]"} {
		if _, err := evaluate(t, nil, "produce("+list+")", ""); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: %v", list, err)
		}
	}
}

func TestAllowRead(t *testing.T) {
	root := t.TempDir()
	for _, dir := range []string{"scripts", "data", "data2"} {
		if err := errors.Join(os.Mkdir(root+"/"+dir, 0o755), os.WriteFile(root+"/"+dir+"/rows", []byte(`"int"`), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("../data/rows", root+"/scripts/link"), os.Symlink("../data2/rows", root+"/data/link")); err != nil {
		t.Fatal(err)
	}
	for value, inData := range map[string]bool{
		`gen.file("../data/rows")`: true, `gen.file("../data")`: true, `gen.file("link")`: true,
		`gen.file("` + root + `/data/rows")`: true, `gen.avro("../data/rows", gen.seq())`: true,
		`gen.file("../data2/rows")`: false, `gen.file("../data/link")`: false,
	} {
		for _, allowed := range [][]string{nil, {root + "/data"}} {
			source := `scenario("s", produce("t", value = ` + value + `), rate = 1, duration = "1s")`
			_, err := Load(t.Context(), Options{Path: root + "/scripts/x.star", Source: []byte(source), AllowRead: allowed})
			if want := inData && allowed != nil; want != (err == nil) || (!want && !strings.Contains(err.Error(), "--allow-read")) {
				t.Errorf("%s with %q: %v", value, allowed, err)
			}
		}
	}
}

func TestRecordsCountsRows(t *testing.T) {
	const rows = "row = gen.custom(lambda i: i + 1, pool = 7)\n"
	list := scenariosOf(t, rows+`
scenario("fast", produce("t", value = row), executor = records(row))
scenario("paced", produce("t", value = row), executor = records(row), rate = "5/s")`)
	if fast, paced := list[0], list[1]; fast.Executor.Records != 7 || paced.Count != 7 || fast.SendsProbes(0) || paced.SendsProbes(0) {
		t.Errorf("got %d and %d records, want 7 without probes", fast.Executor.Records, paced.Count)
	}
	for args, want := range map[string]string{
		`produce(["a", "b"], value = row), executor = records(row)`: "a scenario of its own",
		`produce("a"), executor = records(gen.uuid())`:              "has no rows to count",
	} {
		_, err := Load(t.Context(), Options{Path: "x.star", Source: []byte(rows + `scenario("s", ` + args + ")")})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestPlanNamesTombstones(t *testing.T) {
	var chart strings.Builder
	s := load(t, `scenario("s", produce("t", key = "k", value = None), produce("u", value = "null"), rate = 2, duration = "1s")`)
	err := s.Plan.Chart(&chart, 100)
	if err != nil || !strings.Contains(chart.String(), "t: 1 producer of tombstones") || strings.Count(chart.String(), "tombstones") != 1 {
		t.Errorf("%v: %s", err, &chart)
	}
}
