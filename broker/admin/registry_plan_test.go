package admin

import (
	"fmt"
	"strings"
	"testing"

	"github.com/streambus/streambus/wire/schema"
)

// oneSubject returns a registry with the subject a.
func oneSubject(versions int, global, subject scopeSettings) *snapshot {
	s := &snapshot{versions: map[versionKey]SchemaVersion{}, highest: map[string]int{},
		scopes: map[string]scopeSettings{"": global, "a": subject}}
	for i := range versions {
		v := SchemaVersion{Subject: "a", Version: i + 1, ID: i + 1, Type: schema.Avro, Schema: `"int"`}
		s.all, s.versions[v.key()] = append(s.all, v), v
	}
	return s
}

// Only --prune, or an adoption, removes a setting that the source lacks.
func TestImportPlanKeepsSettings(t *testing.T) {
	const kept, removed = "[compatibility=FULL compatibilityPolicy=LENIENT] [mode=READONLY]", "[compatibility=FULL] []"
	for _, c := range []struct {
		inSource, inTarget int
		o                  ImportOptions
		want               string
	}{
		{1, 0, ImportOptions{}, kept},
		{1, 1, ImportOptions{}, kept},
		{1, 2, ImportOptions{}, kept},
		{1, 0, ImportOptions{Exact: true}, "the target has 2 versions or settings"},
		{1, 2, ImportOptions{Exact: true}, "the target has 3 versions or settings"},
		{1, 2, ImportOptions{adopting: true}, "the target has 1 version or setting"},
		{1, 1, ImportOptions{Merge: true}, kept},
		{1, 1, ImportOptions{Prune: true}, removed},
		{1, 0, ImportOptions{Prune: true}, removed},
		{1, 1, ImportOptions{adopting: true}, removed},
		{0, 1, ImportOptions{Prune: true}, "the source lists no schemas"},
	} {
		source := oneSubject(c.inSource, scopeSettings{config: map[string]any{"compatibility": "FULL"}}, scopeSettings{})
		target := oneSubject(c.inTarget, scopeSettings{config: map[string]any{"compatibility": "NONE", "compatibilityPolicy": "LENIENT"}},
			scopeSettings{mode: "READONLY"})
		p, err := planImport(source, target, c.o)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.wanted[""], p.wanted["a"])
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

// The target's own settings stay, unless they would make the imported subject unusable. IMPORT mode is never copied.
func TestImportPlanLeavesSubjectsUsable(t *testing.T) {
	alias, importing := scopeSettings{config: map[string]any{"alias": "b"}}, scopeSettings{mode: importMode}
	for _, c := range []struct {
		inSource, inTarget scopeSettings
		o                  ImportOptions
		want               string
	}{
		{importing, scopeSettings{}, ImportOptions{}, "[] [mode=IMPORT] [the IMPORT mode of a is not copied"},
		{importing, importing, ImportOptions{adopting: true}, "[] [] [the IMPORT mode of a is not copied"},
		{scopeSettings{}, importing, ImportOptions{}, "[] [mode=IMPORT] ["},
		{scopeSettings{}, alias, ImportOptions{}, "the target has 1 version or setting that the source lacks, such as the settings [alias=b]"},
		{scopeSettings{}, alias, ImportOptions{Merge: true}, "[alias=b] [mode=IMPORT]"},
		{alias, alias, ImportOptions{}, "[alias=b] [mode=IMPORT]"},
	} {
		target := oneSubject(1, scopeSettings{}, c.inTarget)
		target.scopes["other"] = importing
		p, err := planImport(oneSubject(1, scopeSettings{}, c.inSource), target, c.o)
		got := fmt.Sprint(err)
		if err == nil {
			got = fmt.Sprint(p.wanted["a"], p.wanted["other"], p.warnings)
		}
		if !strings.HasPrefix(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}
