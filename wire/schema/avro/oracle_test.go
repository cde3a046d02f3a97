//go:build clients

package avro

import (
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire/schema/compat"
)

var (
	seedFlag  = flag.Uint64("seed", 0, "seed of the tests against Apache Avro")
	pairsFlag = flag.Int("pairs", 23_000, "pairs of valid schemas in TestAgreesWithApacheAvro")
)

// generator draws a schema. Each choice depends only on the seed and on its place in the schema, unless noise replaces
// it, so two schemas with one seed are versions of each other.
type generator struct {
	seed    uint64
	noise   *rand.Rand
	defined []string
}

func (g *generator) choose(place string, n int) int {
	if g.noise.IntN(25) == 0 {
		return g.noise.IntN(n)
	}
	h := g.seed
	for _, c := range place {
		h = h*1099511628211 ^ uint64(c)
	}
	return rand.New(rand.NewPCG(h, 0)).IntN(n)
}

func (g *generator) pick(place string, options ...string) string {
	return options[g.choose(place, len(options))]
}

func (g *generator) named(place, kind string) map[string]any {
	name := g.pick(place+"n", "A", "B", "C", "D", "E", "F")
	full := g.pick(place+"s", "x.", "y.", "z.") + name
	t := map[string]any{"type": kind, "name": full}
	if g.choose(place+"a", 3) == 0 {
		t["aliases"] = []string{g.pick(place+"1", "A", "B", "x.C", "y.D"), g.pick(place+"2", "E", "z.F")}
	}
	g.defined = append(g.defined, full)
	return t
}

func (g *generator) schema(place string, depth int) any {
	kinds := 12
	if depth == 0 {
		kinds = 6
	}
	switch g.choose(place, kinds) {
	case 0, 1:
		return primitives[g.choose(place+"p", len(primitives))]
	case 2:
		return json.RawMessage(g.pick(place+"l", `{"type": "int", "logicalType": "date"}`, `{"type": "long", "logicalType": "timestamp-millis"}`,
			`{"type": "bytes", "logicalType": "decimal", "precision": 4, "scale": 2}`, `{"type": "bytes", "logicalType": "decimal", "precision": 9}`))
	case 3:
		t := g.named(place, "enum")
		t["symbols"] = strings.Fields(g.pick(place+"y", "P", "P Q", "Q P R", "P R"))
		if g.choose(place+"d", 3) == 0 {
			t["default"] = "P"
		}
		return t
	case 4:
		t := g.named(place, "fixed")
		t["size"] = 1 + g.choose(place+"z", 2)
		return t
	case 5:
		if len(g.defined) == 0 {
			return "int"
		}
		return g.pick(place+"r", g.defined...)
	case 6:
		if g.choose(place+"m", 2) == 0 {
			return map[string]any{"type": "map", "values": g.schema(place+"/", depth-1)}
		}
		return map[string]any{"type": "array", "items": g.schema(place+"/", depth-1)}
	case 7, 8:
		branches := []any{}
		for i := range g.choose(place+"u", 4) {
			branches = append(branches, g.schema(fmt.Sprint(place, "/", i), depth-1))
		}
		return branches
	}
	t, fields := g.named(place, "record"), []any{}
	for _, name := range []string{"a", "b", "c", "d"} {
		if at := place + "/" + name; g.choose(at+"?", 2) == 0 {
			f := map[string]any{"name": name, "type": g.schema(at, depth-1)}
			if g.choose(at+"=", 2) == 0 {
				f["default"] = nil
			}
			// Apache Avro throws an exception for a field that is its own alias; Reads ignores that alias.
			if alias := g.pick(at+"#", "a", "b", "c", "d"); alias != name && g.choose(at+"@", 6) == 0 {
				f["aliases"] = []string{alias}
			}
			fields = append(fields, f)
		}
	}
	t["fields"] = fields
	return t
}

func verdict(reader, writer []byte) string {
	r, err1 := Parse(reader)
	w, err2 := Parse(writer)
	switch {
	case err1 != nil || err2 != nil || r.Validate() != nil || w.Validate() != nil:
		return "invalid"
	case r.Reads(&compat.Check{}, w) != nil:
		return "incompatible"
	}
	return "compatible"
}

// askJava runs a program with Apache Avro, which answers each line with one line.
func askJava(t *testing.T, program string, lines []string) []string {
	t.Helper()
	java := exec.CommandContext(t.Context(), "java", "-cp", filepath.Join(testenv.Root(), "bin/clients/avro/*"), program)
	java.Stdin, java.Stderr = strings.NewReader(strings.Join(lines, "\n")), os.Stderr
	out, err := java.Output()
	answers := strings.Split(strings.TrimSpace(string(out)), "\n")
	if err != nil || len(answers) != len(lines) {
		t.Fatalf("%d answers to %d lines: %v", len(answers), len(lines), err)
	}
	return answers
}

// `make test-clients` installs Apache Avro and runs this test.
func TestAgreesWithApacheAvro(t *testing.T) {
	seed := testenv.Seed(*seedFlag)
	t.Logf("-seed=%d", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	var lines, ours []string
	for valid := 0; valid < *pairsFlag; {
		shape := random.Uint64()
		reader, _ := json.Marshal((&generator{seed: shape, noise: random}).schema("", 3))
		writer, _ := json.Marshal((&generator{seed: shape, noise: random}).schema("", 3))
		if string(reader) == string(writer) {
			continue
		}
		lines, ours = append(lines, fmt.Sprintf("%s\t%s", reader, writer)), append(ours, verdict(reader, writer))
		if ours[len(ours)-1] != "invalid" {
			valid++
		}
	}
	theirs := askJava(t, "testdata/Compatibility.java", lines)
	counts := map[string]int{}
	for i, want := range theirs {
		// Apache Avro throws an exception at an ambiguous alias, even in a branch of a union that plays no part.
		counts[want]++
		if want == "ambiguous" && ours[i] != "invalid" {
			continue
		}
		if ours[i] != want {
			counts["disagreements"]++
			if counts["disagreements"] <= 5 {
				t.Errorf("got %s, want %s:\n%s", ours[i], theirs[i], strings.Replace(lines[i], "\t", "\n", 1))
			}
		}
	}
	t.Log(counts)
	if min(counts["compatible"], counts["incompatible"]) < *pairsFlag/4 {
		t.Error("too few verdicts of one kind for the test to mean much")
	}
}
