package mask

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"unicode"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// Audit judges one pass over the topics of a capture, whose maskers have the same rules.
type Audit struct {
	// Skip omits the records that cannot be masked. Otherwise the first ends the pass.
	Skip bool
	// Survey collects the evidence that Judge needs. A later pass over the same records can save that time.
	Survey bool
	// OmitCopies makes such a later pass omit the records with a copy, as the survey did. Set it to the survey's HasCopies.
	OmitCopies bool
	Maskers    []*Masker

	skipped              int
	firstSkip, firstCopy error

	// These maps find originals in other records and topics by their hashes: the former name in a change event, or a key
	// that refers to a customer.
	words         map[ruleWord]bool
	addresses     map[uint64]*activeRule
	leftAddresses map[uint64]topicPlace
	// leak describes the first original address that remains in another record.
	leak error
}

type ruleWord struct {
	rule int
	hash uint64
}

type topicPlace struct {
	topic string
	*place
}

// maxHashes limits each map of an Audit. A place is judged by its first maxSample words, if minSample of them recur.
const (
	maxHashes = 1_000_000
	maxSample = 200
	minSample = 10
)

// Apply masks a record with one of a.Maskers, and reports whether it may be passed on. It is valid until the next call.
func (a *Audit) Apply(m *Masker, r *capture.Record) (keep bool, err error) {
	if len(m.rules) == 0 {
		return true, nil
	}
	m.strict, m.search = a.Skip, a.Skip || a.Survey || a.OmitCopies
	err = m.apply(r)
	switch {
	case err == nil:
		if a.Survey {
			a.survey(m)
		}
		a.firstCopy = cmp.Or(a.firstCopy, m.copied)
		return m.copied == nil, nil
	case !a.Skip:
		return false, fmt.Errorf("%w; --skip-unmaskable omits such records", err)
	}
	a.skipped, a.firstSkip = a.skipped+1, cmp.Or(a.firstSkip, err)
	return false, nil
}

// isWord reports whether a text is unlikely to equal one of another record by chance, as counters and times do.
func isWord(text []byte) bool {
	return len(text) >= minWholeCopy && bytes.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) && r != 'T' && r != 'Z' })
}

// survey adds the record that m has just masked.
func (a *Audit) survey(m *Masker) {
	if a.words == nil {
		a.words, a.addresses, a.leftAddresses = map[ruleWord]bool{}, map[uint64]*activeRule{}, map[uint64]topicPlace{}
	}
	for _, o := range m.originals {
		switch hash := maphash.Bytes(hashSeed, o.text); {
		case o.rule.Edit:
		case o.address:
			a.noteLeak(a.leftAddresses[hash], o.rule)
			if len(a.addresses) < maxHashes {
				a.addresses[hash] = o.rule
			}
		case isWord(o.text) && len(a.words) < maxHashes:
			a.words[ruleWord{o.rule.index, hash}] = true
		}
	}
	for _, f := range m.left {
		f.at.records.add(m.record, f.kind != 0)
		if f.kind == kindText && len(f.at.words) < maxSample && isWord(f.text) {
			f.at.words[maphash.Bytes(hashSeed, f.text)] = true
		}
		if !hasAddress(f.text) {
			continue
		}
		at, lower := topicPlace{m.opts.Topic, f.at}, bytes.ToLower(unescape(f.text))
		for _, address := range append(addressInText.FindAll(lower, -1), lower) {
			hash := maphash.Bytes(hashSeed, address)
			a.noteLeak(at, a.addresses[hash])
			if len(a.leftAddresses) < maxHashes {
				a.leftAddresses[hash] = at
			}
		}
	}
}

// noteLeak reports an address that was seen both at a place and as an original of a rule. Either can be missing.
func (a *Audit) noteLeak(at topicPlace, rule *activeRule) {
	if at.place != nil && rule != nil && a.leak == nil {
		a.leak = fmt.Errorf("%s of topic %s has an e-mail address that %q has in another record: %s",
			at.place, at.topic, rule.Name, remedy(at.place, rule))
	}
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
	var refusals []string
	for i, rule := range a.Maskers[0].rules {
		var matches, misses, nulls int64
		for _, m := range a.Maskers {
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
		case a.firstSkip != nil:
			return f, fmt.Errorf("no record that can be masked has %q; %w", rule.Name, a.firstSkip)
		default:
			return f, fmt.Errorf("no captured record has %q: correct the path", rule.Name)
		}
	}
	if a.skipped > 0 {
		f.Notes = append(f.Notes, a.Omitted())
	}
	for _, m := range a.Maskers {
		if m.unedited > 0 {
			f.Warnings = append(f.Warnings, fmt.Sprintf("fields leaves %d of %s of topic %s unchanged, because %v",
				m.unedited, text.Plural(int(m.record), "record"), m.opts.Topic, m.whyUnedited))
		}
		refused, warnings := a.judgeCopies(m)
		refusals, f.Warnings = append(refusals, refused...), append(f.Warnings, warnings...)
		if slices.ContainsFunc(m.rules, func(r activeRule) bool { return !r.Edit }) {
			f.Notes = append(f.Notes, m.unmasked())
		}
	}
	const listed = 10
	if len(refusals) > 0 {
		return f, errors.New(strings.Join(refusals[:min(len(refusals), listed)], "; "))
	}
	return f, a.leak
}

