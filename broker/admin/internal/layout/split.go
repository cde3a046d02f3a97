package layout

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// token is a verb of a layout, or literal text.
type token struct {
	source string // as written in the layout
	text   []byte // when verb is 0
	verb   byte
	arg    string // contents of the braces
	braces bool
}

// split tokenizes a layout.
func split(layout string) (all []token, err error) {
	text := func(source string, c byte) {
		if n := len(all); n > 0 && all[n-1].verb == 0 {
			all[n-1].source += source
			all[n-1].text = append(all[n-1].text, c)
			return
		}
		all = append(all, token{source: source, text: []byte{c}})
	}
	for rest := layout; rest != ""; {
		n := 1
		switch {
		case rest[0] == '\\':
			var c byte
			if c, n, err = escaped(rest); err != nil {
				return nil, err
			}
			text(rest[:n], c)
		case rest[0] != '%' || len(rest) == 1:
			text(rest[:1], rest[0])
		case rest[1] == '%' || rest[1] == '{' || rest[1] == '}':
			n = 2
			text(rest[:2], rest[1])
		default:
			t := token{verb: rest[1]}
			n = 2
			if strings.HasPrefix(rest[2:], "{") {
				size, err := argument(t.verb, rest[3:])
				if err != nil {
					return nil, fmt.Errorf("%%%c{: %w", t.verb, err)
				}
				t.arg, t.braces, n = rest[3:3+size], true, 3+size+1
			}
			t.source = rest[:n]
			all = append(all, t)
		}
		rest = rest[n:]
	}
	return all, nil
}

// escaped reads \n, \t, \r, \\ and \xNN at the beginning of s.
func escaped(s string) (c byte, n int, err error) {
	if len(s) > 1 {
		if i := strings.IndexByte(`ntr\`, s[1]); i >= 0 {
			return "\n\t\r\\"[i], 2, nil
		}
		if s[1] == 'x' && len(s) >= 4 {
			if v, err := strconv.ParseUint(s[2:4], 16, 8); err == nil {
				return byte(v), 4, nil
			}
		}
	}
	return 0, 0, fmt.Errorf(`invalid escape %q; use \n, \t, \r, \\ or \xNN`, s[:min(len(s), 4)])
}

var errBraces = errors.New("missing closing brace")

// argument returns the length of a verb's argument. s begins after the opening brace.
func argument(verb byte, s string) (int, error) {
	if verb == 'h' { // a nested layout, with its own braces
		for i, open := 0, 1; i < len(s); i++ {
			switch s[i] {
			case '%':
				i++
			case '{':
				open++
			case '}':
				open--
				if open == 0 {
					return i, nil
				}
			}
		}
		return 0, errBraces
	}
	for _, name := range []string{"re", "unpack", "strftime", "go"} {
		if inner, ok := strings.CutPrefix(s, name); ok {
			_, n, err := fenced(inner)
			if err == nil && !strings.HasPrefix(inner[n:], "}") {
				err = errBraces
			}
			return len(name) + n, err
		}
	}
	if i := strings.IndexByte(s, '}'); i >= 0 {
		return i, nil
	}
	return 0, errBraces
}

// fenced parses text between runs of one delimiter: [text], ##text##, {{text}}. n includes the delimiters.
func fenced(s string) (text string, n int, err error) {
	if s == "" {
		return "", 0, errBraces
	}
	wide := len(s) - len(strings.TrimLeft(s, s[:1]))
	end := s[:1]
	if i := strings.Index("{[(", end); i >= 0 {
		end = "}])"[i : i+1]
	}
	at := strings.Index(s[wide:], strings.Repeat(end, wide))
	if at < 0 {
		return "", 0, fmt.Errorf("%s is missing after %q", strings.Repeat(end, wide), s)
	}
	return s[wide : wide+at], wide + at + wide, nil
}
