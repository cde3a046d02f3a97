package mask

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/capture"
	"github.com/streambus/streambus/wire/schema"
)

// Options configures a Masker.
type Options struct {
	Topic   string
	Rules   []Rule
	Secret  []byte
	Resolve Resolver
	// DropsKey and DropsHeader say what the caller does not pass on, so that an original may remain there. DropsHeader can
	// be nil.
	DropsKey    bool
	DropsHeader func(name []byte) bool
}

// Masker masks the records of one topic. It is not safe for concurrent use.
type Masker struct {
	opts       Options
	pseudonyms *Pseudonyms
	codecs     [capture.Parts]*Codec
	buffers    [capture.Parts][]byte
	// byPart and headers divide the rules that apply to the topic. Deferred rules come last.
	byPart  [capture.Parts][]*activeRule
	headers []*activeRule
	rules   []activeRule
	// originals holds what was replaced in the current record.
	originals []original
}

type activeRule struct {
	Rule
	// found and absent describe the current record, as in edit.
	found, absent bool
	// matches and misses count the records that were masked.
	matches, misses int64
	raw             rawKind
	// shortNumbers counts the originals for which isShortNumber holds, and coincidences their copies.
	shortNumbers, coincidences int64
	evidence
}

type original struct {
	text []byte
	rule *activeRule
}

// New returns a Masker.
func New(o Options) *Masker {
	m := &Masker{opts: o, pseudonyms: NewPseudonyms(o.Secret), rules: make([]activeRule, len(o.Rules))}
	for p := range capture.Parts {
		m.codecs[p], m.buffers[p] = NewCodec(p, o.Resolve), []byte{}
	}
	for i, r := range o.Rules {
		m.rules[i] = activeRule{Rule: r, evidence: evidence{
			distinct: map[fieldID]bool{}, populated: map[string]bool{}, candidates: map[candidate]position{},
		}}
	}
	for _, deferred := range []bool{false, true} {
		for i, r := range o.Rules {
			switch {
			case r.Deferred != deferred || !r.appliesTo(o.Topic):
			case r.Header != "":
				m.headers = append(m.headers, &m.rules[i])
			default:
				m.byPart[r.Part] = append(m.byPart[r.Part], &m.rules[i])
			}
		}
	}
	return m
}

// Apply masks a record, which is then valid until the next call. After an error, the record has no content.
func (m *Masker) Apply(r *capture.Record) error {
	m.originals = m.originals[:0]
	for i := range m.rules {
		m.rules[i].found, m.rules[i].absent = false, false
	}
	if err := m.mask(r); err != nil {
		r.Key, r.Value, r.Headers = nil, nil, r.Headers[:0]
		return fmt.Errorf("offset %d of %s/%d cannot be masked: %w", r.Offset, m.opts.Topic, r.Partition, err)
	}
	for i := range m.rules {
		rule := &m.rules[i]
		if rule.found {
			rule.matches++
		} else if rule.absent {
			rule.misses++
		}
	}
	return nil
}

func (m *Masker) dropsHeader(name []byte) bool {
	return m.opts.DropsHeader != nil && m.opts.DropsHeader(name)
}

func (m *Masker) mask(r *capture.Record) (err error) {
	var remaining [capture.Parts][]byte
	for p := range capture.Parts {
		if remaining[p], err = m.maskPart(r, p); err != nil {
			return err
		}
	}
	for _, rule := range m.headers {
		for i, h := range r.Headers {
			if !strings.EqualFold(string(h.Name), rule.Header) {
				continue
			}
			if r.Headers[i].Value, err = m.replaceRaw(rule, h.Value); err != nil {
				return err
			}
		}
		rule.absent = !rule.found
	}
	if m.opts.DropsKey {
		remaining[capture.Key] = nil
	}
	return m.findCopies(r, remaining)
}