// HasCopies reports whether the pass has omitted a record because of a copy, without Skip.
func (a *Audit) HasCopies() bool { return a.firstCopy != nil }

// Omitted says why the pass has omitted records. It must have done so.
func (a *Audit) Omitted() string {
	if !a.Skip {
		return a.firstCopy.Error()
	}
	return fmt.Sprintf("--skip-unmaskable omits %s; %v", text.Plural(a.skipped, "record"), a.firstSkip)
}

// absences describes the records that lack the field of the ith rule.
func (a *Audit) absences(i int) (warnings []string) {
	for _, m := range a.Maskers {
		if rule := &m.rules[i]; rule.misses.n > 0 && !rule.Optional {
			warnings = append(warnings, fmt.Sprintf("%q is missing in %d of %s of topic %s: if it has another name there, "+
				"replace that too; if it is optional, write %q", rule.Name, rule.misses.n, text.Plural(int(m.record), "record"),
				m.opts.Topic, rule.Name+"?"))
		}
	}
	return warnings
}

// judgeCopies describes the originals that remain in a topic.
func (a *Audit) judgeCopies(m *Masker) (refusals, warnings []string) {
	var kept []string
	for _, at := range m.places {
		for i := range m.rules {
			rule := &m.rules[i]
			c := cmp.Or(at.copies[rule], &copies{})
			extent := a.frequency(at, rule, c)
			finding := fmt.Sprintf("%s of topic %s repeats the originals of %q %s: ", at, m.opts.Topic, rule.Name, extent)
			switch {
			case extent != "" && rule.Edit:
				warnings = append(warnings, finding+"fields does not hide them, so use mask if they are personal")
			case extent != "":
				refusals = append(refusals, finding+remedy(at, rule))
			case rule.Edit && c.addresses.n > 0:
				kept = append(kept, fmt.Sprintf("%q in %s (%s)", rule.Name, at, text.Plural(int(c.all.n), "record")))
			case rule.Edit || c.telling.n == 0:
			case c.telling.n > 1 && 10*c.telling.n >= m.record:
				// These copies may be coincidences, but the rest would no longer be the topic's traffic.
				refusals = append(refusals, fmt.Sprintf("%s has a copy of %q in %s, which are too many to omit without --skip-unmaskable: %s",
					at, rule.Name, share(c, m), remedy(at, rule)))
			default:
				warnings = append(warnings, fmt.Sprintf("masking omits %s, because %s has a copy of %q: %s",
					share(c, m), at, rule.Name, remedy(at, rule)))
			}
		}
	}
	if len(kept) > 0 {
		warnings = append(warnings, fmt.Sprintf("topic %s keeps copies that may be coincidences: %s", m.opts.Topic, strings.Join(kept, ", ")))
	}
	return refusals, warnings
}

// share says how many of a masker's records have the copies.
func share(c *copies, m *Masker) string {
	return fmt.Sprintf("%d of %s of topic %s", c.telling.n, text.Plural(int(m.record), "record"), m.opts.Topic)
}

// frequency says how often a place repeats the originals of a rule, or returns "" if that can be a coincidence.
func (a *Audit) frequency(at *place, rule *activeRule, c *copies) string {
	records := max(min(rule.searched.n, cmp.Or(at.records.n, rule.searched.n)), c.all.n)
	if c.isFrequent(records) {
		return fmt.Sprintf("in %d of %d records", c.all.n, records)
	}
	recurring := 0
	for hash := range at.words {
		if a.words[ruleWord{rule.index, hash}] {
			recurring++
		}
	}
	// Cities and surnames share some words, but not most.
	if recurring >= minSample && 2*recurring > len(at.words) {
		return fmt.Sprintf("from other records, in %d of %d distinct values", recurring, len(at.words))
	}
	return ""
}

// unmasked lists the paths with data that is passed on unchanged.
func (m *Masker) unmasked() string {
	var paths []string
	for _, at := range m.places {
		if at.records.n > 0 {
			paths = append(paths, at.shown())
		}
	}
	slices.Sort(paths)
	return fmt.Sprintf("unmasked in topic %s: %s", m.opts.Topic, cmp.Or(strings.Join(slices.Compact(paths), ", "), "nothing"))
}
