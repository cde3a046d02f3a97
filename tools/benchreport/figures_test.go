package main

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// quotation matches the comment that ties figures in the manual to their results; see the package comment of docs.
var quotation = regexp.MustCompile(`(?m)^<!-- from bench/results\n((?:\S+ \S+ [\d.]+\n)+)-->$`)

// Each quoted figure must be the pooled result to the digits given, so the manual cannot pick a run.
func TestManualQuotesPooledFigures(t *testing.T) {
	s := docOf(t, recorded).results
	var manual string
	for _, pattern := range []string{"*.md", "docs/*.md", "docs/*/*.md"} {
		pages, _ := filepath.Glob("../../" + pattern) // the patterns are valid
		for _, page := range pages {
			manual += textOf(t, page)
		}
	}
	all := quotation.FindAllStringSubmatch(manual, -1)
	if n := strings.Count(manual, "<!-- from "); n == 0 || n != len(all) {
		t.Errorf("%d of %d quotations are well-formed", len(all), n)
	}
	for _, m := range all {
		for line := range strings.Lines(m[1]) {
			f := strings.Fields(line)
			r, _ := s.find(f[0])
			v, ok := r.values[f[1]]
			if unit, highest := strings.CutSuffix(f[1], ":max"); highest {
				_, v = r.span(unit)
				ok = v > 0
			}
			_, fraction, _ := strings.Cut(f[2], ".")
			if !ok || fmt.Sprintf("%.*f", len(fraction), v) != f[2] {
				t.Errorf("the manual says %q, but the results say %v (found: %t)", f, v, ok)
			}
		}
	}
	if claim := "[" + share(withVerdict(checkTargets(s), measured...), "measured performance targets") + "]"; !strings.Contains(manual, claim) {
		t.Errorf("the README does not say %s", claim)
	}
}
