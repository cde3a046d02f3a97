package mask

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"regexp"
	"slices"
	"strconv"
	"unicode"
)

// kinds is a set of the kinds of data by which two fields of a schema can be told apart.
type kinds uint8

const (
	kindText kinds = 1 << iota
	kindAddress
	kindNumber
	kindBoolean
)

// field is a scalar of a document, or a whole key, value or header that is no document.
type field struct {
	// at is nil for an original.
	at   *place
	text []byte
	// kind is the JSON type, which is never kindAddress. It is 0 for another encoding of a field.
	kind kinds
}

// place is a path in the records of a topic, with what a survey has found there. The elements of an array share its path.
type place struct {
	topic    string
	parent   *place
	name     string
	children map[string]*place
	// records counts the records with unmasked data here.
	records      tally
	copies       map[*activeRule]*copies
	allowsCopies bool
	// isRule says that a rule has the same topic and path, as one for the values of a map has for its keys.
	isRule bool
}

// The keys of a map can all differ. The names that exceed maxChildren become *, and maxPlaces limits a whole topic.
const (
	maxChildren = 500
	maxPlaces   = 5000
)

func (p *place) String() string {
	if p.parent == nil {
		return p.name
	}
	return p.parent.String() + "." + p.name
}

// withTopic returns the path in the form TOPIC:PATH.
func (p *place) withTopic() string { return p.topic + ":" + p.String() }

// isNamed reports whether a path of the form [TOPIC:]PATH is that of the place.
func (p *place) isNamed(path string) bool { return path == p.String() || path == p.withTopic() }

// shown returns the path for a list, in which a map with too many keys is one entry.
func (p *place) shown() string {
	shown := p.String()
	for ; p != nil; p = p.parent {
		if len(p.children) > maxChildren {
			shown = p.String() + ".*"
		}
	}
	return shown
}

// hasData reports whether a record has unmasked data at or below the place.
func (p *place) hasData() bool {
	for _, child := range p.children {
		if child.hasData() {
			return true
		}
	}
	return p.records.n > 0
}

// idSyntax matches the keys of a map that are numbers or IDs, rather than the names of fields.
var idSyntax = regexp.MustCompile(`^\d+$|(\d.*){4}|.{100}`)

// child returns the place of a member. A name that is data must not be printed, so it becomes *, and a field of the list.
func (m *Masker) child(list []field, parent *place, name []byte) ([]field, *place) {
	// A short name at the top of a document is a field's, even if some original equals it.
	nested := parent != nil && parent.parent != nil
	isOriginal := (len(name) >= minCopy || (nested && len(name) >= minWholeCopy)) && m.isOriginal(name)
	if parent != nil && !isOriginal && parent.children[string(name)] != nil {
		return list, parent.children[string(name)]
	}
	at, shown := parent, string(name)
	isData := isOriginal || !isText(name) || hasAddress(name) || idSyntax.Match(name)
	if parent != nil {
		if isData || len(parent.children) >= maxChildren {
			shown = "*"
		}
		if parent.children[shown] == nil && len(m.places) < maxPlaces {
			parent.children[shown] = m.newPlace(parent, shown)
		}
		at = cmp.Or(parent.children[shown], parent)
	}
	if isData {
		list = append(list, field{at: at, text: name})
	}
	return list, at
}

// isOriginal reports whether the name of a member is an original. The field customer is no copy of the value "Customer".
func (m *Masker) isOriginal(name []byte) bool {
	folded := fold(name)
	equal := func(o original) bool { return bytes.Equal(o.text, folded) && o.capitals == hasCapitals(name) }
	indexed, _ := m.index.find(m, folded)
	return equal(indexed) || slices.ContainsFunc(m.originals, equal)
}

