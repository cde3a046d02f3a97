// Package properties parses the syntax of java.util.Properties, in which Kafka's brokers and clients are configured:
// key=value, key: value or key value, comments, continuation lines and escapes. It knows no key.
package properties

import (
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"
)

// Entry is a logical line. Any of its strings may be part of a secret, even the key, if a continuation line lacks its
// backslash.
type Entry struct {
	Key   string
	Value string // without surrounding white space, which Kafka removes too
	Raw   string // Value with its escapes unresolved
	Bare  bool   // the line has only a key
	Line  int    // where the entry begins, from 1
}

const blanks = " \t\f"

// Parse returns the entries in order, including repeated keys. Content that is not UTF-8 is read as Latin-1, as in Java.
// The caller removes byte-order marks, with package textfile.
func Parse(b []byte) (entries []Entry) {
	content := string(b)
	if !utf8.Valid(b) {
		content = fromLatin1(b)
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(content), "\n")
	for i := 0; i < len(lines); i++ {
		at := i + 1
		line := strings.TrimLeft(lines[i], blanks)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		var joined strings.Builder
		for continued(line) {
			joined.WriteString(line[:len(line)-1])
			line = ""
			if i+1 < len(lines) {
				i++
				line = strings.TrimLeft(lines[i], blanks)
			}
		}
		key, value, ok := cut(joined.String() + line)
		entries = append(entries, Entry{Key: unescaped(key), Value: strings.TrimSpace(unescaped(value)),
			Raw: strings.TrimSpace(value), Bare: !ok, Line: at})
	}
	return entries
}

// cut splits a line at the first unescaped =, : or blank.
func cut(line string) (key, value string, ok bool) {
	i := 0
	for i < len(line) && !strings.ContainsRune("=:"+blanks, rune(line[i])) {
		if line[i] == '\\' {
			i++
		}
		i++
	}
	if i >= len(line) {
		return line, "", false
	}
	value = strings.TrimLeft(line[i:], blanks)
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = value[1:]
	}
	return line[:i], value, strings.TrimSpace(line[i:]) != ""
}

// unescaped resolves \t, \n, \r, \f and \uXXXX. Any other \x becomes x.
func unescaped(s string) string {
	if !strings.Contains(s, `\`) {
		return s
	}
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		if s[i] != '\\' || i+1 == len(s) {
			out.WriteByte(s[i])
			continue
		}
		i++
		if r, ok := codeUnit(s[i-1:]); ok {
			i += 4
			if low, _ := codeUnit(s[i+1:]); utf16.DecodeRune(r, low) != utf8.RuneError {
				r = utf16.DecodeRune(r, low)
				i += 6
			}
			out.WriteRune(r)
			continue
		}
		if at := strings.IndexByte("tnrf", s[i]); at >= 0 {
			out.WriteByte("\t\n\r\f"[at])
		} else {
			out.WriteByte(s[i])
		}
	}
	return out.String()
}

// codeUnit returns the UTF-16 code unit of the \uXXXX with which s begins.
func codeUnit(s string) (rune, bool) {
	if len(s) < 6 || !strings.HasPrefix(s, `\u`) {
		return 0, false
	}
	unit, err := strconv.ParseUint(s[2:6], 16, 16)
	return rune(unit), err == nil
}

func fromLatin1(b []byte) string {
	runes := make([]rune, len(b))
	for i, c := range b {
		runes[i] = rune(c)
	}
	return string(runes)
}

// continued reports whether a line ends in an odd number of backslashes.
func continued(line string) bool {
	n := len(line) - len(strings.TrimRight(line, `\`))
	return n%2 == 1
}
