package search

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/internal/pattern"
)

// Limits on a query, which bound the cost of matching (S4).
const (
	MaxQueryBytes   = 1024
	maxTerms        = 16
	maxInstructions = 500 // of all compiled patterns
)

// Syntax describes the query language for users.
const Syntax = `A record matches a query if it matches every term. Terms are case-sensitive.
  text               the key, the value or a header contains the text
  key:K              the key is exactly K
  header:N=V         header N is exactly V; header:N matches any value
  /pattern/          the key or the value matches the RE2 pattern; /(?i)text/ ignores case
  .path.to.field=V   a field of the JSON value is V; also !=, <, <=, >, >=. Array elements are .items.0
Use double quotes for text with spaces or escapes: "not found", key:"a b", "\x00\x01".
Also understood: status=FAILED (a field at any depth, a header or text), $.status=FAILED, and pasted JSON such as
"status": "FAILED". Text matches whatever escapes the JSON uses; key:4711 also finds the integers and UUIDs of Java.`

// Query is a parsed query. The zero Query matches every record. It is safe for concurrent use.
type Query struct {
	terms        []term
	instructions int // of all its patterns: the worst-case work for each byte
}

type termKind uint8

const (
	textTerm termKind = iota
	keyTerm
	headerTerm
	patternTerm
	fieldTerm
	memberTerm // a scalar member of an object at any depth
	jsonTerm   // a piece of JSON in its canonical form
)

type term struct {
	kind     termKind
	text     []byte // the operand
	name     string // of a header or a member
	anyValue bool   // the header only has to exist
	pattern  *regexp.Regexp
	literal  literal // that the pattern requires
	path     []string
	op       string
	number   *decimal // text as a number, if it is one and was not quoted
	keys     [][]byte // the binary keys that text stands for
	document []byte   // text in its canonical form, if it is a JSON key
	or       []term   // other readings of the same input

	wholeNumber bool // text ends in a JSON number, and does not match the start of a longer one
}

func (t *term) setOperand(text string, quoted bool) {
	t.text, t.number = []byte(text), nil
	if n, ok := parseDecimal(t.text); ok && !quoted {
		t.number = &n
	}
}

// Parse parses a query in the language of Syntax.
func Parse(text string) (*Query, error) {
	if len(text) > MaxQueryBytes {
		return nil, fmt.Errorf("the query has %d bytes; the limit is %d", len(text), MaxQueryBytes)
	}
	q, p := new(Query), parser{rest: text}
	for {
		if p.rest = strings.TrimLeft(p.rest, spaces); p.rest == "" {
			return q, nil
		}
		if len(q.terms) == maxTerms {
			return nil, fmt.Errorf("the query has more than %d terms; put a phrase in double quotes", maxTerms)
		}
		begin := p.rest
		t, err := p.term()
		if err == nil && !p.atEnd() {
			err = errors.New("a space must follow the term")
		}
		if err != nil {
			return nil, fmt.Errorf("invalid query at %.40q: %w. To search for it as text, put it in double quotes", begin, err)
		}
		q.terms, q.instructions = append(q.terms, t), p.instructions
	}
}

// Empty reports whether the query matches every record.
func (q *Query) Empty() bool { return len(q.terms) == 0 }

// ByKey reports whether the query names a key.
func (q *Query) ByKey() bool {
	return slices.ContainsFunc(q.terms, func(t term) bool { return t.kind == keyTerm })
}

const spaces = " \t\r\n"

type parser struct {
	rest         string
	instructions int // of the patterns so far
}

func (p *parser) skip(prefix string) (found bool) {
	p.rest, found = strings.CutPrefix(p.rest, prefix)
	return found
}

// skipSpaced skips a token and the spaces around it.
func (p *parser) skipSpaced(token string) bool {
	rest, found := strings.CutPrefix(strings.TrimLeft(p.rest, spaces), token)
	if found {
		p.rest = strings.TrimLeft(rest, spaces)
	}
	return found
}

