package release

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestList(t *testing.T) {
	version, commit := regexp.MustCompile(`^\d+\.\d+(\.\d+)?$`), regexp.MustCompile(`^[0-9a-f]{7,40}$`)
	releases, seen := all(), map[string]bool{}
	for i, r := range releases {
		if !version.MatchString(r.Version) || seen[r.Version] || commit.MatchString(r.Commit) == (i == len(releases)-1) {
			t.Errorf("%+v: want a new version, and a commit unless it is the last", r)
		}
		seen[r.Version] = true
	}
	if got := Commit("0.7"); got != "fc645f23" {
		t.Errorf("0.7 is %s", got)
	}
}

func TestBuild(t *testing.T) {
	const commit = "0123456789ab"
	for module, want := range map[string]string{
		"v0.0.0-20261218174301-" + commit: commit, "v1.2.4-0.20261218174301-" + commit: commit,
		"v1.2.3-pre.0.20261218174301-" + commit + "+dirty": commit, "v1.2.3": "unknown", "(devel)": "unknown",
	} {
		if got := buildOf(&debug.BuildInfo{Main: debug.Module{Version: module}}); got != (Build{"v" + Semantic(), want, false}) {
			t.Errorf("%s: %+v", module, got)
		}
	}
	checkout := &debug.BuildInfo{Settings: []debug.BuildSetting{{Key: "vcs.revision", Value: "abc"}, {Key: "vcs.modified", Value: "true"}}}
	if got := buildOf(checkout); got.Commit != "abc" || !got.Modified {
		t.Errorf("a modified checkout: %+v", got)
	}
	if got := buildOf(nil); got != (Build{"v" + Semantic(), "unknown", false}) {
		t.Errorf("without build information: %+v", got)
	}
}

// Helm and GoReleaser cannot read the list.
func TestCopiesOfTheVersion(t *testing.T) {
	for file, key := range map[string]string{"deploy/helm/streambus/Chart.yaml": "version", ".goreleaser.yaml": "  version_template"} {
		text, err := os.ReadFile(filepath.Join("../..", file))
		if want := key + ": " + Semantic(); err != nil || !strings.Contains(string(text), "\n"+want+"\n") {
			t.Errorf("%s lacks the line %q: %v", file, want, err)
		}
	}
}

// A reader cannot order commits.
func TestPagesNameVersions(t *testing.T) {
	pages, root := 0, os.DirFS("../..")
	err := fs.WalkDir(root, ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() && (path == "bin" || path == ".git" || path == "dist") {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".md") {
			return err
		}
		pages++
		text, err := fs.ReadFile(root, path)
		for _, r := range Earlier() {
			if strings.Contains(string(text), r.Commit) {
				t.Errorf("%s names the commit %s; write %s", path, r.Commit, r.Version)
			}
		}
		return err
	})
	if err != nil || pages == 0 {
		t.Errorf("read %d pages: %v", pages, err)
	}
}
