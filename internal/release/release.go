// Package release names the versions of StreamBus, and identifies the running build. releases.txt is the only list of
// versions. The Makefile reads it too, and nothing needs git tags.
package release

import (
	_ "embed"
	"regexp"
	"runtime/debug"
	"strings"
)

//go:embed releases.txt
var list string

// Release is a version, such as "0.7", and the commit that it was built from.
type Release struct{ Version, Commit string }

func all() (releases []Release) {
	for line := range strings.Lines(list) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' {
			version, commit, _ := strings.Cut(line, " ")
			releases = append(releases, Release{version, commit})
		}
	}
	return releases
}

// Earlier returns the releases before this tree's, oldest first.
func Earlier() []Release {
	releases := all()
	return releases[:len(releases)-1]
}

// Commit returns the commit of an earlier release. It panics if there is no such version.
func Commit(version string) string {
	for _, r := range Earlier() {
		if r.Version == version {
			return r.Commit
		}
	}
	panic("release: releases.txt has no earlier version " + version)
}

// Semantic returns this tree's version with three parts, such as "0.8.0", as packages and charts need it.
func Semantic() string {
	releases := all()
	version := releases[len(releases)-1].Version
	if strings.Count(version, ".") == 1 {
		version += ".0"
	}
	return version
}

// Build identifies a program.
type Build struct {
	Version  string // in the form of a Go module's, such as "v0.8.0"
	Commit   string // "unknown" if the go command has not recorded it
	Modified bool   // the tree had uncommitted changes
}

// Running identifies this program.
func Running() Build {
	info, _ := debug.ReadBuildInfo()
	return buildOf(info)
}

// pseudoVersion has the commit of a build by go install, as in v0.0.0-20261218174301-0123456789ab.
var pseudoVersion = regexp.MustCompile(`[-.]\d{14}-([0-9a-f]{12})(?:\+.*)?$`)

// buildOf accepts nil, which is what a program without build information has.
func buildOf(info *debug.BuildInfo) Build {
	b := Build{Version: "v" + Semantic(), Commit: "unknown"}
	if info == nil {
		return b
	}
	if m := pseudoVersion.FindStringSubmatch(info.Main.Version); m != nil {
		b.Commit = m[1]
	}
	for _, s := range info.Settings {
		switch s.Key {
		case "vcs.revision":
			b.Commit = s.Value
		case "vcs.modified":
			b.Modified = s.Value == "true"
		}
	}
	return b
}
