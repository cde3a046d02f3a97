package main

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/tools/testenv"
)

func TestIDsAreNewUnlessASeedIsGiven(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	path := filepath.Join(t.TempDir(), "ids.star")
	const source = `
scenario("new", produce("t", value = gen.uuid()), executor = records(9))
scenario("same", produce("t", value = gen.uuid()), executor = records(4), seed = 7)`
	if err := os.WriteFile(path, []byte(source), 0o600); err != nil {
		t.Fatal(err)
	}
	run := func(flags ...string) (ids map[string]bool, seeds [][]string) {
		c, ids := newTopicCluster(t), map[string]bool{}
		var out bytes.Buffer
		execute(t.Context(), append([]string{"run", path, "-q", "--brokers", c.ListenAddrs()[0], "--out", t.TempDir()}, flags...), &out, t.Output())
		for _, r := range c.records() {
			ids[string(r.Value)] = true
		}
		return ids, regexp.MustCompile(`--seed (\d+) repeats`).FindAllStringSubmatch(out.String(), -1)
	}
	// Each scenario also sends one probe.
	first, seeds := run()
	if len(first) != 10+5 || len(seeds) != 1 {
		t.Fatalf("%d IDs, seeds %q", len(first), seeds)
	}
	if again, _ := run("--seed", seeds[0][1]); !maps.Equal(first, again) {
		t.Errorf("the printed seed gave %v, want %v", again, first)
	}
	all, seeds := run("--repeat", "2")
	maps.Copy(all, first)
	if len(all) != 3*10+5 || len(seeds) != 2 {
		t.Errorf("three runs sent %d different IDs, and the last two printed %q", len(all), seeds)
	}
	if ids, seeds := run("--repeat", "2", "--seed", "0"); len(ids) != 10+5 || len(seeds) != 0 {
		t.Errorf("two runs with one seed sent %d different IDs, and printed %q", len(ids), seeds)
	}
}

func TestSegmentsShareTheirRunSeed(t *testing.T) {
	seed := func(index int, runID uint64) uint64 {
		return (&runOptions{Segment: workload.Segment{Index: index, Of: 2}, RunID: runID}).runSeed()
	}
	if seed(1, 5) != seed(2, 5) || seed(1, 5) == seed(1, 7) {
		t.Error("the seed of a segment must follow from the run's ID alone")
	}
}
