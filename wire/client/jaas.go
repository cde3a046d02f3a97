package client

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// login is the value of sasl.jaas.config:
//
//	org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="secret";
type login struct {
	module  string // without its package
	options map[string]string
}

// take removes the options with the given names, which are synonyms, and returns the first value.
func (l login) take(names ...string) (value string) {
	for _, name := range names {
		if value == "" {
			value = l.options[name]
		}
		delete(l.options, name)
	}
	return value
}

var (
	// jaasToken matches one token of Java's StreamTokenizer. Its groups are a quoted string, a word and punctuation. It
	// has none for white space and comments.
	jaasToken = regexp.MustCompile(`^(?:\s+|//.*|/\*(?s:.*?)\*/|("(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*')|([^\s"'=;]+)|([=;]))`)
	// jaasEscape matches an escape in a quoted string.
	jaasEscape = regexp.MustCompile(`\\(?:[0-3][0-7]{2}|[0-7]{1,2}|.)`)

	errJAAS = errors.New(`must have the form MODULE required name="value" …; with the semicolon, and with a \ at the end of ` +
		`each continued line`)
)

// parseJAAS parses a configuration with one login module. Errors quote none of it.
func parseJAAS(text string) (login, error) {
	var values []string
	var shape []byte // for each token, v for a value, or the punctuation
	for text != "" {
		m := jaasToken.FindStringSubmatch(text)
		switch {
		case m == nil:
			return login{}, errJAAS
		case m[1] != "":
			values, shape = append(values, jaasEscape.ReplaceAllStringFunc(m[1][1:len(m[1])-1], unescapeJAAS)), append(shape, 'v')
		case m[2] != "":
			values, shape = append(values, m[2]), append(shape, 'v')
		case m[3] != "":
			shape = append(shape, m[3][0])
		}
		text = text[len(m[0]):]
	}
	if len(values) < 2 || string(shape) != "vv"+strings.Repeat("v=v", len(values)/2-1)+";" ||
		!slices.Contains([]string{"required", "requisite", "sufficient", "optional"}, strings.ToLower(values[1])) {
		return login{}, errJAAS
	}
	l := login{simpleName(values[0]), map[string]string{}}
	for option := range slices.Chunk(values[2:], 2) {
		l.options[option[0]] = option[1]
	}
	return l, nil
}

func unescapeJAAS(escape string) string {
	if code, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(code))
	}
	if i := strings.Index("abfnrtv", escape[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape[1:]
}
