package registry

import (
	"bytes"
	"encoding/json"
	"slices"
	"unicode/utf8"
)

// unmarshalSchema is json.Unmarshal for the value of a SCHEMA record. Most of a value is the schema's text, which
// encoding/json would scan three times. To load the registry faster, the usual spelling, with the text last, takes a
// shortcut.
func unmarshalSchema(value []byte) (in storedSchema, err error) {
	const field = `,"schema":"`
	if head, quoted, found := bytes.Cut(value, []byte(field)); found {
		// After these tails, the field is at the top level, and no other can override it.
		if text, tail := cutText(quoted); string(tail) == `","deleted":false}` || string(tail) == `","deleted":true}` {
			err = json.Unmarshal(slices.Concat(head, []byte(field), tail), &in)
			in.Text = &text
			return in, err
		}
	}
	err = json.Unmarshal(value, &in)
	return in, err
}

// cutText unescapes the content of a JSON string, and returns what follows from the closing quote on. For anything
// unusual, tail is nil.
func cutText(quoted []byte) (text string, tail []byte) {
	out := make([]byte, 0, 4<<10) // on the stack; the result is a copy of the exact size
	for i := 0; i < len(quoted); i++ {
		c := quoted[i]
		switch {
		case c == '"' && utf8.Valid(out):
			return string(out), quoted[i:]
		case c == '"' || c < ' ':
			return "", nil
		case c == '\\' && i+1 < len(quoted):
			i++
			if c = quoted[i]; c == 'n' {
				c = '\n'
			} else if c != '"' && c != '\\' {
				return "", nil
			}
		}
		out = append(out, c)
	}
	return "", nil
}
