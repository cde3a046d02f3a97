package mask

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// originalsIn returns the originals that data contains, until the next call. The first own ones are of the current record.
func (m *Masker) originalsIn(data []byte) (found []original, own int) {
	forms := append(make([][]byte, 0, 3), fold(data))
	if plain := unescape(data); len(plain) != len(data) {
		forms = append(forms, fold(plain))
	}
	if !utf8.Valid(data) {
		forms = append(forms, data)
	}
	m.found, own = m.search(m.found[:0], forms)
	if !slices.ContainsFunc(m.found, original.isShortNumber) {
		return m.found, own
	}

	// The year of every date equals the ID of some user, so a short number must also occur outside the compounds.
	for i, form := range forms {
		forms[i] = compounds.ReplaceAllFunc(form, m.onlyIfOriginal)
	}
	remaining, _ := m.search(nil, forms)
	outside := map[string]bool{}
	for _, o := range remaining {
		outside[string(o.text)] = true
	}
	isPart := func(o original) bool { return o.isShortNumber() && !outside[string(o.text)] }
	own = len(slices.DeleteFunc(slices.Clone(m.found[:own]), isPart))
	return slices.DeleteFunc(m.found, isPart), own
}

func (o original) isShortNumber() bool {
	return len(o.text) < minCopy && !bytes.ContainsFunc(o.text, unicode.IsLetter)
}

// search appends the originals that any form of a field contains, those of the current record first.
func (m *Masker) search(list []original, forms [][]byte) (found []original, own int) {
	for _, o := range m.originals {
		if slices.ContainsFunc(forms, func(form []byte) bool { return hasCopy(form, o.text) }) {
			list = append(list, o)
		}
	}
	own = len(list)
	for _, form := range forms {
		list = m.index.appendOriginals(list, m, form)
	}
	return list, own
}

const month = `(?:jan(?:uary)?|feb(?:ruary)?|mar(?:ch)?|apr(?:il)?|may|june?|july?|aug(?:ust)?|sep(?:tember)?|oct(?:ober)?|(?:nov|dec)(?:ember)?)`

// compounds matches the values whose groups of digits mean nothing alone.
var compounds = regexp.MustCompile(`\b(?:` + strings.Join([]string{
	uuidPattern,
	`(?:19|20)\d\d[-/]\d\d[-/]\d\d(?:[t ]\d\d:\d\d(?::\d\d(?:[.,]\d+)?)?(?:[-+]\d\d:?\d\d)?|\D|$)`, // ISO 8601
	`\d\d?(?:[-/]\d\d?[-/]|[-/ ]` + month + `[-/ ])(?:19|20)\d\d\b`,                                // dates that end with the year
	month + ` \d\d?, (?:19|20)\d\d\b`,
	`\d+(?:\.\d+)+`, // a decimal or a version
}, "|") + `)`)

// onlyIfOriginal returns a compound that is an original itself, such as an amount, or an integer with a fraction of
// zeros. Otherwise it returns nil.
func (m *Masker) onlyIfOriginal(compound []byte) []byte {
	_, fraction, isDecimal := bytes.Cut(compound, []byte("."))
	_, indexed := m.index.find(m, compound)
	equal := func(o original) bool { return bytes.Equal(bytes.TrimPrefix(o.text, []byte("-")), compound) }
	if indexed || (isDecimal && len(bytes.Trim(fraction, "0")) == 0 && numberSyntax.Match(compound)) ||
		slices.ContainsFunc(m.originals, equal) {
		return compound
	}
	return nil
}

// fold returns text in lower case, in which the letters that share their capitals are equal too.
func fold(text []byte) []byte {
	lower := bytes.ToLower(text)
	if !bytes.ContainsAny(lower, "ςıß") {
		return lower
	}
	return []byte(sharedCapitals.Replace(string(lower)))
}

func hasCapitals(text []byte) bool { return bytes.ContainsFunc(text, unicode.IsUpper) }

var sharedCapitals = strings.NewReplacer("ς", "σ", "ı", "i", "ß", "ss")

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
