package script

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/gen"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestReplayIsRefusedWithAdvice(t *testing.T) {
	dir := t.TempDir()
	lines := `{"topic":"a","partition":0,"ts":1,"payload":"{\"id\":1}"}` + "\n" + `{"topic":"b","partition":0,"ts":2,"payload":"x"}`
	if err := os.WriteFile(filepath.Join(dir, "c"), []byte(lines), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		`replay("../c")`:               "--allow-read",
		`replay(".")`:                  "is not a file",
		`replay("c", to = "t")`:        "give each one to send its destination",
		`replay("c", to = {"z": "t"})`: `no records of topic "z"`,
		`replay("c", speed = 0)`:       "a number above 0",
		`replay("c", speed = 2), rate = 5, duration = "1s"`: "given twice",
		`replay("c"), produce("t")`:                         "needs its own rate",
		`replay("c", speed = "max"), produce("t")`:          "a scenario beside it",
		`replay("c"), arrivals = "poisson"`:                 "the capture sets the pace",
		`replay("c"), executor = records(5)`:                "proportions",
		`replay("c", fields = {"id": 2})`:                   "topic b are not JSON",
		`replay("c", to = {"a": "t"}, fields = {"ID": 2})`:  `no captured value has the field "ID"`,
	} {
		_, err := Load(t.Context(), Options{Path: filepath.Join(dir, "x.star"), Source: []byte(`scenario("s", ` + args + ")")})
		if !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", args, err, want)
		}
	}
}

func TestRepliesMatchByACapturedHeader(t *testing.T) {
	path := filepath.Join(t.TempDir(), "c")
	if err := os.WriteFile(path, []byte(`{"topic":"a","partition":0,"ts":1,"headers":["id","7"],"payload":"x"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	source := `scenario("s", replay("c"), replies("b", match = "header:id"))`
	if _, err := Load(t.Context(), Options{Path: path + ".star", Source: []byte(source)}); err != nil {
		t.Error(err)
	}
}

func TestReplayReplacesFieldsWithASchema(t *testing.T) {
	const id = "\x00\x00\x00\x00\x07"
	for kind, c := range map[string]struct{ schema, before, after string }{
		"avro": {`{"type":"record","name":"R","fields":[{"name":"user","type":["null","string"]},{"name":"n","type":"int"}]}`,
			"\x02\x06ada\x04", "\x02\x02x\x04"},
		"protobuf": {`syntax = "proto3"; message R { string user = 1; }`, "\x00\x0a\x03ada", "\x00\x0a\x01x"},
		"json":     {`{"type":"object"}`, `{"user":"ada"}`, `{"user":"x"}`},
	} {
		other, path := "\x00\x00\x00\x00\x08\x02\x06ada\x04", filepath.Join(t.TempDir(), "c")
		const line = `{"topic":"a","partition":0,"ts":1,"payload":%s}` + "\n"
		if err := os.WriteFile(path, fmt.Appendf(nil, line+line, gen.Quote([]byte(id+c.before)), gen.Quote([]byte(other))), 0o600); err != nil {
			t.Fatal(err)
		}
		load := func(user string) (*Script, error) {
			return Load(t.Context(), Options{Path: path + ".star", Subjects: []plan.Subject{{Name: "v", ID: 7, Kind: kind, Text: c.schema}},
				Source: []byte(`scenario("s", replay("c", schema = gen.schema(subject = "v"), fields = {"user": ` + user + `}))`)})
		}
		if _, err := load("[1]"); kind != "json" && !strings.Contains(fmt.Sprint(err), "does not match the schema") {
			t.Errorf("%s: a list for a string: %v", kind, err)
		}
		s, err := load(`"x"`)
		if err != nil {
			t.Fatal(err)
		}
		records, err := gen.NewRecords(&s.Plan.Scenarios[0].Produce[0], 1, 0, 0, 1)
		if err != nil {
			t.Fatal(err)
		}
		for missed, want := range []string{id + c.after, other} {
			if got := records.Values.Append(nil, 0); string(got) != want || records.Unreplaced(0) != int64(missed) {
				t.Errorf("%s: got %q, want %q", kind, got, want)
			}
			records.Capture().Advance()
		}
	}
}
