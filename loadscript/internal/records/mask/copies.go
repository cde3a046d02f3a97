package mask

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"hash/maphash"
	"regexp"
	"unicode"
	"unicode/utf8"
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
	// text is in lower case if it is an e-mail address.
	text    []byte
	rule    *activeRule
	address bool
}

// isShortNumber reports whether the original, such as an amount, often equals other data by chance.
func (o *original) isShortNumber() bool {
	return len(o.text) < minCopy && !bytes.ContainsFunc(o.text, unicode.IsLetter)
}

// remember adds the fields that a rule has replaced to the originals.
func (m *Masker) remember(rule *activeRule, fields []field, replacement []byte) {
	for _, f := range fields {
		rule.kinds |= f.is()
		if rule.AllowCopies || f.kind == kindBoolean || len(f.text) < minWholeCopy || bytes.Contains(replacement, f.text) ||
			(rule.Edit && len(m.originals) >= maxEdited) || placeholders.Match(f.text) {
			continue
		}
		o := original{bytes.Clone(f.text), rule, isAddress(f.text)}
		if o.address {
			o.text = bytes.ToLower(o.text)
		}
		m.originals = append(m.originals, o)
		rule.searched.add(m.record, true)
	}
}

// copies counts the records in which one place has an original of one rule.
type copies struct {
	// telling counts only the originals that are no short numbers, and addresses only e-mail addresses.
	all, telling, addresses tally
	// distinct holds the hashes of the first minDistinct originals.
	distinct map[uint64]bool
}

const minDistinct = 5

var hashSeed = maphash.MakeSeed()

// isFrequent reports whether the copies are no coincidence among that many records. One common value, such as "unknown",
// can fill two unrelated fields in many records, but not in nearly all.
func (c *copies) isFrequent(records int64) bool {
	return (len(c.distinct) == minDistinct && 10*c.all.n >= records) || (c.telling.n > 1 && 10*c.telling.n >= 9*records)
}

// findCopies searches the unmasked fields of a record with the given size for its originals. It sets
// m.copied if the record must not be passed on, and fails if that copy also ends the pass.
func (m *Masker) findCopies(size int64) error {
	if int64(len(m.originals))*size > maxSearch {
		return errors.New("it has too many masked fields to search it for their copies: --allow-copies PATH omits that search")
	}
	for _, f := range m.left {
		if len(f.text) < minWholeCopy || f.kind == kindBoolean {
			continue
		}
		plain := unescape(f.text)
		var lower []byte
		if bytes.IndexByte(plain, '@') > 0 {
			lower = bytes.ToLower(plain)
		}
		for _, o := range m.originals {
			if !hasCopy(f.text, o.text) && !hasCopy(plain, o.text) && !(o.address && hasCopy(lower, o.text)) {
				continue
			}
			if !o.rule.Edit && !o.isShortNumber() && (m.copied == nil || o.address) {
				m.copied = fmt.Errorf("%s has a copy of %q: %s", f.at, o.rule.Name, remedy(f.at, o.rule))
				if o.address || m.strict {
					return m.copied
				}
			}
			m.count(f.at, &o)
		}
	}
	return nil
}

func (m *Masker) count(at *place, o *original) {
	c := at.copies[o.rule]
	if c == nil {
		c = &copies{distinct: map[uint64]bool{}}
		at.copies[o.rule] = c
	}
	if c.all.add(m.record, true) && len(c.distinct) < minDistinct {
		c.distinct[maphash.Bytes(hashSeed, o.text)] = true
	}
	c.telling.add(m.record, !o.isShortNumber())
	c.addresses.add(m.record, o.address)
}

func remedy(at *place, rule *activeRule) string {
	return fmt.Sprintf("mask %s too, or accept that with --allow-copies %q", at, rule.Name)
}

func hasCopy(data, text []byte) bool {
	if len(text) >= minCopy {
		return bytes.Contains(data, text)
	}
	for from := 0; ; from++ {
		i := bytes.Index(data[from:], text)
		if i < 0 {
			return false
		}
		from += i
		before, _ := utf8.DecodeLastRune(data[:from])
		after, _ := utf8.DecodeRune(data[from+len(text):])
		if !unicode.In(before, unicode.L, unicode.N) && !unicode.In(after, unicode.L, unicode.N) {
			return true
		}
	}
}

var escapeSyntax = regexp.MustCompile(`(\\u[[:xdigit:]]{4})+|\\["\\/bfnrt]|%[[:xdigit:]]{2}`)

// unescape decodes the escape sequences of JSON and of URLs.
func unescape(data []byte) []byte {
	if !bytes.ContainsAny(data, `\%`) {
		return data
	}
	return escapeSyntax.ReplaceAllFunc(data, func(escape []byte) []byte {
		if escape[0] == '%' {
			decoded, _ := hex.AppendDecode(nil, escape[1:]) // The digits are valid.
			return decoded
		}
		return Text(fmt.Appendf(nil, `"%s"`, escape))
	})
}
