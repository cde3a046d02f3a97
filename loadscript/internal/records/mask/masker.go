package mask

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// Options configures a Masker.
type Options struct {
	Topic  string
	Rules  []Rule
	Secret []byte
	// Metadata has the topic's schemas.
	Metadata capture.Metadata
	// AllowCopies names the rules whose originals may remain anywhere, and the paths at which any original may remain.
	AllowCopies []string
	// DropsKey and DropsHeader say what the caller does not pass on, so that an original may remain there. DropsHeader can
	// be nil.
	DropsKey    bool
	DropsHeader func(name []byte) bool
}

// Masker masks the records of one topic for an Audit. It is not safe for concurrent use.
type Masker struct {
	opts       Options
	pseudonyms *Pseudonyms
	codecs     [capture.Parts]*Codec
	buffers    [capture.Parts][]byte
	rules      []activeRule
	// byPart and headers divide the rules that apply to the topic. Deferred rules come last.
	byPart  [capture.Parts][]*activeRule
	headers []*activeRule
	// hides says that a rule of any topic is no edit.
	hides bool

	// strict refuses a record for an edit that it cannot get, and only omits one with a copy of an e-mail address.
	// remembers keeps the originals of the current record, and searches looks for their copies and for those of index.
	strict, remembers, searches bool
	index                       Index
	// record numbers the current record. originals holds what was replaced in it, and left what is passed on unchanged.
	record    int64
	originals []original
	left      []field
	// copied describes a copy of hidden data in the current record, or is nil.
	copied  error
	omitted tally
	// skipped counts the records that cannot be masked. firstSkip is the first reason, and firstCopy the first copied.
	skipped              int64
	firstSkip, firstCopy error
	// omittedTombstones counts the tombstones among the omitted and the skipped records.
	omittedTombstones int
	// words and found are buffers of the search.
	words []word
	found []original

	// places holds the roots of the key, the value and the headers, and then their descendants as they appear.
	places []*place
	// positional holds the kinds of data that remain in a part that only a schema ID gives its field names.
	positional [capture.Parts]kinds
	// undecodable counts the keys and the values without a mask that are binary data without a schema that decodes them.
	undecodable [capture.Parts]int
	doubts      [capture.Parts]formatDoubt
	// unedited counts the values that keep their fields because they cannot be decoded, and whyUnedited is the first reason.
	unedited    int
	whyUnedited error
}

type activeRule struct {
	Rule
	index        int
	allowsCopies bool
	// These count the records in which the path found a value, missed a name, or ended at a null.
	matches, misses, nulls tally
	// searched counts the records with an original that is long enough to search for.
	searched tally
	// kinds holds the kinds of the originals.
	kinds kinds
	// binaryForms says that an original to search for is a number or a UUID.
	binaryForms bool
	raw         rawKind
}

// tally counts records, each only once.
type tally struct{ n, last int64 }

// add counts a record if the condition holds, and reports whether that raised the count.
func (t *tally) add(record int64, condition bool) bool {
	if !condition || t.last == record {
		return false
	}
	t.n, t.last = t.n+1, record
	return true
}

// New returns a Masker.
func New(o Options) *Masker {
	m := &Masker{opts: o, pseudonyms: NewPseudonyms(o.Secret), rules: make([]activeRule, len(o.Rules))}
	for p := range capture.Parts {
		m.codecs[p], m.buffers[p] = NewCodec(p, &m.opts.Metadata), []byte{}
		m.newPlace(nil, p.String())
	}
	m.newPlace(nil, "header")
	var deferred []*activeRule
	for i, r := range o.Rules {
		m.hides = m.hides || !r.Edit
		m.rules[i] = activeRule{Rule: r, index: i, allowsCopies: slices.ContainsFunc(o.AllowCopies, r.isNamed)}
		switch {
		case !r.appliesTo(o.Topic):
		case r.Header != "":
			m.headers = append(m.headers, &m.rules[i])
		case r.Deferred:
			deferred = append(deferred, &m.rules[i])
		default:
			m.byPart[r.Part] = append(m.byPart[r.Part], &m.rules[i])
		}
	}
	m.byPart[capture.Value] = append(m.byPart[capture.Value], deferred...)
	return m
}

