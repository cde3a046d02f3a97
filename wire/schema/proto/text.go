package proto

import (
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/wire/schema/internal/limit"
)

// tokens matches comments, strings, names and the punctuation that delimits declarations.
var tokens = regexp.MustCompile(`(?s)//[^\n]*|/\*.*?\*/|"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[\w.]+|[{};=]`)

// IndexesInText returns the position of a message, given by its full name, in the text of a .proto file. Consumers
// resolve message indexes against the registered text, whose order can differ from that of a local descriptor set.
// indexes is nil if the text does not declare the message; isText is false if it declares none at all.
func IndexesInText(text, message string) (indexes []int, isText bool) {
	type scope struct {
		name     string // of a message, relative to the package; empty for the file and other blocks
		index    int
		children int
	}
	var (
		pkg    string
		last   [2]string // the previous two tokens
		scopes = []scope{{}}
		found  = map[string][]int{} // by relative name, because the package can be declared last
	)
	for _, token := range tokens.FindAllString(text, -1) {
		top := &scopes[len(scopes)-1]
		switch {
		case token[0] == '/':
			continue
		case token == ";" && last[0] == "package" && len(scopes) == 1:
			pkg = last[1] + "."
		case token == "}" && len(scopes) > 1:
			scopes = scopes[:len(scopes)-1]
		case token == "{" && len(scopes) > limit.Depth:
			return nil, isText
		case token == "{" && last[0] == "message" && last[1] != "=" && (len(scopes) == 1 || top.name != ""):
			isText = true
			s := scope{name: last[1], index: top.children}
			top.children++
			if top.name != "" {
				s.name = top.name + "." + s.name
			}
			if len(s.name) > len(message) {
				s.name = "" // neither it nor its children can match
			}
			scopes = append(scopes, s)
			if s.name != "" && strings.HasSuffix(message, s.name) {
				found[s.name] = nil
				for _, outer := range scopes[1:] {
					found[s.name] = append(found[s.name], outer.index)
				}
			}
		case token == "{":
			scopes = append(scopes, scope{})
		}
		last = [2]string{last[1], token}
	}
	if relative, ok := strings.CutPrefix(message, pkg); ok {
		indexes = slices.Clip(found[relative])
	}
	return indexes, isText
}
