// Apicheck judges the reports of apidiff by the promise in docs/reference/compatibility.md. `make lint-api` runs it:
//
//	apicheck CHANGES-SINCE-0.8 CHANGES-SINCE-LAST-RELEASE
//
// Every name that 0.8 exported must stay compatible. A newer name is promised only in the listed packages, so the
// second report counts only for those.
package main

import (
	"fmt"
	"log"
	"os"
	"slices"
	"strings"
)

const module = "github.com/streambus/streambus/"

// listed are the packages whose new names a release promises. Their subdirectories are not included.
var listed = []string{"broker", "broker/admin", "broker/brokertest", "engine", "engine/batch", "engine/disk", "wire"}

// moved rewrites the paths of packages that were internal in 0.8, and whose types appear in released signatures.
// No user could import them, so their move breaks nothing, but apidiff compares types by path.
var moved = strings.NewReplacer(
	module+"internal/enginectl.", module+"engine/enginectl.",
	module+"internal/checks.", module+"bench/support/checks.",
	module+"internal/cpufreq.", module+"bench/support/cpufreq.",
)

func main() {
	log.SetFlags(0)
	if len(os.Args) != 3 {
		log.Fatal("usage: apicheck CHANGES-SINCE-0.8 CHANGES-SINCE-LAST-RELEASE")
	}
	broken, added := judge(read(os.Args[1]), read(os.Args[2]))
	if len(added) > 0 {
		fmt.Printf("The next release also promises:\n%s\n", strings.Join(added, "\n"))
	}
	if len(broken) > 0 {
		log.Fatalf("These changes break released code. Keep the old name, and mark it deprecated:\n%s", strings.Join(broken, "\n"))
	}
}

func read(file string) string {
	text, err := os.ReadFile(file)
	if err != nil {
		log.Fatal(err)
	}
	return string(text)
}

// judge returns the changes that break the promise, and those that extend it.
func judge(since08, sinceLast string) (broken, added []string) {
	broken, _ = parse(since08)
	newer, added := parse(sinceLast)
	broken = slices.Concat(broken, slices.DeleteFunc(newer, unlisted))
	broken = slices.DeleteFunc(broken, onlyMoved)
	slices.Sort(broken)
	return slices.Compact(broken), slices.DeleteFunc(added, unlisted)
}

// parse splits a report of apidiff. A change counts as incompatible unless it follows the heading of the compatible
// ones, so that an unknown format fails the check.
func parse(report string) (incompatible, compatible []string) {
	before, after, _ := strings.Cut(report, "Compatible changes:\n")
	before = strings.TrimPrefix(before, "Incompatible changes:\n")
	isNewline := func(r rune) bool { return r == '\n' }
	return strings.FieldsFunc(before, isNewline), strings.FieldsFunc(after, isNewline)
}

// unlisted reports whether a change, such as "- ./engine.Open: removed", is in a package that is not listed.
func unlisted(change string) bool {
	for _, prefix := range []string{"- ./", "- package " + module} {
		if rest, ok := strings.CutPrefix(change, prefix); ok {
			end := strings.IndexAny(rest, ".:")
			return end >= 0 && !slices.Contains(listed, rest[:end])
		}
	}
	return false
}

// onlyMoved reports whether the old and the new type of a change differ only in the path of a moved package.
func onlyMoved(change string) bool {
	_, types, _ := strings.Cut(change, ": changed from ")
	from, to, ok := strings.Cut(types, " to ")
	if from == to {
		// The signatures of tools/checks name the moved types by their aliases, so both sides read the same. A change
		// of an alias itself has its own line, with paths.
		return ok && strings.HasPrefix(change, "- ./tools/checks.")
	}
	return moved.Replace(from) == to
}
