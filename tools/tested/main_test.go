//go:build e2e

package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// module has tests that pass, skip, fail in a subtest, panic and do not compile.
var module = map[string]string{
	"go.mod": "module example.org/m\n\ngo 1.27\n",
	"a/a_test.go": `package a

import "testing"

func TestGood(t *testing.T) { t.Log("hidden output") }
func TestTool(t *testing.T) { t.Log("looking for it"); t.Skip("promtool is not installed\n(apt-get install prometheus)") }
func TestOther(t *testing.T) { t.Run("x", func(t *testing.T) { t.Skipf("promtool is not installed\n(apt-get install prometheus)") }) }
func TestMute(t *testing.T) { t.SkipNow() }
`,
	"b/b_test.go": `package b

import "testing"

func TestBad(t *testing.T) { t.Run("x", func(t *testing.T) { t.Error("2 is not 3") }) }
`,
	"c/c_test.go": "package c\n\nimport \"testing\"\n\nfunc TestPanic(t *testing.T) { panic(\"out of cheese\") }\n",
	"d/d_test.go": "package d\n\nvar x int = \"text\"\n",
}

// enter creates a module from files and changes into its directory. It returns a function that runs tested.
func enter(t *testing.T, files map[string]string) func(args []string, out, errs io.Writer) (int, error) {
	testenv.Costly(t)
	gotestsum, err := buildGotestsum(testenv.Root())
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOTESTSUM_JSONFILE", "")
	// With an empty build cache, vet would first analyze the standard library.
	t.Setenv("GOFLAGS", os.Getenv("GOFLAGS")+" -vet=off")
	dir := t.TempDir()
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(dir)
	return func(args []string, out, errs io.Writer) (int, error) { return runner{gotestsum, out, errs}.run(args) }
}

func TestReport(t *testing.T) {
	run := enter(t, module)
	for _, c := range []struct {
		packages string
		code     int
		want     []string
		never    string
	}{
		{"./a", 0, []string{"DONE 5 tests, 3 skipped", "skipped 2 tests: promtool is not installed",
			"skipped TestMute: no reason given"}, "hidden output|looking for|FAIL"},
		{"./...", 1, []string{"b_test.go:5: 2 is not 3", "TestBad/x", "panic: out of cheese", `cannot use "text"`},
			"hidden output"},
	} {
		var out, errs strings.Builder
		code, err := run([]string{c.packages}, &out, &errs)
		if code != c.code || err != nil {
			t.Errorf("%s: code %d, %v, %s", c.packages, code, err, errs.String())
		}
		for _, want := range c.want {
			if !regexp.MustCompile(want).MatchString(out.String()) {
				t.Errorf("%s: no %s in\n%s", c.packages, want, out.String())
			}
		}
		if m := regexp.MustCompile(c.never).FindString(out.String()); m != "" {
			t.Errorf("%s: %q in\n%s", c.packages, m, out.String())
		}
	}
}

func TestMaySkip(t *testing.T) {
	run := enter(t, module)
	var out strings.Builder
	if code, err := run([]string{"-may-skip", "promtool", "-skip", "TestMute", "./a"}, &out, &out); code != 0 || err != nil {
		t.Errorf("only allowed skips: code %d, %v\n%s", code, err, out.String())
	}
	code, err := run([]string{"-may-skip", "promtool", "./a"}, &out, &out)
	if code != 1 || err == nil || !strings.HasSuffix(err.Error(), ":\n  no reason given") {
		t.Errorf("another skip: code %d, %v", code, err)
	}
}

func TestOften(t *testing.T) {
	// Use several tests, because a busy machine can make any one of them too slow to be repeated.
	text := "package a\n\nimport \"testing\"\n\nvar runs = map[string]int{}\n\n" +
		"func later(t *testing.T) { if runs[t.Name()]++; runs[t.Name()] > 2 { t.Error(\"not this time\") } }\n"
	for i := range 9 {
		text += fmt.Sprintf("func Test%d(t *testing.T) { later(t) }\n", i)
	}
	run := enter(t, map[string]string{"go.mod": module["go.mod"], "a_test.go": text})
	for often, want := range map[string]int{"2": 0, "4": 1, "many": 2} {
		var out strings.Builder
		code, err := run([]string{"-often", often, "."}, &out, &out)
		if code != want || (err != nil) != (want == 2) || strings.Contains(out.String(), "not this time") != (want == 1) {
			t.Errorf("-often %s: code %d, %v\n%s", often, code, err, out.String())
		}
	}
}

func TestOnly(t *testing.T) {
	const head = "package a\n\nimport \"testing\"\n\n"
	run := enter(t, map[string]string{
		"go.mod":        module["go.mod"],
		"a/a_test.go":   head + "func TestUntagged(t *testing.T) { t.Fail() }\n",
		"a/e2e_test.go": "//go:build e2e\n\n" + head + "func TestTagged(t *testing.T) {}\n",
		"b/b_test.go":   head + "func TestTagged(t *testing.T) { t.Fail() }\n",
	})
	var out strings.Builder
	code, err := run([]string{"-only", "e2e", "-tags", "e2e", "./..."}, &out, &out)
	if code != 0 || err != nil || !strings.Contains(out.String(), "DONE 1 tests in") {
		t.Errorf("code %d, %v\n%s", code, err, out.String())
	}
	if code, err := run([]string{"-only", "e2e", "./b"}, &out, &out); code != 2 || err == nil {
		t.Errorf("without a tagged test: code %d, %v", code, err)
	}
}