// maskPart masks the key or the value. It returns the content that will be passed on, for findCopies.
func (m *Masker) maskPart(r *capture.Record, p capture.Part) (remaining []byte, err error) {
	data, rules, c := r.Data(p), m.byPart[p], m.codecs[p]
	if len(rules) == 0 || len(*data) == 0 {
		return *data, nil
	}
	if err := c.Decode(r); err != nil {
		// Without a schema ID, the data needs no decoding to be replaced as a whole.
		whole := slices.IndexFunc(rules, func(r *activeRule) bool { return r.Path == "" && !r.Deferred })
		if whole < 0 || capture.LikelySchemaID(*data, r.SchemaHeader(p)) {
			return nil, err
		}
		*data, err = m.replaceRaw(rules[whole], *data)
		return nil, err
	}
	for i, rule := range rules {
		e := edit{scalars: rule.With == nil && !rule.Deferred, with: func(dst, value []byte) []byte {
			start := len(dst)
			dst = m.replace(rule, dst, value)
			m.rememberBinary(rule, c, Text(value), dst[start:])
			return dst
		}}
		c.edit(&e, rule.Path)
		if e.err != nil {
			return nil, fmt.Errorf("%q %w", rule.Name, e.err)
		}
		rule.found, rule.absent = e.found, e.absent
		// Deferred rules only blank their fields for findCopies, so the result is encoded before them.
		if !rule.Deferred && (i+1 == len(rules) || rules[i+1].Deferred) {
			if m.buffers[p], err = c.Encode(m.buffers[p][:0]); err != nil {
				return nil, err
			}
			*data = m.buffers[p]
		}
	}
	return c.document, nil
}

// replace appends the replacement of a JSON value.
func (m *Masker) replace(rule *activeRule, dst, value []byte) []byte {
	start, text := len(dst), Text(value)
	switch kind := value[0]; {
	case kind == 'n':
		return append(dst, "null"...)
	case rule.Deferred:
		dst = append(dst, "null"...)
	case rule.With != nil:
		dst = rule.With(dst, text)
	case kind == 't' || kind == 'f':
		return append(dst, "false"...)
	case kind == '"':
		dst = append(m.pseudonyms.text(append(dst, '"'), text), '"')
	default:
		m.pseudonyms.start(text)
		dst = m.pseudonyms.number(dst, numberSyntax.FindSubmatch(text))
	}
	for _, f := range scalars(value) {
		m.remember(rule, f.text, dst[start:])
	}
	if len(text) < len(value)-len(`""`) {
		m.remember(rule, value[1:len(value)-1], dst[start:])
	}
	return dst
}