func (m *Masker) newPlace(parent *place, name string) *place {
	p := &place{topic: m.opts.Topic, parent: parent, name: name, children: map[string]*place{}, copies: map[*activeRule]*copies{}}
	p.allowsCopies = (parent != nil && parent.allowsCopies) ||
		slices.ContainsFunc(m.opts.AllowCopies, p.isNamed)
	p.isRule = slices.ContainsFunc(m.rules, func(r activeRule) bool { return r.isNamed(p.withTopic()) })
	m.places = append(m.places, p)
	return p
}

// appendFields appends the scalars of valid JSON that are neither null nor empty. c decoded the JSON, or is nil.
func (m *Masker) appendFields(list []field, c *Codec, value []byte, at *place, depth int) []field {
	f := field{at: at, text: Text(value), kind: kindText}
	switch first := value[0]; {
	case first == 'n' || len(f.text) == 0:
		return list
	case first == 't' || first == 'f':
		f.kind = kindBoolean
	case first == '"' || depth > maxDepth:
		if data := c.binary(f.text); len(data) >= minWholeCopy {
			if isBinaryInteger(data) {
				list = append(list, field{at: at, text: decimal(data)})
			}
			if isText(data) {
				f.text, data = data, f.text
			}
			list = append(list, field{at: at, text: data})
		}
	case first == '{' || first == '[':
		for member := range members(value) {
			inner := at
			if member.name != nil {
				list, inner = m.child(list, at, Text(member.name))
			}
			list = m.appendFields(list, c, value[member.start:member.end], inner, depth+1)
		}
		return list
	default:
		f.kind = kindNumber
	}
	return append(list, f)
}

// appendRaw appends data that is no document.
func appendRaw(list []field, data []byte, at *place) []field {
	switch {
	case len(data) == 0:
		return list
	case isBinaryInteger(data):
		return appendDouble(append(list, field{at: at, text: decimal(data), kind: kindNumber}), data, at)
	}
	return append(list, field{at: at, text: data, kind: kindText})
}

// appendDouble appends binary data as Kafka's DoubleSerializer means it.
func appendDouble(list []field, data []byte, at *place) []field {
	if len(data) != 8 {
		return list
	}
	// Read that way, most integers are tiny or huge.
	number := math.Float64frombits(binary.BigEndian.Uint64(data))
	size := math.Abs(number)
	if isPlausible := size >= 1e-6 && size <= 1<<53; !isPlausible {
		return list
	}

	// The search compares text, and producers write 20 as 20.0 or 20.00 too.
	shortest := strconv.AppendFloat(nil, number, 'f', -1, 64)
	list = append(list, field{at: at, text: shortest, kind: kindNumber})
	_, fraction, _ := bytes.Cut(shortest, []byte("."))
	for decimals := len(fraction) + 1; decimals <= 2; decimals++ {
		list = append(list, field{at: at, text: strconv.AppendFloat(nil, number, 'f', decimals, 64), kind: kindNumber})
	}
	return list
}

var addressInText = regexp.MustCompile(`[\pL\pN._+-]+@[\pL\pN-]+(\.[\pL\pN-]+)*`)

func hasAddress(text []byte) bool {
	text = unescape(text)
	return bytes.IndexByte(text, '@') > 0 && addressInText.Match(text)
}

func isAddress(text []byte) bool {
	return bytes.IndexByte(text, '@') > 0 && isText(text) && emailSyntax.Match(text)
}

// is returns the kinds as which a producer could write the field's data.
func (f *field) is() kinds {
	switch {
	case f.kind != kindText:
		return f.kind
	case isAddress(f.text):
		return kindAddress
	case !bytes.ContainsFunc(f.text, unicode.IsLetter):
		return kindText | kindNumber
	}
	return kindText
}

// contains returns the kinds of data that the field may contain.
func (f *field) contains() kinds {
	k := f.kind
	if k != 0 && bytes.ContainsAny(f.text, "0123456789") {
		k |= kindNumber
	}
	if k != 0 && hasAddress(f.text) {
		k |= kindAddress
	}
	return k
}
