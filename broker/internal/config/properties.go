package config

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// readProperties parses the java.util.Properties format: key=value, key: value or key value, comments, continuation
// lines and escapes. A file that is not UTF-8 is read as Latin-1, as in Java.
func readProperties(path string, b []byte) (entries []entry, problems []string) {
	text := string(b)
	if !utf8.ValidString(text) {
		text = fromLatin1(b)
	}
	lines := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(text), "\n")
	for i := 0; i < len(lines); i++ {
		at := i + 1
		line := strings.TrimLeft(lines[i], blanks)
		if line == "" || line[0] == '#' || line[0] == '!' {
			continue
		}
		for continued(line) && i+1 < len(lines) {
			i++
			line = line[:len(line)-1] + strings.TrimLeft(lines[i], blanks)
		}
		source := fmt.Sprintf("%s:%d", path, at)
		key, value, ok := cutProperty(line)
		key = unescaped(key)
		switch {
		case !isKey(key):
			problems = append(problems, source+": not a setting; to continue a value on the next line, end its line with a \\")
		case !ok:
			problems = append(problems, fmt.Sprintf("%s: %s has no value: it must be key=value", source, key))
		default:
			entries = append(entries, entry{key, strings.TrimSpace(unescaped(value)), source})
		}
	}
	return entries, problems
}

const blanks = " \t\f"

// isKey reports whether a word looks like a key, and is therefore safe to print. Anything else may be part of a
// multi-line secret, such as a PEM key.
func isKey(word string) bool {
	return Find(word) != nil || ignoreReason(word) != "" || strings.Contains(word, ".") && len(word) < 100 || nearest(Defs, word) != ""
}

// cutProperty splits a line at the first unescaped =, : or blank.
func cutProperty(line string) (key, value string, ok bool) {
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
		if s[i] == 'u' && i+4 < len(s) {
			if r, err := strconv.ParseUint(s[i+1:i+5], 16, 16); err == nil {
				out.WriteRune(rune(r))
				i += 4
				continue
			}
		}
		if at := strings.IndexByte("tnrf", s[i]); at >= 0 {
			out.WriteByte("\t\n\r\f"[at])
		} else {
			out.WriteByte(s[i])
		}
	}
	return out.String()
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
