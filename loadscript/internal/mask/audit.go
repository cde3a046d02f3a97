package mask

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/capture"
)

// Audit judges one pass over the topics of a capture, whose maskers have the same rules.
type Audit struct {
	// Skip omits the records that cannot be masked. Otherwise the first one ends the pass.
	Skip    bool
	Maskers []*Masker

	skipped   int
	firstSkip error
}

// Apply masks a record with one of a.Maskers, and reports whether it may be passed on.
func (a *Audit) Apply(m *Masker, r *capture.Record) (keep bool, err error) {
	err = m.Apply(r)
	switch {
	case err == nil:
		return true, nil
	case !a.Skip:
		return false, fmt.Errorf("%w; --skip-unmaskable omits such records", err)
	}
	a.skipped, a.firstSkip = a.skipped+1, cmp.Or(a.firstSkip, err)
	return false, nil
}

// Unmatched returns an error if a rule has not matched a record of any topic so far.
func (a *Audit) Unmatched() error {
	for i, rule := range a.Maskers[0].rules {
		switch {
		case slices.ContainsFunc(a.Maskers, func(m *Masker) bool { return m.rules[i].matches > 0 }):
		case a.firstSkip != nil:
			return fmt.Errorf("no record that can be masked has %q; %w", rule.Name, a.firstSkip)
		default:
			return fmt.Errorf("no captured record has %q: correct the path", rule.Name)
		}
	}
	return nil
}

// Notes describes the records that were omitted, or that lacked a field.
func (a *Audit) Notes() (notes []string) {
	if a.skipped > 0 {
		notes = append(notes, fmt.Sprintf("--skip-unmaskable omits %s; %v", text.Plural(a.skipped, "record"), a.firstSkip))
	}
	for _, m := range a.Maskers {
		for _, rule := range m.rules {
			if rule.misses > 0 {
				notes = append(notes, fmt.Sprintf("%s of topic %s had no %q to replace",
					text.Plural(int(rule.misses), "record"), m.opts.Topic, rule.Name))
			}
		}
	}
	return notes
}
