package gen

import (
	"bytes"
	"encoding/xml"
	"regexp"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// xmlTemplate compiles a template whose text is XML.
func (c compiler) xmlTemplate(v plan.Value) (part, error) {
	inCDATA := false
	return fillPlaceholders(v.Text, v.List, func(before string, value plan.Value) (part, error) {
		if start, end := strings.LastIndex(before, "<![CDATA["), strings.LastIndex(before, "]]>"); start != end {
			inCDATA = start > end
		}
		if !inCDATA {
			return c.insideXML(value)
		}
		inner, err := c.plain(value)
		return &escaped{inner: inner, escape: appendCDATA}, err
	})
}

// insideXML compiles a value as character data or as an attribute's value. A template is a fragment of the document, so
// only its own values are escaped. A shared one is a value, because its other uses need the same text.
func (c compiler) insideXML(v plan.Value) (part, error) {
	switch {
	case v.Markup == plan.MarkupXML, v.Kind == plan.ValueTemplate && v.Markup == "" && !isUse(v):
		v.Markup = plan.MarkupXML
		return c.plain(v)
	case v.Kind == plan.ValuePick && !isUse(v):
		return c.pick(v, c.insideXML)
	}
	inner, err := c.plain(v)
	var out bytes.Buffer
	return &escaped{inner: inner, escape: func(dst, text []byte) []byte {
		out.Reset()
		_ = xml.EscapeText(&out, text) // A Buffer returns no error.
		return append(dst, out.Bytes()...)
	}}, err
}

func appendCDATA(dst, text []byte) []byte { return appendReplaced(dst, text, "]]>", "]]]]><![CDATA[>") }

func appendCSV(dst, text []byte) []byte { return appendReplaced(dst, text, `"`, `""`) }

// appendReplaced is bytes.ReplaceAll without its allocation.
func appendReplaced(dst, text []byte, from, to string) []byte {
	for {
		before, after, found := bytes.Cut(text, []byte(from))
		dst = append(dst, before...)
		if !found {
			return dst
		}
		dst, text = append(dst, to...), after
	}
}

// quotedField matches a field of CSV in quotes.
var quotedField = regexp.MustCompile(`"(?:[^"]|"")*"`)

// csvTemplate compiles a template whose text is CSV (RFC 4180). A field without quotes gets them if its values need them.
func (c compiler) csvTemplate(v plan.Value) (part, error) {
	ends := csvDelimiter(v.Text) + "\r\n"
	var l list
	at := 0
	for _, m := range regexp.MustCompile(quotedField.String()+"|[^"+ends+"]+").FindAllStringIndex(v.Text, -1) {
		text := v.Text[m[0]:m[1]]
		quoted, rows := text[0] == '"', false
		field, err := fillPlaceholders(text, v.List, func(_ string, value plan.Value) (part, error) {
			inner, err := c.plain(value)
			rows = rows || value.Markup == plan.MarkupCSV // another CSV file has escaped its own fields
			if quoted {
				inner = &escaped{inner: inner, escape: appendCSV}
			}
			return inner, err
		})
		if err != nil {
			return nil, err
		}
		if !quoted && !rows && placeholder.MatchString(text) {
			field = &escaped{inner: field, escape: appendCSV, quoteIf: ends + `"`}
		}
		l, at = append(l, literal(v.Text[at:m[0]]), field), m[1]
	}
	return join(append(l, literal(v.Text[at:]))), nil
}

// csvDelimiter returns the most frequent of the usual delimiters outside quotes.
func csvDelimiter(text string) string {
	text, best := quotedField.ReplaceAllString(text, ""), ","
	for _, other := range []string{";", "\t", "|"} {
		if strings.Count(text, other) > strings.Count(text, best) {
			best = other
		}
	}
	return best
}
