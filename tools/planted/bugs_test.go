package planted

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// tables has all plans, by the name of their subtest of TestPlanted.
var tables = []struct {
	name  string
	plans []plan
}{
	{"safeguards", safeguards},
	{"deletions", slices.Concat(retention, compaction, recovery, tiers, topics, coordinators)},
	{"disk", diskRules},
	{"drills", drills},
	{"flushes", flushes},
	{"gate", gate},
	{"simulations", simulations},
	{"unsimulated", unsimulated},
}

// plan is a test, and the bugs that it must find one at a time.
type plan struct {
	test test
	bugs []bug
}

// test says how to run a test, and how it fails when it finds a bug.
type test struct {
	pkg     string         // directory in the repository
	run     string         // pattern for -run, which spells out the names of the test functions
	flags   []string       // further arguments of go test
	quick   bool           // run with the seeds and sizes of `make test`, even at night
	failure *regexp.Regexp // matches the line of output that reports the bug
}

// bug is a change of the source.
type bug struct {
	name  string
	edits []edit
}

// edit replaces text that occurs once in a file. The path is relative to the repository.
type edit struct{ file, old, new string }

// anyFailure matches a failed test or a failed assertion of the product, but not a build error.
var anyFailure = regexp.MustCompile(`(?m)^(--- FAIL|panic): .*`)

// unit returns a test of `make test`, for which any failure counts.
func unit(pkg, name string) test {
	return test{pkg: pkg, run: "^" + name + "$", quick: true, failure: anyFailure}
}

// sources returns the edited text of the bug's files, by absolute path.
func (b bug) sources() (map[string]string, error) {
	texts := map[string]string{}
	for _, e := range b.edits {
		if strings.HasSuffix(e.file, "_test.go") {
			return nil, fmt.Errorf("%s does not ship", e.file)
		}
		path := filepath.Join(testenv.Root(), e.file)
		if _, ok := texts[path]; !ok {
			text, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			texts[path] = string(text)
		}
		if n := strings.Count(texts[path], e.old); n != 1 {
			return nil, fmt.Errorf("%s contains %q %d times, want once: update the planted bug", e.file, e.old, n)
		}
		texts[path] = strings.Replace(texts[path], e.old, e.new, 1)
	}
	return texts, nil
}

var (
	testName     = regexp.MustCompile(`Test\w+`)
	testFunction = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
)

// testsOf returns the names of a package's test functions, whatever their build tags.
func testsOf(t *testing.T, pkg string) map[string]bool {
	paths, err := filepath.Glob(filepath.Join(testenv.Root(), pkg, "*_test.go"))
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, path := range paths {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range testFunction.FindAllSubmatch(text, -1) {
			names[string(match[1])] = true
		}
	}
	return names
}

// TestBugsApply checks that each bug still matches the source, and that its tests exist.
func TestBugsApply(t *testing.T) {
	tests := map[string]map[string]bool{}
	for _, table := range tables {
		for _, p := range table.plans {
			if tests[p.test.pkg] == nil {
				tests[p.test.pkg] = testsOf(t, p.test.pkg)
			}
			for _, name := range testName.FindAllString(p.test.run, -1) {
				if !tests[p.test.pkg][name] {
					t.Errorf("%s: %s has no %s", table.name, p.test.pkg, name)
				}
			}
			for _, b := range p.bugs {
				if _, err := b.sources(); err != nil {
					t.Errorf("%s: %s: %v", table.name, b.name, err)
				}
			}
		}
	}
}
