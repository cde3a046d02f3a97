package mask

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// Pass is one of the readings of a capture. Each needs an Audit and Maskers of its own.
type Pass int

const (
	// Collect comes first, and fills the Index. It is needed if Searches says so.
	Collect Pass = iota + 1
	// Survey collects the evidence that Judge needs.
	Survey
	// Deliver masks the records that are passed on, and omits those that the survey omitted.
	Deliver
)

// Audit is one pass over the topics of a capture, whose maskers have the same rules.
type Audit struct {
	Pass Pass
	// Skip omits the records that cannot be masked, and any number with copies. Otherwise the first ends the pass.
	Skip bool
	// Index is shared by Collect and Survey. Deliver takes the survey's IndexToDeliver.
	Index   Index
	Maskers []*Masker
}

// Apply masks a record with one of a.Maskers, and reports whether it may be passed on. It is valid until the next call.
func (a *Audit) Apply(m *Masker, r *capture.Record) (keep bool, err error) {
	if len(m.rules) == 0 {
		return true, nil
	}
	m.strict, m.index = a.Skip, a.Index
	m.remembers = a.Skip || a.Pass != Deliver || a.Index != nil
	m.searches = m.remembers && a.Pass != Collect
	err = m.apply(r)
	switch {
	case err != nil && !a.Skip:
		return false, fmt.Errorf("%w; --skip-unmaskable omits such records", err)
	case a.Pass == Collect:
		return false, a.Index.add(m)
	case err != nil:
		m.skipped, m.firstSkip = m.skipped+1, cmp.Or(m.firstSkip, err)
		return false, nil
	}
	m.firstCopy = cmp.Or(m.firstCopy, m.copied)
	return m.copied == nil, nil
}

// IndexToDeliver returns the Index for the pass after a survey. It is nil if that pass need not search.
func (a *Audit) IndexToDeliver() Index {
	if !slices.ContainsFunc(a.Maskers, func(m *Masker) bool { return m.firstCopy != nil }) {
		return nil
	}
	return a.Index
}

// CheckAllowCopies fails for a path that is neither a rule's nor that of a place which one of the surveys has seen.
func CheckAllowCopies(paths []string, surveys ...*Audit) error {
	for _, path := range paths {
		// Undeclared and undecodable data can be rare, so their paths are valid even if these records have none.
		part := strings.TrimSuffix(strings.TrimSuffix(path, "."+undeclared), "."+undecodable)
		has := func(m *Masker) bool {
			return slices.ContainsFunc(m.rules, func(r activeRule) bool { return r.isNamed(path) }) ||
				slices.ContainsFunc(m.places, func(at *place) bool { return at.isNamed(path) || (at.parent == nil && at.isNamed(part)) })
		}
		if !slices.ContainsFunc(surveys, func(a *Audit) bool { return slices.ContainsFunc(a.Maskers, has) }) {
			return fmt.Errorf("--allow-copies: %q is not replaced, and is in no masked topic: write a path such as value.city", path)
		}
	}
	return nil
}

// Findings are what the user should know before masked records are passed on.
type Findings struct {
	// Notes count the omitted records, and list the paths that stay unmasked.
	Notes []string
	// Warnings count the records that lack a field or have a copy.
	Warnings []string
}

