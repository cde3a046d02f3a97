package mask

import (
	"fmt"
	"hash/maphash"
	"unicode"
	"unicode/utf8"
)

// Index holds the hashes of the originals of all records, so that a Masker finds the copies in other records and topics:
// the former name in a change event, or a note about a customer. It is valid only in the process that filled it.
//
// An original is indexed by the text from its first word to its last, and by its first word. A search therefore costs one
// lookup for a word that begins no original.
type Index map[uint64]uint64

// Bit n of an entry says that an original of n+1 words begins with the entry's text. If that text is an original itself,
// the bits from ruleShift on hold the position of its rule, from 1.
const (
	// maxWords is the number of words by which a longer original is found.
	maxWords    = 16
	addressBit  = 1 << maxWords
	capitalsBit = addressBit << 1
	ruleShift   = maxWords + 2
)

// maxEntries limits an Index to about 1 GiB. An original takes at most two.
const maxEntries = 40_000_000

var hashSeed = maphash.MakeSeed()

// add indexes the originals of the record that m has just masked. It fails if the index is full.
func (x Index) add(m *Masker) error {
	for _, o := range m.originals {
		if o.rule.Edit {
			continue
		}
		m.words = appendWords(m.words[:0], o.text)
		words := m.words[:min(len(m.words), maxWords)]
		if len(words) == 0 || words[len(words)-1].end-words[0].start < minWholeCopy {
			continue
		}
		if len(x) >= maxEntries {
			return fmt.Errorf("over %d million distinct values are masked, which are too many to search for their copies: "+
				"capture a shorter time, or omit the search for %q with --allow-copies", maxEntries/2_000_000, o.rule.Name)
		}
		x[hashWords(o.text, words[:1])] |= 1 << (len(words) - 1)

		entry := uint64(o.rule.index+1) << ruleShift
		if o.address {
			entry |= addressBit
		}
		if o.capitals {
			entry |= capitalsBit
		}
		if whole := hashWords(o.text, words); x[whole]>>ruleShift == 0 {
			x[whole] |= entry
		}
	}
	return nil
}

// appendOriginals appends the originals that data has as whole words.
func (x Index) appendOriginals(list []original, m *Masker, data []byte) []original {
	if len(x) == 0 {
		return list
	}
	m.words = appendWords(m.words[:0], data)
	for i := range m.words {
		rest := m.words[i:]
		lengths := uint16(x[hashWords(data, rest[:1])])
		for n := 1; lengths != 0 && n <= len(rest); n, lengths = n+1, lengths>>1 {
			if lengths&1 == 0 {
				continue
			}
			if o, ok := x.find(m, data[rest[0].start:rest[n-1].end]); ok {
				list = append(list, o)
			}
		}
	}
	return list
}

// find returns the original with the given folded text.
func (x Index) find(m *Masker, text []byte) (original, bool) {
	entry := x[maphash.Bytes(hashSeed, text)]
	if entry>>ruleShift == 0 {
		return original{}, false
	}
	return original{text, &m.rules[entry>>ruleShift-1], entry&addressBit != 0, entry&capitalsBit != 0}, true
}

// word is the position of a run of letters and digits.
type word struct{ start, end int }

func hashWords(text []byte, words []word) uint64 {
	return maphash.Bytes(hashSeed, text[words[0].start:words[len(words)-1].end])
}

// appendWords appends the words of a text. In a script that has no spaces after names, each letter is a word.
// Binary data is one word.
func appendWords(words []word, text []byte) []word {
	if !utf8.Valid(text) {
		return append(words, word{0, len(text)})
	}
	inWord := false
	for i := 0; i < len(text); {
		r, size := utf8.DecodeRune(text[i:])
		switch {
		case !unicode.IsLetter(r) && !unicode.IsDigit(r):
			inWord = false
		case r >= utf8.RuneSelf && unicode.In(r, unicode.Han, unicode.Hiragana, unicode.Katakana, unicode.Hangul, unicode.Thai):
			words, inWord = append(words, word{i, i + size}), false
		case inWord:
			words[len(words)-1].end = i + size
		default:
			words, inWord = append(words, word{i, i + size}), true
		}
		i += size
	}
	return words
}
