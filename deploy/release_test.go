package deploy

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"
)

// extras is the directory of files that are generated only for a release.
const extras = "bin/extras/"

// A release contains everything that `make build` builds, with the same flags.
func TestRelease(t *testing.T) {
	var r struct {
		Builds []struct {
			Main, Binary  string
			Tags, Ldflags []string
		}
		Archives []struct{ Files []struct{ Src string } }
		Nfpms    []struct {
			Bindir   string
			Contents []struct{ Src string }
		}
		Before struct{ Hooks []string }
	}
	if err := yaml.Unmarshal([]byte(text(t, "../.goreleaser.yaml")), &r); err != nil {
		t.Fatal(err)
	}
	makefile := text(t, "../Makefile")
	var released []string
	for _, b := range r.Builds {
		if _, err := os.Stat(filepath.Join("..", b.Main, "main.go")); err != nil {
			t.Errorf("%s: %v", b.Binary, err)
		}
		if !slices.Equal(b.Tags, []string{variable(t, makefile, "TAGS")}) ||
			!strings.Contains(strings.Join(b.Ldflags, " "), variable(t, makefile, "LDFLAGS")) {
			t.Errorf("%s is built with tags %v and %v, unlike by make", b.Binary, b.Tags, b.Ldflags)
		}
		released = append(released, b.Main)
	}
	made := strings.Fields(variable(t, makefile, "PROGRAMS"))
	if len(made) < 5 {
		t.Errorf("make build makes only %v: has the form of the Makefile changed?", made)
	}
	for _, main := range made {
		if !slices.Contains(released, main) {
			t.Errorf("make build makes %s, which is not released", main)
		}
	}
	var packed, packaged []string
	for _, c := range r.Nfpms[0].Contents {
		if program, link := strings.CutPrefix(c.Src, r.Nfpms[0].Bindir+"/"); link {
			if !slices.ContainsFunc(released, func(main string) bool { return filepath.Base(main) == program }) {
				t.Errorf("%s is linked, and not released", program)
			}
			continue
		}
		packaged = append(packaged, c.Src)
	}
	for _, a := range r.Archives {
		for _, f := range a.Files {
			packed = append(packed, f.Src)
		}
	}
	hooks := strings.Join(r.Before.Hooks, "\n")
	for _, files := range [][]string{packed, packaged} {
		if !slices.Contains(files, "LICENSE") || !slices.Contains(files, extras+"LICENCES") || !strings.Contains(hooks, extras+"LICENCES") {
			t.Errorf("the licences are not in %v", files)
		}
	}
	for _, pattern := range slices.Concat(packed, packaged) {
		if strings.HasPrefix(pattern, extras) { // made by the hooks
			continue
		}
		if there, err := filepath.Glob(filepath.Join("..", pattern)); len(there) == 0 || strings.Contains(pattern, "**") {
			t.Errorf("%s names nothing, or not what it looks like: %v", pattern, err)
		}
	}
	for _, what := range []string{"scripts/*.star", "scripts/lib/*.star", "deploy/*.service", "deploy/*.yml",
		"deploy/*.yaml", "deploy/*.json", "deploy/grafana/*"} {
		files, err := filepath.Glob(filepath.Join("..", what))
		if err != nil || len(files) == 0 {
			t.Errorf("%s: %v", what, err)
		}
		for _, f := range files {
			name := strings.TrimPrefix(f, "../")
			if !matches(packed, name) || strings.HasPrefix(name, "scripts/") && !matches(packaged, name) {
				t.Errorf("%s is not released", name)
			}
		}
	}
}

// matches reports whether a pattern matches the file.
func matches(patterns []string, name string) bool {
	return slices.ContainsFunc(patterns, func(p string) bool {
		ok, err := filepath.Match(p, name)
		return ok && err == nil
	})
}

// variable returns the value of a Makefile variable.
func variable(t *testing.T, makefile, name string) string {
	t.Helper()
	m := regexp.MustCompile(`(?m)^` + name + `\s*:?=\s*(.*)$`).FindStringSubmatch(makefile)
	if m == nil {
		t.Fatalf("the Makefile has no %s", name)
	}
	return strings.TrimSpace(m[1])
}

var (
	target = regexp.MustCompile(`(?m)^([a-z][a-z0-9-]*):`)
	asked  = regexp.MustCompile("(?m)(?:^|[`\\s])make((?: -C \\S+)?(?: [a-z][a-z0-9-]*)+)")
)

// Every make target that the workflows, .ci/run and the guides use exists.
func TestMakeTargets(t *testing.T) {
	there := map[string]bool{}
	for _, m := range target.FindAllStringSubmatch(text(t, "../Makefile")+text(t, "../bench/suites.mk")+text(t, "../bench/compare.mk"), -1) {
		there[m[1]] = true
	}
	files, err := filepath.Glob("../.github/workflows/*.yml")
	if err != nil {
		t.Fatal(err)
	}
	for _, pattern := range []string{"../*.md", "../docs/*.md", "../docs/*/*.md", "../.ci/run"} {
		matches, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, matches...)
	}
	// --help is prose, not a command line
	files = slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "cli.md") })
	names := 0
	for _, f := range files {
		inCode := text(t, f)
		if filepath.Ext(f) == ".md" {
			inCode = codeOf(inCode)
		}
		for _, m := range asked.FindAllStringSubmatch(inCode, -1) {
			for _, name := range strings.Fields(m[1]) {
				if name == "-C" || strings.Contains(name, "/") {
					continue
				}
				names++
				if !there[name] {
					t.Errorf("%s uses `make %s`, which does not exist", f, name)
				}
			}
		}
	}
	if names < 15 {
		t.Errorf("only %d targets are used", names)
	}
}

// codeOf returns the code spans and blocks of a Markdown text.
func codeOf(markdown string) string {
	var code []string
	for i, part := range strings.Split(markdown, "```") {
		if i%2 == 1 {
			code = append(code, part)
			continue
		}
		code = append(code, regexp.MustCompile("`[^`\n]+`").FindAllString(part, -1)...)
	}
	return strings.Join(code, "\n")
}

// TestWorkflowsGo: every workflow uses the newest patch release of the Go version in go.mod. With go-version-file,
// setup-go would install exactly the patch release named there, without later security fixes.
func TestWorkflowsGo(t *testing.T) {
	minor := regexp.MustCompile(`(?m)^go (\d+\.\d+)`).FindStringSubmatch(text(t, "../go.mod"))[1]
	seen := 0
	err := filepath.WalkDir("../.github/workflows", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		seen++
		s := text(t, name)
		if strings.Count(s, "actions/setup-go@") != strings.Count(s, "go-version: "+minor+".x\n          check-latest: true") {
			t.Errorf("%s: a step does not set up the newest Go %s", name, minor)
		}
		return nil
	})
	if err != nil || seen < 4 {
		t.Errorf("%d workflows, %v", seen, err)
	}
}

// A module that imports brokertest inherits every requirement of go.mod.
func TestGoModHasNoTools(t *testing.T) {
	if regexp.MustCompile(`(?m)^tool\b`).MatchString(text(t, "../go.mod")) {
		t.Error("go.mod names a tool: move it to tools/dev/go.mod")
	}
}
