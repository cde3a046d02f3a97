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
	Skip bool
	// Survey collects the evidence that Err needs. A later pass over the same records can save that time.
	Survey  bool
	Maskers []*Masker

	skipped   int
	firstSkip error
	texts     *recurrences
}

// Apply masks a record with one of a.Maskers, and reports whether it may be passed on.
func (a *Audit) Apply(m *Masker, r *capture.Record) (keep bool, err error) {
	if a.texts == nil {
		a.texts = &recurrences{originals: map[uint64]*activeRule{}, remaining: map[uint64]position{}}
	}
	before := *r
	if a.Survey {
		before.Headers = slices.Clone(r.Headers)
	}
	err = m.Apply(r)
	switch {
	case err == nil:
		if a.Survey {
			m.survey(&before, a.texts)
		}
		return true, nil
	case !a.Skip:
		return false, fmt.Errorf("%w; --skip-unmaskable omits such records", err)
	}
	a.skipped, a.firstSkip = a.skipped+1, cmp.Or(a.firstSkip, err)
	return false, nil
}

// Err reports after a survey whether the records may be passed on. Each rule must have matched in some topic, M5 must
// hold, and no original may recur in another record.
func (a *Audit) Err() error {
	if err := a.unmatched(); err != nil {
		return err
	}
	for i := range a.Maskers[0].rules {
		var originals kinds
		for _, m := range a.Maskers {
			originals |= m.rules[i].originals
		}
		for _, m := range a.Maskers {
			rule := &m.rules[i]
			// Unrelated numbers of four digits are equal about a hundred times less often than this.
			if 100*rule.coincidences > rule.shortNumbers {
				return errCopy("a key or header of topic "+m.opts.Topic, rule)
			}
			if err := rule.checkAbsences(originals); err != nil {
				return err
			}
		}
	}
	return a.texts.err
}

func (a *Audit) unmatched() error {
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