// apply masks a record, which is then valid until the next call. After an error or a copy, the record has no content.
func (m *Masker) apply(r *capture.Record) error {
	m.record, m.originals, m.left, m.copied = m.record+1, m.originals[:0], m.left[:0], nil
	isTombstone := r.Value == nil
	err := m.mask(r)
	if err != nil || m.copied != nil {
		if isTombstone {
			m.omittedTombstones++
		}
		r.Key, r.Value, r.Headers = nil, nil, r.Headers[:0]
	}
	if err != nil {
		return fmt.Errorf("offset %d of %s/%d cannot be masked: %w", r.Offset, m.opts.Topic, r.Partition, err)
	}
	return nil
}

func (m *Masker) mask(r *capture.Record) (err error) {
	var states [capture.Parts]partState
	unmasked := *r
	for p := range capture.Parts {
		if states[p], err = m.maskPart(r, p); err != nil {
			return err
		}
	}
	for _, rule := range m.headers {
		for i, h := range r.Headers {
			if !rule.matchesHeader(h.Name) {
				continue
			}
			if r.Headers[i].Value, err = m.replaceRaw(rule, h.Value); err != nil {
				return err
			}
		}
		rule.misses.add(m.record, rule.matches.last != m.record)
	}
	if !m.searches {
		return nil
	}
	if int64(len(m.originals))*int64(r.Size()) > maxSearch {
		return errors.New("it has too many masked fields to search it for their copies: --allow-copies PATH omits that search")
	}
	for p := range capture.Parts {
		if err := m.collectPart(r, p, states[p], *unmasked.Data(p)); err != nil {
			return err
		}
	}
	m.collectHeaders(r)
	return m.findCopies()
}

func (r *activeRule) matchesHeader(name []byte) bool {
	return strings.EqualFold(string(name), r.Header)
}

func (r *activeRule) replacesWhole() bool { return r.Path == "" && !r.Deferred }

// partState says what masking has done to the key or the value.
type partState int

const (
	untouched partState = iota
	replacedWhole
	// edited says that the codec has the document.
	edited
)

// maskPart masks the key or the value.
func (m *Masker) maskPart(r *capture.Record, p capture.Part) (state partState, err error) {
	data, rules, c := r.Data(p), m.byPart[p], m.codecs[p]
	if len(rules) == 0 || len(*data) == 0 {
		return untouched, nil
	}
	if err := c.Decode(r); err != nil {
		return m.maskUndecodable(r, p, err)
	}
	for i, rule := range rules {
		if rule.Deferred && !m.remembers {
			break
		}
		if err := m.edit(c, rule); err != nil {
			return edited, err
		}
		// Deferred rules only set their fields to null for the search, so the result is encoded before them.
		if !rule.Deferred && (i+1 == len(rules) || rules[i+1].Deferred) {
			if m.buffers[p], err = c.Encode(m.buffers[p][:0]); err != nil {
				return edited, err
			}
			*data = m.buffers[p]
		}
	}
	return edited, nil
}

// maskUndecodable handles a key or value that is no document, for the given reason.
func (m *Masker) maskUndecodable(r *capture.Record, p capture.Part, reason error) (state partState, err error) {
	data, rules := r.Data(p), m.byPart[p]
	// Without a schema ID, the data needs no decoding to be replaced as a whole.
	whole := slices.IndexFunc(rules, (*activeRule).replacesWhole)
	switch {
	case whole >= 0 && !m.opts.Metadata.NeedsSchema(r, p):
		m.noteReplaced(p, *data)
		*data, err = m.replaceRaw(rules[whole], *data)
		return replacedWhole, err
	case m.strict || slices.ContainsFunc(rules, func(r *activeRule) bool { return !r.Edit }):
		return untouched, reason
	}
	m.unedited, m.whyUnedited = m.unedited+1, cmp.Or(m.whyUnedited, reason)
	return untouched, nil
}

// edit applies a rule to the codec's document.
func (m *Masker) edit(c *Codec, rule *activeRule) error {
	e := edit{scalars: rule.With == nil && !rule.Deferred, with: func(dst, value []byte) []byte { return m.replace(rule, c, dst, value) }}
	c.edit(&e, rule.Path)
	if e.exceedsLimit() || (e.err != nil && (m.strict || !rule.Edit)) {
		return fmt.Errorf("%q %w", rule.Name, e.err)
	}
	rule.matches.add(m.record, e.found)
	rule.misses.add(m.record, !e.found && (e.absent || e.err != nil))
	rule.nulls.add(m.record, e.null)
	return nil
}