// Judge returns the result of a survey. After an error, no record may be passed on.
func (a *Audit) Judge() (f Findings, err error) {
	var found []copyFinding
	for i, rule := range a.Maskers[0].rules {
		var matches, misses, nulls int64
		var firstSkip error
		for _, m := range a.Maskers {
			firstSkip = cmp.Or(firstSkip, m.firstSkip)
			matches, misses, nulls = matches+m.rules[i].matches.n, misses+m.rules[i].misses.n, nulls+m.rules[i].nulls.n
		}
		switch {
		case matches > 0:
			f.Warnings = append(f.Warnings, a.absences(i)...)
		case nulls > 0 && misses == 0:
			// The change events of inserts have no before.name, because before is null.
			f.Warnings = append(f.Warnings, fmt.Sprintf("%q replaces nothing, because it leads to a null in every record", rule.Name))
		case rule.Edit && rule.Optional:
			f.Warnings = append(f.Warnings, fmt.Sprintf("no captured record has %q, so it replaces nothing: check the path", rule.Name))
		case rule.Edit:
			return f, fmt.Errorf("no captured record has %q: correct the path, or write %q if that is expected", rule.Name, rule.Name+"?")
		case firstSkip != nil:
			return f, fmt.Errorf("no record that can be masked has %q; %w", rule.Name, firstSkip)
		default:
			return f, fmt.Errorf("no captured record has %q: correct the path", rule.Name)
		}
	}
	if err := a.checkFormats(); err != nil {
		return f, err
	}
	for _, m := range a.Maskers {
		if m.skipped > 0 {
			a.reportOmissions(m, &f, fmt.Sprintf("--skip-unmaskable omits %d of %s; %v", m.skipped, m.records(), m.firstSkip))
		}
		if m.unedited > 0 {
			f.Warnings = append(f.Warnings, fmt.Sprintf("fields leaves %d of %s unchanged, because %v", m.unedited, m.records(), m.whyUnedited))
		}
		found = append(found, a.judgeCopies(m, &f)...)
		if m.omittedTombstones > 0 {
			f.Warnings = append(f.Warnings, fmt.Sprintf("the omitted records of topic %s include %s, so a replay keeps what they deleted",
				m.opts.Topic, text.Plural(m.omittedTombstones, "tombstone")))
		}
		if m.hides {
			f.Notes = append(f.Notes, m.unmasked())
		}
	}
	return f, cmp.Or(a.refusal(found), a.checkUndecodable())
}

// copyFinding describes the copies of one rule's originals at one place.
type copyFinding struct {
	text string
	at   *place
	// share is the fraction of the records with the field that have a copy.
	share   float64
	refuses bool
}

// refusal returns an error if a finding refuses. The remedy covers all findings, so that the user needs only one more try.
func (a *Audit) refusal(found []copyFinding) error {
	const listed = 5
	var texts []string
	var places []*place
	// The most frequent copy is the least likely to be a coincidence, so it is the example of a mask.
	slices.SortStableFunc(found, func(a, b copyFinding) int { return cmp.Compare(b.share, a.share) })
	for _, c := range found {
		if c.refuses {
			texts, places = append(texts, c.text), append(places, c.at)
		}
	}
	if len(texts) == 0 {
		return nil
	}
	for _, c := range found {
		if !c.refuses {
			texts, places = append(texts, c.text), append(places, c.at)
		}
	}
	if len(texts) > listed {
		texts = append(texts[:listed], fmt.Sprintf("and %d more", len(texts)-listed))
	}
	message := strings.Join(texts, "; ") + ": " + remedy(places...)
	if !a.Skip {
		message += "; --skip-unmaskable omits such records"
	}
	return errors.New(message)
}

// WhyOmitted says why a record of the topic was omitted. One must have been.
func (m *Masker) WhyOmitted() error { return cmp.Or(m.firstSkip, m.firstCopy) }

// records returns a text such as "5 records of topic users".
func (m *Masker) records() string {
	return fmt.Sprintf("%s of topic %s", text.Plural(int(m.record), "record"), m.opts.Topic)
}

// omitsTooMany reports whether the remaining records would no longer be the topic's traffic.
func (m *Masker) omitsTooMany() bool {
	n := m.omitted.n + m.skipped
	return n > 1 && 10*n >= m.record
}

// reportOmissions adds warnings to f, or only notes if the user has asked for the omissions and can expect that many.
func (a *Audit) reportOmissions(m *Masker, f *Findings, texts ...string) {
	if a.Skip && !m.omitsTooMany() {
		f.Notes = append(f.Notes, texts...)
	} else {
		f.Warnings = append(f.Warnings, texts...)
	}
}

