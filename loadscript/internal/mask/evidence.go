package mask

import (
	"bytes"
	"cmp"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/capture"
	"github.com/streambus/streambus/wire/schema"
)

// maxFields limits each map of an evidence, because the keys of a map in the records can all differ.
const maxFields = 50_000

// evidence is what the records of one topic show about where the data of one rule can be.
type evidence struct {
	// originals holds the kinds of the replaced data.
	originals kinds
	// distinct holds the fields that a record has beside the rule's field, with other data. They are not its other name.
	distinct map[fieldID]bool
	// populated holds each Codec.version in which a record has data in the rule's field.
	populated map[string]bool
	// candidates holds the fields that remain where the rule's field has no data, with the first such record.
	candidates map[candidate]position
	// positional holds the kinds of data that remain in a part that only a schema ID gives its field names.
	positional kinds
}

// fieldID identifies a field. With an e-mail address it counts as another one, so that a field for free text or for any ID
// does not hide an address. The zero value is never distinct.
type fieldID struct {
	path       uint64
	hasAddress bool
}

type candidate struct {
	id       fieldID
	contains kinds
	sameName bool
	// absent says that the record lacks the rule's field, as opposed to having it null, empty or unset.
	absent bool
	// version is the Codec.version of the part with the rule's field.
	version string
}

type position struct {
	topic     string
	partition int32
	offset    int64
}

func (p position) String() string {
	return fmt.Sprintf("offset %d of %s/%d", p.offset, p.topic, p.partition)
}

var hashSeed = maphash.MakeSeed()

func (f *field) id() fieldID {
	var h maphash.Hash
	h.SetSeed(hashSeed)
	for p := f.path; p != nil; p = p.parent {
		h.WriteString(p.name)
		h.WriteByte(0)
	}
	return fieldID{h.Sum64(), hasAddress(f.text)}
}

// section is the key, the value or a header of a record, before masking.
type section struct {
	// header is empty for the key and the value.
	header string
	part   capture.Part
	// codec is nil if the data is no document.
	codec  *Codec
	fields []field
	// removed says for each field that it is replaced or dropped.
	removed []bool
}

func (s *section) isTarget(rule *activeRule) bool {
	return strings.EqualFold(s.header, rule.Header) && s.part == rule.Part
}

// sections splits a record that m has just masked, given as it was before.
func (m *Masker) sections(r *capture.Record) (list []section) {
	add := func(s section, data []byte, dropped bool) {
		root := &fieldPath{name: s.part.String() + s.header}
		if s.codec != nil {
			s.fields = s.codec.fields(root)
		} else if isBinaryInteger(data) {
			s.fields = []field{{path: root, text: decimal(data), kind: kindNumber}}
		} else if len(data) > 0 {
			s.fields = []field{{path: root, text: data, kind: kindText}}
		}
		s.removed = slices.Repeat([]bool{dropped}, len(s.fields))
		list = append(list, s)
	}
	for p := range capture.Parts {
		s := section{part: p}
		if len(*r.Data(p)) > 0 && m.codecs[p].Decode(r) == nil {
			s.codec = m.codecs[p]
		}
		add(s, *r.Data(p), p == capture.Key && m.opts.DropsKey)
	}
	for _, h := range r.Headers {
		if name := string(h.Name); name != schema.KeyHeader && name != schema.ValueHeader {
			add(section{header: cmp.Or(name, " "), part: capture.Value}, h.Value, m.dropsHeader(h.Name))
		}
	}
	return list
}

// match is where the path of a rule leads in one record.
type match struct {
	// originals holds the replaced texts and their words, in lower case.
	originals map[string]bool
	// lacking holds the fields of the array elements that lack the rule's field.
	lacking map[*field]bool
	// version is as in candidate.
	version string
	// unset says that a Protobuf message lacks the first name of the path, as it does if that field is not set.
	unset bool
}

// survey adds a record that m has just masked, given as it was before, to the evidence of each rule.
func (m *Masker) survey(r *capture.Record, texts *recurrences) {
	rules := slices.Concat(m.byPart[capture.Key], m.byPart[capture.Value], m.headers)
	at := position{m.opts.Topic, r.Partition, r.Offset}
	sections, matches := m.sections(r), make([]match, len(rules))
	// What remains is known only after all rules have been located.
	for i, rule := range rules {
		matches[i] = rule.locate(sections, texts)
	}
	for _, s := range sections {
		positional := s.codec != nil && s.codec.isPositional()
		for j := range s.fields {
			if s.removed[j] {
				continue
			}
			f := &s.fields[j]
			texts.addRemaining(f, rules, at)
			for i, rule := range rules {
				if positional && s.isTarget(rule) {
					rule.positional |= f.contains()
				}
				if !rule.Optional {
					rule.addRemaining(f, &matches[i], at)
				}
			}
		}
	}
}

