package mask

import (
	"fmt"
	"hash/maphash"
	"maps"
	"regexp"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/capture"
)

// Renames compares the records of a capture, to tell a field that some of them lack from one that they have under another
// name. The evidence is a string that a Sparse rule replaces in one record, and that remains in a record without its field.
// All e-mail addresses count as one string.
type Renames struct {
	seed  maphash.Seed
	rules map[string]*ruleHistory
	// written holds the replacements in the current record, which are no evidence.
	written []string
}

// maxRemembered limits each set of a ruleHistory. Later strings are still compared with the other set.
const maxRemembered = 100_000

type ruleHistory struct {
	replaced, remaining stringSet
	// common says that the sets intersect.
	common       bool
	wroteAddress bool
}

type stringSet struct {
	hashes     map[uint64]struct{}
	hasAddress bool
}

// NewRenames returns a Renames that has seen no record.
func NewRenames() *Renames {
	return &Renames{seed: maphash.MakeSeed(), rules: map[string]*ruleHistory{}}
}

// Watch adds the records that m masks from now on.
func (r *Renames) Watch(m *Masker) {
	m.renames = r
	for _, rule := range m.rules {
		if r.rules[rule.Name] == nil {
			r.rules[rule.Name] = &ruleHistory{
				replaced: stringSet{hashes: map[uint64]struct{}{}}, remaining: stringSet{hashes: map[uint64]struct{}{}},
			}
		}
	}
}

// stringSyntax matches a string of valid JSON, with the colon that follows a member's name.
var stringSyntax = regexp.MustCompile(`"(?:[^"\\]|\\.)*"(?:\s*:)?`)

// stringValues returns the strings of a JSON value, without the names of members.
func stringValues(value []byte) (list []string) {
	for _, s := range stringSyntax.FindAll(value, -1) {
		if s[len(s)-1] == '"' {
			list = append(list, string(Text(s)))
		}
	}
	return list
}

// add puts a string into one set of a history, and looks it up in the other.
func (r *Renames) add(h *ruleHistory, set, other *stringSet, text string) {
	if len(text) < minWholeCopy {
		return
	}
	hash := maphash.String(r.seed, text)
	if len(set.hashes) < maxRemembered {
		set.hashes[hash] = struct{}{}
	}
	set.hasAddress = set.hasAddress || emailSyntax.MatchString(text)
	_, common := other.hashes[hash]
	h.common = h.common || common || (set.hasAddress && other.hasAddress)
}

func (r *Renames) addReplacement(rule *activeRule, original, replacement []byte) {
	h := r.rules[rule.Name]
	r.written = append(r.written, stringValues(replacement)...)
	if !rule.Sparse {
		return
	}
	for _, text := range stringValues(original) {
		r.add(h, &h.replaced, &h.remaining, text)
	}
	h.wroteAddress = h.wroteAddress || emailSyntax.Match(replacement)
}

// addRecord adds what remains of the value that m has just masked.
func (r *Renames) addRecord(m *Masker) {
	slices.Sort(r.written)
	for _, rule := range m.byPart[capture.Value] {
		if !rule.absent || rule.Optional {
			continue
		}
		h := r.rules[rule.Name]
		for _, text := range stringValues(m.codecs[capture.Value].Document()) {
			if _, written := slices.BinarySearch(r.written, text); !written {
				r.add(h, &h.remaining, &h.replaced, text)
			}
		}
	}
}

// Err returns an error if a field seems to have another name in some records.
func (r *Renames) Err() error {
	for _, name := range slices.Sorted(maps.Keys(r.rules)) {
		if r.rules[name].common {
			return fmt.Errorf("a record lacks %q, but has such data in another field: replace that too, or write %q if it may be sent",
				name, name+"?")
		}
	}
	return nil
}

// Misplaced reports whether a rule wrote e-mail addresses into a field that never had one, as with the wrong schema.
func (r *Renames) Misplaced() bool {
	for _, h := range r.rules {
		if h.wroteAddress && !h.replaced.hasAddress {
			return true
		}
	}
	return false
}
