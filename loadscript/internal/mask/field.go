package mask

import (
	"bytes"
	"regexp"
	"slices"
	"sort"
	"strings"
	"unicode"
)

// kinds is a set of the kinds of data that a field keeps when it is renamed.
type kinds uint8

const (
	kindText kinds = 1 << iota
	kindAddress
	kindNumber
	kindBoolean
)

// field is a scalar of a document, or a whole key, value or header that is no document.
type field struct {
	path *fieldPath
	text []byte
	// kind is the JSON type, which is never kindAddress.
	kind kinds
	// start is the position in the document.
	start int
}

// fieldPath is the last name of a path. The elements of an array share its path.
type fieldPath struct {
	parent *fieldPath
	name   string
}

// distance returns how many names lie between the root and a name of the path in any letter case, or -1.
func (p *fieldPath) distance(name string) int {
	n := -1
	for ; p.parent != nil; p = p.parent {
		if n >= 0 || strings.EqualFold(p.name, name) {
			n++
		}
	}
	return n
}

// appendFields appends the scalars of valid JSON that are neither null nor empty, in the order of their positions.
func appendFields(list []field, value []byte, path *fieldPath, start, depth int) []field {
	f := field{path: path, text: Text(value), kind: kindText, start: start}
	switch first := value[0]; {
	case first == 'n' || len(f.text) == 0:
		return list
	case first == 't' || first == 'f':
		f.kind = kindBoolean
	case first == '"' || depth > maxDepth:
	case first == '{' || first == '[':
		for m := range members(value) {
			inner := path
			if m.name != nil {
				inner = &fieldPath{path, string(Text(m.name))}
			}
			// An address that is the key of a map is data too.
			if hasAddress(m.name) {
				list = append(list, field{path: path, text: Text(m.name), kind: kindText, start: start + m.start - 1})
			}
			list = appendFields(list, value[m.start:m.end], inner, start+m.start, depth+1)
		}
		return list
	default:
		f.kind = kindNumber
	}
	return append(list, f)
}

// scalars returns the fields of valid JSON, apart from booleans.
func scalars(value []byte) []field {
	return slices.DeleteFunc(appendFields(nil, value, nil, 0, 0), func(f field) bool { return f.kind == kindBoolean })
}

// within returns the range of a document's fields that lie in value, which must be a subslice of the document.
func within(fields []field, document, value []byte) (from, to int) {
	start := cap(document) - cap(value)
	index := func(at int) int { return sort.Search(len(fields), func(i int) bool { return fields[i].start >= at }) }
	return index(start), index(start + len(value))
}

var addressInText = regexp.MustCompile(`[^\s"]@[^\s"]`)

func hasAddress(text []byte) bool {
	text = unescape(text)
	return bytes.IndexByte(text, '@') > 0 && addressInText.Match(text)
}

// is returns the kinds as which a producer could write the field's data.
func (f *field) is() kinds {
	switch {
	case f.kind != kindText:
		return f.kind
	case emailSyntax.Match(f.text):
		return kindAddress
	case !bytes.ContainsFunc(f.text, unicode.IsLetter):
		return kindText | kindNumber
	}
	return kindText
}

// contains returns the kinds of data that the field may contain.
func (f *field) contains() kinds {
	k := f.kind
	if bytes.ContainsAny(f.text, "0123456789") {
		k |= kindNumber
	}
	if hasAddress(f.text) {
		k |= kindAddress
	}
	return k
}