// replaceRaw returns the replacement of data that is no document.
func (m *Masker) replaceRaw(rule *activeRule, data []byte) (out []byte, err error) {
	rule.found = true
	if len(data) == 0 {
		return data, nil
	}
	integer, consistent := rule.raw.classify(data)
	switch {
	case rule.With == nil && !consistent:
		return nil, fmt.Errorf("%q is a binary integer, but was masked as text in the first record: capture from a later one", rule.Name)
	case rule.With == nil && integer:
		out = m.pseudonyms.binaryInteger(data)
	case data[0] == '"' && data[len(data)-1] == '"' && json.Valid(data):
		return m.replace(rule, nil, data), nil
	case rule.With == nil:
		out = m.pseudonyms.raw(data)
	default:
		if constant := rule.With(nil, data); string(constant) != "null" {
			out = Text(constant)
		}
	}
	m.remember(rule, data, out)
	if integer {
		m.remember(rule, decimal(data), out)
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

// Short texts recur by chance. An original counts as a copy if it has minCopy bytes, or minWholeCopy and is a whole
// header, key, field of the key, or string with letters. maxSearch limits the bytes that the search reads for one record.
const (
	minWholeCopy = 4
	minCopy      = 8
	maxSearch    = 1 << 32
)

// isShortNumber reports whether an original, such as an amount, can equal a key by chance. Only an Audit can tell.
func isShortNumber(text []byte) bool { return len(text) < minCopy && numberSyntax.Match(text) }

func (m *Masker) remember(rule *activeRule, text, replacement []byte) {
	if !rule.allowsCopyOf(text) && len(text) >= minWholeCopy && !bytes.Contains(replacement, text) {
		m.originals = append(m.originals, original{bytes.Clone(text), rule})
		if isShortNumber(text) {
			rule.shortNumbers++
		}
	}
}

// rememberBinary remembers the bytes for which a replaced string can stand. An ID that is base64 by chance decodes to
// noise, in which an @ is no address.
func (m *Masker) rememberBinary(rule *activeRule, c *Codec, text, replacement []byte) {
	if data := c.binary(text); len(data) >= minCopy && (!rule.NewID || isText(data)) && !bytes.Contains(replacement, text) {
		m.remember(rule, data, replacement)
	}
}

// findCopies enforces M2.
func (m *Masker) findCopies(r *capture.Record, remaining [capture.Parts][]byte) error {
	if len(m.originals) == 0 {
		return nil
	}
	if int64(len(m.originals))*int64(r.Size()) > maxSearch {
		return errors.New("it has too many masked fields to search it for their copies: --allow-copies PATH omits that search")
	}
	for p, data := range remaining {
		if rule := m.copyIn(data); rule != nil {
			return errCopy("the "+capture.Part(p).String(), rule)
		}
	}
	for p, c := range m.codecs {
		// The codec still has the document of a part that was masked.
		masked := len(m.byPart[p]) > 0
		if len(remaining[p]) == 0 || (!masked && c.Decode(r) != nil) {
			continue
		}
		if rule := m.copyInFields(c, masked); rule != nil {
			return errCopy("the "+c.part.String(), rule)
		}
	}
	for i, h := range r.Headers {
		rule := cmp.Or(m.copyIn(h.Name), m.copyIn(h.Value))
		if rule != nil && !m.dropsHeader(h.Name) {
			return errCopy(fmt.Sprint("header number ", i+1), rule)
		}
	}
	return nil
}

// copyInFields returns a rule whose original only decoding shows in the codec's document, or nil. searched says that
// copyIn has seen the document itself, and not its encoding.
func (m *Masker) copyInFields(c *Codec, searched bool) *activeRule {
	isKey := c.part == capture.Key
	if !isKey && c.format() == schema.JSON {
		return nil
	}
	if !isKey && !searched {
		if rule := m.copyIn(c.document); rule != nil {
			return rule
		}
	}
	for _, f := range scalars(c.document) {
		var rule *activeRule
		if isKey {
			rule = m.copyIn(f.text)
		}
		if data := c.binary(f.text); rule == nil && len(data) >= minCopy {
			rule = m.copyIn(data)
		}
		if rule != nil {
			return rule
		}
	}
	return nil
}

func errCopy(place string, rule *activeRule) error {
	return fmt.Errorf("%s has a copy of %q: mask that too, or accept it with --allow-copies %[2]q", place, rule.Name)
}

// copyIn returns a rule whose original is in data, or nil. Only e-mail addresses match in any letter case, because other
// text would then match field names and enums. It only counts short numbers.
func (m *Masker) copyIn(data []byte) *activeRule {
	has := func(data, text []byte) bool {
		return bytes.Equal(data, text) || (bytes.Contains(data, text) && (len(text) >= minCopy || (isWord(text) && hasString(data, text))))
	}
	plain := unescape(data)
	if isBinaryInteger(data) {
		plain = decimal(data)
	}
	decoded := !bytes.Equal(plain, data)
	lower := bytes.ToLower(plain)
	for _, o := range m.originals {
		isAddress := bytes.IndexByte(o.text, '@') > 0 && isText(o.text)
		if has(data, o.text) || (decoded && has(plain, o.text)) || (isAddress && has(lower, bytes.ToLower(o.text))) {
			if !isShortNumber(o.text) {
				return o.rule
			}
			o.rule.coincidences++
		}
	}
	return nil
}

// hasString reports whether JSON has the text as a whole string that is not the name of a member.
func hasString(document, text []byte) bool {
	return slices.ContainsFunc(bytes.Split(document, fmt.Appendf(nil, `"%s"`, text))[1:], func(rest []byte) bool {
		return !bytes.HasPrefix(bytes.TrimSpace(rest), []byte(":"))
	})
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
