package gen

import (
	"bytes"
	"encoding/json"
	"strings"
)

// Field returns the field of a JSON object at path ("customer.id") as a key: a string unquoted, anything else verbatim.
// ok is false if the field is missing or null. It stops scanning at the field, and allocates only for strings with
// escapes.
func Field(value []byte, path []string) (member []byte, ok bool) {
	raw := rawField(value, path)
	switch {
	case raw == nil || string(raw) == "null":
		return nil, false
	case raw[0] != '"':
		return raw, true
	case bytes.IndexByte(raw, '\\') < 0:
		return raw[1 : len(raw)-1], true
	}
	var text string
	if json.Unmarshal(raw, &text) != nil {
		return nil, false
	}
	return []byte(text), true
}

// Select returns the field of a JSON object at a dotted path, as Field does, or nil. A path that leads through an array
// selects a JSON array of the field in each item; "items[].sku" is an older spelling of "items.sku".
func Select(value []byte, path string) []byte {
	if list, inItems, marked := strings.Cut(path, "[]."); marked {
		items, _ := Field(value, FieldPath(list))
		return ItemFields(items, FieldPath(inItems))
	}
	names := FieldPath(path)
	if field, ok := Field(value, names); ok {
		return field
	}
	for i := 1; i < len(names); i++ {
		if raw := rawField(value, names[:i]); raw != nil && raw[0] == '[' {
			// A field that no item has is absent, so that a misspelled path cannot meet a condition.
			if fields := ItemFields(raw, names[i:]); len(fields) > len("[]") {
				return fields
			}
		}
	}
	return nil
}

// ItemFields returns a JSON array of the field at path in each item of a JSON array that has it. It returns nil if list
// is no array.
func ItemFields(list []byte, path []string) []byte {
	var items []json.RawMessage
	if json.Unmarshal(list, &items) != nil {
		return nil
	}
	var fields [][]byte
	for _, item := range items {
		if raw := rawField(item, path); raw != nil {
			fields = append(fields, raw)
		}
	}
	return append(append([]byte{'['}, bytes.Join(fields, []byte{','})...), ']')
}

// VisitNames passes visit the name of each member along a path in a JSON value, with the index of the path's element at its
// level. A path leads through arrays. visit must not keep the name.
func VisitNames(value []byte, path []string, visit func(level int, name []byte)) {
	visitNames(value, path, 0, visit)
}

func visitNames(value []byte, path []string, level int, visit func(int, []byte)) {
	s := scanner{value}
	s.skipSpace()
	if len(s.rest) > 0 && s.rest[0] == '[' {
		for more := true; more; more = len(s.rest) > 0 && s.rest[0] == ',' {
			s.rest = s.rest[1:]
			s.skipSpace()
			if len(s.rest) > 0 && s.rest[0] == '{' {
				visitNames(s.rest, path, level, visit)
			}
			s.rest = s.after()
		}
		return
	}
	found := s.find(func(key []byte) bool {
		name := key[1 : len(key)-1]
		if bytes.IndexByte(name, '\\') >= 0 {
			name = []byte(unescaped(key))
		}
		visit(level, name)
		return string(name) == path[level]
	})
	if found && level+1 < len(path) {
		visitNames(s.rest, path, level+1, visit)
	}
}

// rawField returns the JSON of the field at path, or nil.
func rawField(value []byte, path []string) []byte {
	s := scanner{value}
	for _, name := range path {
		if !s.enter(name) {
			return nil
		}
	}
	s.skipSpace()
	after := s.after()
	raw := bytes.TrimRight(s.rest[:len(s.rest)-len(after)], " \t\r\n")
	if after == nil || len(raw) == 0 || (raw[0] == '"' && stringEnd(raw) != len(raw)) {
		return nil
	}
	return raw
}

// appendText appends a JSON value as text: a string without its quotes and escapes, and anything else verbatim.
func appendText(dst, value []byte) []byte {
	if len(value) < 2 || value[0] != '"' {
		return append(dst, value...)
	}
	if bytes.IndexByte(value, '\\') < 0 {
		return append(dst, value[1:len(value)-1]...)
	}
	return append(dst, unescaped(value)...)
}

// unescaped returns the content of a JSON string, or "" if it is invalid.
func unescaped(quoted []byte) (text string) {
	_ = json.Unmarshal(quoted, &text) // leaves text empty
	return text
}

// Quote returns text as a JSON string.
func Quote(text []byte) []byte { return appendString(nil, text) }

// FieldPath splits a path.
func FieldPath(path string) []string { return strings.Split(path, ".") }

// scanner walks JSON without validating it. For invalid input it yields some of the bytes, or nothing.
type scanner struct{ rest []byte }

func (s *scanner) skipSpace() {
	for len(s.rest) > 0 && s.rest[0] <= ' ' {
		s.rest = s.rest[1:]
	}
}

// enter advances into an object, to the value of the named field.
func (s *scanner) enter(name string) bool {
	return s.find(func(key []byte) bool {
		return string(key[1:len(key)-1]) == name || (bytes.IndexByte(key, '\\') >= 0 && unescaped(key) == name)
	})
}

// find advances into an object, to the value of the first field whose name, with its quotes, matches.
func (s *scanner) find(matches func(key []byte) bool) bool {
	s.skipSpace()
	if len(s.rest) == 0 || s.rest[0] != '{' {
		return false
	}
	s.rest = s.rest[1:]
	for {
		s.skipSpace()
		if len(s.rest) == 0 || s.rest[0] != '"' {
			return false
		}
		end := stringEnd(s.rest)
		if end < 0 {
			return false
		}
		same := matches(s.rest[:end])
		s.rest = s.rest[end:]
		s.skipSpace()
		if len(s.rest) == 0 || s.rest[0] != ':' {
			return false
		}
		s.rest = s.rest[1:]
		if same {
			return true
		}
		if s.rest = s.after(); len(s.rest) == 0 || s.rest[0] != ',' {
			return false
		}
		s.rest = s.rest[1:]
	}
}

// after returns the input after the next value, starting at a comma or closing bracket.
func (s *scanner) after() []byte {
	depth := 0
	for i := 0; i < len(s.rest); i++ {
		switch s.rest[i] {
		case '"':
			end := stringEnd(s.rest[i:])
			if end < 0 {
				return nil
			}
			i += end - 1
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				return s.rest[i:]
			}
			depth--
		case ',':
			if depth == 0 {
				return s.rest[i:]
			}
		}
	}
	return nil
}

// stringEnd returns the length of the quoted string at the start of b, or -1 if it is unterminated.
func stringEnd(b []byte) int {
	for i := 1; i < len(b); i++ {
		switch b[i] {
		case '\\':
			i++
		case '"':
			return i + 1
		}
	}
	return -1
}
