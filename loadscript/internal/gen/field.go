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
	s := scanner{value}
	for i, name := range path {
		if !s.enter(name) {
			return nil, false
		}
		if i < len(path)-1 {
			continue
		}
		s.skipSpace()
		after := s.after()
		raw := bytes.TrimRight(s.rest[:len(s.rest)-len(after)], " \t\r\n")
		switch {
		case after == nil || len(raw) == 0 || string(raw) == "null":
			return nil, false
		case raw[0] != '"':
			return raw, true
		case stringEnd(raw) != len(raw):
			return nil, false
		case bytes.IndexByte(raw, '\\') < 0:
			return raw[1 : len(raw)-1], true
		}
		var text string
		if json.Unmarshal(raw, &text) != nil {
			return nil, false
		}
		return []byte(text), true
	}
	return nil, false
}

// FieldPath splits a path.
func FieldPath(path string) []string { return strings.Split(path, ".") }

// scanner walks JSON without validating it. For invalid input it yields some of the bytes, or nothing.
type scanner struct{ rest []byte }

func (s *scanner) skipSpace() { s.rest = bytes.TrimLeft(s.rest, " \t\r\n") }

// enter advances into an object, to the value of the named field.
func (s *scanner) enter(name string) bool {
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
		same := string(s.rest[1:end-1]) == name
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
