package mask

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/streambus/streambus/internal/text"
)

// Short texts recur by chance. An original of minCopy bytes counts as a copy anywhere in a field, and one of minWholeCopy
// only as a whole word. maxSearch limits the bytes that the search reads for one record, and maxEdited the originals of
// edits, which must not fail for that limit.
const (
	minWholeCopy = 4
	minCopy      = 8
	maxSearch    = 1 << 32
	maxEdited    = 50
)

// placeholders stand for a missing value, so they reveal nothing, and often fill several fields of a record.
var placeholders = regexp.MustCompile(`(?i)^(none|null|unknown|undefined|anonymous|empty)$`)

// original is a text that a rule has replaced in the current record.
type original struct {
	// text is folded, unless it is binary.
	text    []byte
	rule    *activeRule
	address bool
	// capitals says that the text had some.
	capitals bool
}

// remember adds the fields that a rule has replaced to the originals. constant has the fields of a replacement that is no
// pseudonym.
func (m *Masker) remember(rule *activeRule, fields, constant []field) {
	for _, f := range fields {
		rule.kinds |= f.is()
		// A constant that replaces an equal value hides nothing.
		unchanged := slices.ContainsFunc(constant, func(c field) bool { return bytes.Equal(c.text, f.text) })
		if rule.allowsCopies || f.kind == kindBoolean || len(f.text) < minWholeCopy || unchanged ||
			(rule.Edit && len(m.originals) >= maxEdited) || placeholders.Match(f.text) {
			continue
		}
		o := original{text: bytes.Clone(f.text), rule: rule, address: isAddress(f.text)}
		if utf8.Valid(o.text) {
			o.text, o.capitals = fold(o.text), hasCapitals(o.text)
		}
		m.originals = append(m.originals, o)
		rule.searched.add(m.record, true)
		rule.binaryForms = rule.binaryForms || f.hasBinaryForm()
	}
}

// copies counts the records in which one place has an original of one rule.
type copies struct {
	// own counts the originals of the same record, and others those of other records.
	own, others recurrence
	// all counts both, and addresses the e-mail addresses.
	all, addresses tally
}

// recurrence is the evidence that a place repeats originals.
type recurrence struct {
	tally
	// distinct holds the hashes of the first minDistinct originals.
	distinct []uint64
}

const minDistinct = 5

func (r *recurrence) add(record int64, o *original) {
	first, hash := r.tally.add(record, true), maphash.Bytes(hashSeed, o.text)
	if first && len(r.distinct) < minDistinct && !slices.Contains(r.distinct, hash) {
		r.distinct = append(r.distinct, hash)
	}
}

// isFrequent reports whether the copies are no coincidence among that many records. One common value, such as "guest",
// can fill two unrelated fields in many records, but not in nearly all.
func (r *recurrence) isFrequent(records int64) bool {
	return (len(r.distinct) == minDistinct && 10*r.n >= records) || (r.n > 1 && 10*r.n >= 9*records)
}

// frequency says how often the place repeats the originals of the rule, or returns "" if that can be a coincidence.
func (c *copies) frequency(at *place, rule *activeRule) string {
	// A record can have a copy of its own original only if it has both fields.
	records := max(min(rule.searched.n, cmp.Or(at.records.n, rule.searched.n)), c.own.n)
	if c.own.isFrequent(records) {
		return fmt.Sprintf("in %d of %d records", c.own.n, records)
	}
	records = max(at.records.n, c.others.n)
	if at.records.n > 0 && c.others.isFrequent(records) {
		return fmt.Sprintf("from other records, in %d of %d records", c.others.n, records)
	}
	return ""
}

// findCopies searches the unmasked fields of a record for its originals and for those of the index.
// It sets m.copied if the record must not be passed on, and fails if that copy also ends the pass.
func (m *Masker) findCopies() error {
	for _, f := range m.left {
		f.at.records.add(m.record, f.kind != 0)
		if len(f.text) < minWholeCopy || f.kind == kindBoolean || f.at.allowsCopies {
			continue
		}
		found, own := m.originalsIn(f.text)
		for i, o := range found {
			omits := !o.rule.Edit
			m.count(f.at, &o, i < own)
			first := m.omitted.add(m.record, omits)
			if first || (omits && o.address) {
				m.copied = fmt.Errorf("%s has a copy of %q: %s", f.at, o.rule.Name, remedy(f.at))
			}
			// An e-mail address is no coincidence, so the field probably has others, which no search can find.
			if omits && o.address && !m.strict {
				return m.copied
			}
		}
	}
	return nil
}

func (m *Masker) count(at *place, o *original, own bool) {
	c := at.copies[o.rule]
	if c == nil {
		c = &copies{}
		at.copies[o.rule] = c
	}
	switch {
	case own:
		c.own.add(m.record, o)
	case c.own.last != m.record:
		c.others.add(m.record, o)
	}
	c.all.add(m.record, true)
	c.addresses.add(m.record, o.address)
}

// remedy says what to do about the copies at some places.
func remedy(places ...*place) string {
	rule := quote(places[0].withTopic())
	if places[0].name == "*" { // A mask does not reach the keys of a map.
		rule = quote(places[0].parent.withTopic() + "={}")
	}
	var flags []string
	for _, at := range places {
		if flag := allowFlag(at); !slices.Contains(flags, flag) {
			flags = append(flags, flag)
		}
	}
	if len(flags) == 1 {
		return fmt.Sprintf("mask %s too, or, if that is a coincidence, keep it with %s", rule, flags[0])
	}
	return fmt.Sprintf("mask each such field too, as in %s, or, if it is a coincidence, keep it with its flag: %s", rule, strings.Join(flags, " "))
}

// allowFlag returns the flag that keeps only the copies at and below a place. A path without its topic would also apply
// to the other topics, and the name of a rule would allow the rule's originals everywhere.
func allowFlag(at *place) string {
	for at.isRule && at.parent != nil {
		at = at.parent
	}
	return "--allow-copies " + quote(at.withTopic())
}

// quote quotes a path for a shell, which would expand "value.$ref".
func quote(path string) string {
	if strings.ContainsAny(path, "$`!\"\\") {
		return text.SingleQuote(path)
	}
	return `"` + path + `"`
}