// replace appends the replacement of a JSON value. c decoded the value, or is nil.
func (m *Masker) replace(rule *activeRule, c *Codec, dst, value []byte) []byte {
	start, text := len(dst), Text(value)
	switch kind := value[0]; {
	case kind == 'n' || rule.Deferred:
		dst = append(dst, "null"...)
	case rule.With != nil:
		dst = rule.With(dst, text)
	case kind == 't' || kind == 'f':
		dst = append(dst, "false"...)
	case kind == '"' && rule.KeepsShape:
		quoted, _ := json.Marshal(string(m.pseudonyms.shape(text))) // Any string has an encoding.
		dst = append(dst, quoted...)
	case kind == '"':
		dst = append(m.pseudonyms.text(append(dst, '"'), text), '"')
	case rule.KeepsShape:
		dst = append(dst, m.pseudonyms.shape(text)...)
	default:
		m.pseudonyms.start(text)
		dst = m.pseudonyms.number(dst, numberSyntax.FindSubmatch(text))
	}
	if m.remembers {
		var constant []field
		if rule.With != nil {
			constant = m.appendFields(nil, c, dst[start:], nil, 0)
		}
		m.remember(rule, m.appendFields(nil, c, value, nil, 0), constant)
	}
	return dst
}

// replaceRaw returns the replacement of data that is no document.
func (m *Masker) replaceRaw(rule *activeRule, data []byte) (out []byte, err error) {
	rule.matches.add(m.record, true)
	if len(data) == 0 {
		return data, nil
	}
	var constant []field
	integer, consistent := rule.raw.classify(data)
	switch {
	case rule.With == nil && !consistent:
		return nil, fmt.Errorf("%q is a binary integer, but was masked as text in the first record: capture from a later one", rule.Name)
	case rule.With == nil && integer:
		out = m.pseudonyms.binaryInteger(data)
	case data[0] == '"' && data[len(data)-1] == '"' && json.Valid(data):
		return m.replace(rule, nil, nil, data), nil
	case rule.KeepsShape && isText(data):
		out = m.pseudonyms.shape(data)
	case rule.With == nil:
		out = m.pseudonyms.raw(data)
	default:
		if with := rule.With(nil, data); string(with) != "null" {
			out = Text(with)
			constant = []field{{text: out}}
		}
	}
	if m.remembers {
		forms := []field{{text: data, kind: kindText}}
		if integer {
			forms = appendDouble(append(forms, field{text: decimal(data), kind: kindNumber}), data, nil)
		}
		m.remember(rule, forms, constant)
	}
	return out, nil
}

// rawKind tells binary integers from text. The bytes of some integers are printable, and a deserializer would reject
// their longer pseudonyms, so the first data of a rule decides for all of that length.
type rawKind struct {
	length  int
	integer bool
	// varies says that data of another length was seen.
	varies bool
}

// classify reports whether data is an integer. consistent is false if earlier integers were taken for text.
func (k *rawKind) classify(data []byte) (integer, consistent bool) {
	if k.length == 0 {
		k.length, k.integer = len(data), isBinaryInteger(data)
	}
	k.varies = k.varies || len(data) != k.length
	return k.integer && len(data) == k.length, k.integer || k.varies || !isBinaryInteger(data)
}

// SchemaDependent returns a rule whose data could remain if the records were written with their fields in another order
// than the schemas have, or "" if there is none. It covers the records that an Audit has surveyed.
func (m *Masker) SchemaDependent() string {
	for p, rules := range m.byPart {
		for _, rule := range rules {
			possible := cmp.Or(rule.kinds, ^kinds(0))
			// Addresses at the path confirm the schema only if the user expects them there.
			if rule.Address || strings.HasSuffix(strings.ToLower(rule.Path), "mail") {
				possible |= kindAddress
			} else if possible&kindAddress != 0 {
				possible |= kindText
			}
			if !rule.Edit && m.positional[p]&possible != 0 {
				return rule.Name
			}
		}
	}
	return ""
}
