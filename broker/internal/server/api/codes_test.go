package api

import (
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// handledEarlier says why an error never reaches codeOf.
var handledEarlier = map[string]string{
	"decisions.ErrStale":           "only the controller's calls return it, and they have codes of their own",
	"decisions.ErrDuplicateBroker": "as ErrStale",
	"decisions.ErrRegistration":    "as ErrStale",
	"decisions.ErrFeatures":        "as ErrStale",
	"decisions.ErrPointer":         "as ErrStale",
	"engine.ErrCompactedBeyond":    "a digest reports it as its result",
	"engine.ErrLocked":             "it fails the start",
	"engine.ErrNoIntactCopy":       "only a background repair meets it",
	"engine.ErrNoRoomForCopy":      "only a background copy meets it",
	"meta.ErrClustered":            "it fails the start",
	"meta.ErrOldRelease":           "it stops the broker, or refuses a peer",
	"quorum.ErrDiverged":           "it stops the broker",
	"quorum.ErrLostEntries":        "it stops the broker",
	"quorum.ErrNoMember":           "it fails the start",
	"share.ErrLetterRefused":       "only the writer of dead letters meets it",
	"tier.ErrPending":              "the fetch waits",
}

// A new error of a package that handlers call needs a code, or clients get UNKNOWN_SERVER_ERROR and do not retry.
func TestEveryExportedErrorHasACode(t *testing.T) {
	testenv.SkipSlowRace(t)
	read := func(name string) string {
		text, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	imports := regexp.MustCompile(`"github.com/streambus/streambus/((?:broker|engine|internal)[^"]*)"`)
	sentinel := regexp.MustCompile(`\b(Err[A-Z]\w*) += errors\.New\(`)
	table, seen := read("codes.go"), map[string]bool{}
	for _, imported := range imports.FindAllStringSubmatch(table, -1) {
		files, _ := filepath.Glob(filepath.Join(testenv.Root(), imported[1], "*.go"))
		for _, file := range files {
			for _, m := range sentinel.FindAllStringSubmatch(read(file), -1) {
				name := path.Base(imported[1]) + "." + m[1]
				seen[name] = true
				if !strings.Contains(table, "{"+name+",") && handledEarlier[name] == "" {
					t.Errorf("%s has no code: add it to codes, or say in handledEarlier why no client gets it", name)
				}
			}
		}
	}
	for name := range handledEarlier {
		if !seen[name] {
			t.Errorf("%s is gone: remove it from handledEarlier", name)
		}
	}
}
