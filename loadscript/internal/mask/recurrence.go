package mask

import (
	"bytes"
	"fmt"
	"hash/maphash"
	"slices"
	"unicode"
)

// maxTexts limits each map of recurrences. Later texts are still compared with the other map.
const maxTexts = 200_000

// recurrences finds an original of one record that remains in another, such as the former address in a change event, or the
// key of another topic. It compares the hashes of whole fields.
type recurrences struct {
	originals map[uint64]*activeRule
	remaining map[uint64]position
	// err describes the first one.
	err error
}

// isWord reports whether a text is unlikely to equal another by chance, as counters and times do.
func isWord(text []byte) bool {
	return len(text) >= minWholeCopy && bytes.ContainsFunc(text, func(r rune) bool { return unicode.IsLetter(r) && r != 'T' && r != 'Z' })
}

// textHash returns the hash of a field's text, unless that can recur by chance.
func textHash(f *field) (hash uint64, ok bool) {
	text := f.text
	if bytes.IndexByte(text, '@') > 0 {
		text = bytes.ToLower(text)
	}
	return maphash.Bytes(hashSeed, text), f.kind == kindText && isWord(text)
}

func (c *recurrences) addOriginal(f *field, rule *activeRule) {
	hash, ok := textHash(f)
	if !ok || rule.allowsCopyOf(f.text) {
		return
	}
	if at, remains := c.remaining[hash]; remains {
		c.report(at, rule)
	}
	if len(c.originals) < maxTexts {
		c.originals[hash] = rule
	}
}

func (c *recurrences) addRemaining(f *field, rules []*activeRule, at position) {
	hash, ok := textHash(f)
	sameName := func(r *activeRule) bool { return f.path.distance(r.field()) >= 0 }
	if !ok || (len(f.text) < minCopy && !slices.ContainsFunc(rules, sameName)) {
		return
	}
	if rule := c.originals[hash]; rule != nil {
		c.report(at, rule)
	}
	if len(c.remaining) < maxTexts {
		c.remaining[hash] = at
	}
}

func (c *recurrences) report(at position, rule *activeRule) {
	if c.err == nil {
		c.err = fmt.Errorf("an original recurs in another record: %w", errCopy(at.String(), rule))
	}
}