// locate follows the rule's path, and marks the fields that it replaces.
func (rule *activeRule) locate(sections []section, texts *recurrences) match {
	found := match{originals: map[string]bool{}, lacking: map[*field]bool{}}
	for _, s := range sections {
		if !s.isTarget(rule) {
			continue
		}
		remove := func(from, to int) {
			for i := from; i < to; i++ {
				s.removed[i] = true
				texts.addOriginal(&s.fields[i], rule)
				rule.originals |= s.fields[i].is()
				text := string(bytes.ToLower(s.fields[i].text))
				// A schema gives a number without a value the default 0.
				if text == "0" && s.codec != nil && s.codec.schema != nil {
					continue
				}
				for _, word := range append(strings.Fields(text), text) {
					found.originals[word] = true
				}
			}
		}
		if s.codec == nil {
			remove(0, len(s.fields))
			continue
		}
		document := s.codec.document
		e := edit{format: s.codec.format(), element: document}
		e.with = func(dst, value []byte) []byte {
			remove(within(s.fields, document, value))
			return dst
		}
		// elements holds ranges of fields. An element can lack the field many times.
		elements := map[int]int{}
		e.lacks = func(depth int) {
			// Further down, the object may be a map, whose keys no schema declares.
			found.unset = found.unset || (depth == 0 && e.format == schema.Protobuf)
			from, to := within(s.fields, document, e.element)
			elements[from] = max(elements[from], to)
		}
		e.apply(nil, document, rule.Path, 0)
		for from, to := range elements {
			for i := from; i < to; i++ {
				found.lacking[&s.fields[i]] = true
			}
		}
		if found.version = s.codec.version(); len(found.originals) > 0 {
			rule.populated[found.version] = true
		}
	}
	return found
}

// addRemaining adds a field that is passed on unchanged.
func (rule *activeRule) addRemaining(f *field, m *match, at position) {
	id := f.id()
	if len(m.originals) > 0 && !m.lacking[f] {
		if !rule.distinct[id] && len(rule.distinct) < maxFields && (rule.allowsCopyOf(f.text) || !m.originals[string(bytes.ToLower(f.text))]) {
			rule.distinct[id] = true
		}
		return
	}
	distance := f.path.distance(rule.field())
	c := candidate{id: id, contains: f.contains(), sameName: distance >= 0, absent: rule.absent && !m.unset, version: m.version}
	// A change event has one column as both before.name and after.name, so different data there proves nothing.
	parallel := distance > 0 && distance == strings.Count(rule.Path, ".") && !rule.AllowCopies
	if !parallel && rule.distinct[id] {
		return
	}
	if _, known := rule.candidates[c]; parallel || (!known && len(rule.candidates) >= maxFields) {
		c.id = fieldID{}
	}
	if _, known := rule.candidates[c]; !known {
		rule.candidates[c] = at
	}
}

// checkAbsences returns an error if a record may have the rule's data, which is of the given kinds, under another name.
func (rule *activeRule) checkAbsences(originals kinds) error {
	var doubtful []position
	for c, at := range rule.candidates {
		possible := originals & kindAddress
		// A compatible rename keeps the old field in the schema, and leaves it null, empty or 0.
		if c.absent || (c.version != "" && !rule.populated[c.version]) {
			possible = cmp.Or(originals, ^kinds(0))
		}
		if !rule.distinct[c.id] && (c.sameName || c.contains&possible != 0) {
			doubtful = append(doubtful, at)
		}
	}
	if len(doubtful) == 0 {
		return nil
	}
	first := slices.MinFunc(doubtful, func(a, b position) int {
		return cmp.Or(cmp.Compare(a.partition, b.partition), cmp.Compare(a.offset, b.offset))
	})
	return fmt.Errorf("%s lacks %q, and has another field that may hold that data: "+
		"replace that field too, or write %q to pass it on unchanged", first, rule.Name, rule.Name+"?")
}

// SchemaDependent returns a rule whose data could remain if the records were written with their fields in another order
// than the Resolver's schemas have, or "" if there is none. It covers the records that an Audit has surveyed.
func (m *Masker) SchemaDependent() string {
	for _, rule := range m.rules {
		possible := cmp.Or(rule.originals, ^kinds(0))
		// Addresses at the path confirm the schema only if the user expects them there.
		expected := rule.Address || strings.HasSuffix(strings.ToLower(rule.field()), "mail")
		if possible&kindAddress != 0 && !expected {
			possible |= kindText
		}
		if expected {
			possible |= kindAddress
		}
		if rule.positional&possible != 0 {
			return rule.Name
		}
	}
	return ""
}
