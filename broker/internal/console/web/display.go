package web

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"unicode/utf8"

	"github.com/streambus/streambus/broker/internal/console/content"
	"github.com/streambus/streambus/broker/internal/console/search"
)

// display is a key, a value or a header as the console shows it. Nothing parses its numbers, so 64-bit integers keep
// their digits.
type display struct {
	Text      string
	Null      bool
	Binary    bool // Text is hexadecimal
	Truncated bool
	Size      int    // bytes, as stored
	Schema    string // the schema or the encoding that decoded it
}

func displayOf(f search.Field) display {
	c := display{Null: f.Size < 0, Size: f.Size, Schema: f.Schema}
	data, size := f.Data, f.Size
	if f.JSONSize > 0 {
		data, size = f.JSON, f.JSONSize
	}
	text := data
	if c.Truncated = len(data) < size; c.Truncated { // drop a partial character
		for n := 1; n < utf8.UTFMax && !utf8.Valid(text) && len(text) > 0; n++ {
			text = text[:len(text)-1]
		}
	}
	if c.Binary = !content.IsText(text); c.Binary {
		shown := data[:min(len(data), hexBytes)]
		c.Text, c.Truncated = fmt.Sprintf("% x", shown), len(shown) < size
	} else if content.Escaped(text) && (c.Truncated || json.Valid(text)) {
		c.Text = string(content.Readable(nil, text))
	} else {
		c.Text = string(text)
	}
	return c
}

// keyDisplayOf is displayOf for a key, which may also be an integer or a UUID.
func keyDisplayOf(f search.Field) display {
	c := displayOf(f)
	if text, encoding := content.Key(nil, f.Data); c.Binary && !c.Truncated && encoding != "" {
		c.Text, c.Schema, c.Binary = string(text), string(encoding), false
	}
	return c
}

// Brief returns at most n characters, for a cell of a table.
func (c display) Brief(n int) string {
	brief := fmt.Sprintf("%.*s", n, c.Text)
	if c.Truncated || len(brief) < len(c.Text) {
		brief += "…"
	}
	return brief
}

// A token is a piece of highlighted JSON. Class is empty for punctuation and plain text.
type token struct{ Class, Text string }

// jsonToken matches a name with its colon, a string, or another scalar in valid JSON.
var jsonToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*":?|[-+.\w]+`)

// Tokens returns the text, indented and highlighted if it is JSON of a moderate size.
func (c display) Tokens() (all []token) {
	const maxHighlighted = 32 << 10
	text := indentJSON(c.Text)
	if text == "" {
		return []token{{Text: c.Text}}
	} else if len(text) > maxHighlighted {
		return []token{{Text: text}}
	}
	end := 0
	for _, at := range jsonToken.FindAllStringIndex(text, -1) {
		class := "scalar"
		if text[at[1]-1] == ':' {
			class, at[1] = "member", at[1]-1
		} else if text[at[0]] == '"' {
			class = "string"
		}
		all, end = append(all, token{Text: text[end:at[0]]}, token{class, text[at[0]:at[1]]}), at[1]
	}
	return append(all, token{Text: text[end:]})
}

// indentJSON indents an object or array. It returns "" for other text, and if deep nesting would inflate it.
func indentJSON(text string) string {
	const maxDepth = 24
	depth, deepest, quoted := 0, 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{' || c == '[':
			depth++
			deepest = max(deepest, depth)
		case c == '}' || c == ']':
			depth--
		}
	}
	var out bytes.Buffer
	if deepest == 0 || deepest > maxDepth || json.Indent(&out, []byte(text), "", "  ") != nil || out.Len() > 3*len(text)+4096 {
		return ""
	}
	return out.String()
}
