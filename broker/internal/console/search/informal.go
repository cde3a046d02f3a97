package search

import (
	"bytes"
	"encoding/json"
	"regexp"
	"strings"

	"github.com/streambus/streambus/broker/internal/console/content"
)

// People type the syntax of other tools, and paste what a page shows. Such input is also valid text, as status=FAILED is
// in a log line, so a record matches if either reading does.

// informal reads a term that is not in the language of Syntax. If there is none, it consumes nothing.
func (p *parser) informal() (t term, ok bool) {
	for _, read := range []func(*parser) (term, bool){(*parser).pastedJSON, (*parser).pastedHex, (*parser).comparison, (*parser).foldedPattern} {
		try := *p
		if t, ok = read(&try); ok && try.atEnd() {
			text := p.rest[:len(p.rest)-len(try.rest)]
			t.or = append(t.or, term{kind: textTerm, text: []byte(text), wholeNumber: t.number != nil && text[0] == '"' && isDigit(text[len(text)-1])})
			*p = try
			return t, true
		}
	}
	return term{}, false
}

// jsonValue reads a JSON value.
func (p *parser) jsonValue() (value json.RawMessage, ok bool) {
	d := json.NewDecoder(strings.NewReader(p.rest))
	if d.Decode(&value) != nil {
		return nil, false
	}
	p.rest = p.rest[d.InputOffset():]
	return value, true
}

// ellipsis ends a value that a list has truncated.
const ellipsis = "…"

// document reads an object or array, or the truncated start of one, in its canonical form.
func (p *parser) document() (canonical []byte, ok bool) {
	if p.rest == "" || p.rest[0] != '{' && p.rest[0] != '[' {
		return nil, false
	}
	value, ok := p.jsonValue()
	if start, _, truncated := strings.Cut(p.rest, ellipsis); !ok && truncated {
		value, ok, p.rest = []byte(start), true, p.rest[len(start)+len(ellipsis):]
	}
	return content.Canonical(nil, value), ok
}

// pastedJSON reads a document, or a member such as "status": "FAILED".
func (p *parser) pastedJSON() (term, bool) {
	defer p.skip(",")
	if canonical, ok := p.document(); ok {
		return term{kind: jsonTerm, text: canonical}, true
	}
	name, ok := p.jsonValue()
	if !ok || name[0] != '"' || !p.skipSpaced(":") {
		return term{}, false
	}
	if canonical, ok := p.document(); ok {
		return term{kind: jsonTerm, text: bytes.Join([][]byte{content.Canonical(nil, name), canonical}, []byte(":"))}, true
	}
	value, ok := p.jsonValue()
	t := term{kind: memberTerm, name: string(unquote(name)), op: "="}
	t.setOperand(string(unquote(value)), ok && value[0] == '"')
	return t, ok
}

// hexBytes matches binary data as a page shows it. Fewer than four pairs are more likely separate terms.
var hexBytes = regexp.MustCompile(`^[0-9a-f]{2}( [0-9a-f]{2}){3,}`)

func (p *parser) pastedHex() (term, bool) {
	shown := hexBytes.FindString(p.rest)
	data, _ := content.Hex.Parse(shown) // the pattern admits only valid text
	p.rest = strings.TrimPrefix(strings.TrimPrefix(p.rest[len(shown):], " "+ellipsis), ellipsis)
	return term{kind: textTerm, text: data}, shown != ""
}

// bareName matches the start of status=FAILED, order.total>100, items[0].sku:x and $.status=FAILED. A word before an
// XML tag is a term of its own.
var bareName = regexp.MustCompile(`^(\$\.|[\pL_@][\pL\d_@.\[\]-]*(:[^/ ]| *[=!>]|<| +<[-= \d]))`)

func (p *parser) comparison() (term, bool) {
	if !bareName.MatchString(p.rest) {
		return term{}, false
	}
	rooted := p.skip("$")
	if !rooted {
		p.rest = "." + p.rest
	}
	t, err := p.field(":")
	if n := len(t.text); n >= 2 && t.text[0] == '\'' && t.text[n-1] == '\'' {
		t.setOperand(string(t.text[1:n-1]), true)
	}
	if err != nil || rooted || len(t.path) > 1 {
		return t, err == nil
	}
	t.kind, t.name = memberTerm, t.path[0]
	if t.op == "=" && t.name == "key" {
		t.or = []term{keyTermOf(string(t.text))}
	} else if t.op == "=" {
		t.or = []term{{kind: headerTerm, name: t.name, text: t.text}}
	}
	return t, true
}

// foldedPattern reads /pattern/i.
func (p *parser) foldedPattern() (term, bool) {
	source, ok := p.slashed()
	if !ok || !p.skip("i") {
		return term{}, false
	}
	t, err := p.pattern("(?i)" + source)
	return t, err == nil
}

// keyTermOf returns the term for a key that a page would show as text.
func keyTermOf(text string) term {
	t := term{kind: keyTerm, text: []byte(text)}
	for _, e := range []content.Encoding{content.Int32, content.Int64, content.UUID, content.Hex} {
		if key, err := e.Parse(text); err == nil && (e != content.Hex || !content.IsText(key) && len(text) == 3*len(key)-1) {
			t.keys = append(t.keys, key)
		}
	}
	return t
}

// hexKey matches a binary key as a page shows it.
var hexKey = regexp.MustCompile(`^[0-9a-f]{2}( [0-9a-f]{2})+( |$)`)

// key reads what follows key:.
func (p *parser) key() (term, error) {
	p.rest = strings.TrimLeft(p.rest, spaces)
	try := *p
	if canonical, ok := try.document(); ok && try.atEnd() {
		t := term{kind: keyTerm, text: []byte(p.rest[:len(p.rest)-len(try.rest)]), document: canonical}
		*p = try
		return t, nil
	}
	if shown := strings.TrimSpace(hexKey.FindString(p.rest)); shown != "" {
		p.rest = p.rest[len(shown):]
		return keyTermOf(shown), nil
	}
	key, _, err := p.word("")
	return keyTermOf(key), err
}