// absences describes the records that lack the field of the ith rule.
func (a *Audit) absences(i int) (warnings []string) {
	for _, m := range a.Maskers {
		if rule := &m.rules[i]; rule.misses.n > 0 && !rule.Optional {
			warnings = append(warnings, fmt.Sprintf("%q is missing in %d of %s: if it has another name there, "+
				"replace that too; if it is optional, write %q", rule.Name, rule.misses.n, m.records(), rule.Name+"?"))
		}
	}
	return warnings
}

// judgeCopies returns the copies of hidden data in a topic, and adds to f what the user must know if none of them refuses.
func (a *Audit) judgeCopies(m *Masker, f *Findings) (found []copyFinding) {
	var kept, omissions []string
	for _, at := range m.places {
		for i := range m.rules {
			rule := &m.rules[i]
			c := at.copies[rule]
			if c == nil {
				continue
			}
			extent, share := c.frequency(at, rule), float64(c.all.n)/float64(cmp.Or(at.records.n, m.record))
			repeats := fmt.Sprintf("%s of topic %s repeats the originals of %q %s", at, m.opts.Topic, rule.Name, extent)
			switch {
			case extent != "" && rule.Edit:
				f.Warnings = append(f.Warnings, repeats+": fields does not hide them, so use mask if they are personal")
			case extent != "" && !a.Skip:
				found = append(found, copyFinding{repeats, at, share, true})
			case rule.Edit && c.addresses.n > 0:
				kept = append(kept, fmt.Sprintf("%q in %s (%s)", rule.Name, at, text.Plural(int(c.own.n), "record")))
			case !rule.Edit:
				count := fmt.Sprintf("%d of %s", c.all.n, m.records())
				cause := fmt.Sprintf("%s has a copy of %q", at, rule.Name)
				found = append(found, copyFinding{cause + " in " + count, at, share, !a.Skip && m.omitsTooMany()})
				omissions = append(omissions, fmt.Sprintf("masking omits %s, because %s: %s", count, cause, remedy(at)))
			}
		}
	}
	if len(kept) > 0 {
		f.Warnings = append(f.Warnings, fmt.Sprintf("topic %s keeps copies that may be coincidences: %s", m.opts.Topic, strings.Join(kept, ", ")))
	}
	a.reportOmissions(m, f, omissions...)
	return found
}

// unmasked lists the paths with data that is passed on unchanged.
func (m *Masker) unmasked() string {
	var paths []string
	for _, root := range m.places[:capture.Parts+1] {
		paths = m.appendUnmasked(paths, root)
	}
	slices.Sort(paths)
	return fmt.Sprintf("unmasked in topic %s: %s", m.opts.Topic, cmp.Or(strings.Join(slices.Compact(paths), ", "), "nothing"))
}

// appendUnmasked appends the unmasked paths at and below a place. The keys of a map are data even if all its values are
// masked or empty, and they can look like the names of fields.
func (m *Masker) appendUnmasked(paths []string, at *place) []string {
	if at.records.n > 0 {
		paths = append(paths, at.shown())
	}
	ids := at.children["*"]
	onlyNames := !at.hasData() && slices.ContainsFunc(slices.Collect(maps.Values(at.children)), m.isUnnamed)
	if onlyNames || (ids != nil && !ids.hasData()) {
		paths = append(paths, "the names in "+strings.TrimSuffix(at.shown(), ".*"))
	}
	if onlyNames {
		return paths
	}
	for _, child := range at.children {
		paths = m.appendUnmasked(paths, child)
	}
	return paths
}

// isUnnamed reports whether no rule spells out the path of a place, which the user may then not know.
func (m *Masker) isUnnamed(at *place) bool {
	return at.name == "*" || !slices.ContainsFunc(m.rules, func(r activeRule) bool {
		return r.appliesTo(at.topic) && strings.HasPrefix(r.Part.String()+"."+r.Path+".", at.String()+".")
	})
}