// atEnd reports whether a term may end here.
func (p *parser) atEnd() bool { return p.rest == "" || strings.ContainsRune(spaces, rune(p.rest[0])) }

func (p *parser) term() (term, error) {
	switch {
	case p.skip("key:"):
		return p.key()
	case p.skip("header:"):
		return p.header()
	case p.rest[0] == '.':
		return p.field("")
	}
	try := *p
	if source, ok := try.slashed(); ok && try.atEnd() { // anything else with slashes is a path
		*p = try
		return p.pattern(source)
	}
	if t, ok := p.informal(); ok {
		return t, nil
	}
	text, _, err := p.word("")
	return term{kind: textTerm, text: []byte(text)}, err
}

// word reads a quoted string, or a non-empty run of bytes up to a space or one of stops.
func (p *parser) word(stops string) (s string, quoted bool, err error) {
	if strings.HasPrefix(p.rest, `"`) {
		literal, err := strconv.QuotedPrefix(p.rest)
		if err != nil {
			if value, ok := p.jsonValue(); ok { // JSON has escapes that Go lacks
				return string(unquote(value)), true, nil
			}
			return "", true, errors.New("the quoted text is not closed or has an invalid escape")
		}
		p.rest = p.rest[len(literal):]
		s, err = strconv.Unquote(literal)
		return s, true, err
	}
	end := strings.IndexAny(p.rest, spaces+stops)
	if end < 0 {
		end = len(p.rest)
	}
	if end == 0 {
		return "", false, errors.New(`a name or value is missing (an empty one is "")`)
	}
	s, p.rest = p.rest[:end], p.rest[end:]
	return s, false, nil
}

func (p *parser) header() (term, error) {
	name, _, err := p.word("=")
	if err != nil || !p.skip("=") {
		return term{kind: headerTerm, name: name, anyValue: true}, err
	}
	value, _, err := p.word("")
	return term{kind: headerTerm, name: name, text: []byte(value)}, err
}

// slashed reads the text between two slashes.
func (p *parser) slashed() (text string, ok bool) {
	if !p.skip("/") {
		return "", false
	}
	for end := 0; end < len(p.rest); end++ {
		switch p.rest[end] {
		case '\\':
			end++
		case '/':
			text, p.rest = p.rest[:end], p.rest[end+1:]
			return text, true
		}
	}
	return "", false
}

func (p *parser) pattern(source string) (term, error) {
	parsed, err := pattern.Parse(source, pattern.MaxBytes)
	if err != nil {
		return term{}, err
	}
	if p.instructions += parsed.Instructions; p.instructions > maxInstructions {
		return term{}, pattern.ErrTooLarge
	}
	re, err := parsed.Compile()
	return term{kind: patternTerm, text: []byte(source), pattern: re, literal: requiredLiteral(parsed.Tree)}, err
}

// element matches an index in brackets.
var element = regexp.MustCompile(`^\[(\d+)\]`)

// field reads a path and a comparison. equals is a further spelling of "=", or empty.
func (p *parser) field(equals string) (term, error) {
	t := term{kind: fieldTerm}
	for p.skip(".") {
		if !element.MatchString(p.rest) {
			name, _, err := p.word(".=!<>[" + equals)
			if err != nil {
				return t, err
			}
			t.path = append(t.path, name)
		}
		for m := element.FindStringSubmatch(p.rest); m != nil; m = element.FindStringSubmatch(p.rest) {
			t.path, p.rest = append(t.path, m[1]), p.rest[len(m[0]):]
		}
	}
	for _, op := range []string{"!=", "<=", ">=", "==", "=", "<", ">", equals} {
		// A space after the operator alone is more likely the end of a word such as id=.
		spaced := p.atEnd()
		if op == "" || spaced && !p.skipSpaced(op) || !spaced && !p.skip(op) {
			continue
		}
		t.op = op
		if op == "==" || op == equals {
			t.op = "="
		}
		value, quoted, err := p.word("")
		t.setOperand(value, quoted)
		return t, err
	}
	return t, errors.New("a field needs a comparison, as in .status=FAILED")
}
