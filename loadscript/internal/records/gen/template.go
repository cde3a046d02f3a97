package gen

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

var placeholder = regexp.MustCompile(`\{\{(\d+)\}\}`)

// template compiles text with placeholders. In a JSON template, it escapes the values that stand inside a string.
func (c compiler) template(v plan.Value) (part, error) {
	var l list
	at, isJSON, inString := 0, isJSONTemplate(v.Text), false
	for _, m := range placeholder.FindAllStringSubmatchIndex(v.Text, -1) {
		i, err := strconv.Atoi(v.Text[m[2]:m[3]])
		if err != nil || i >= len(v.List) {
			return nil, fmt.Errorf("gen: the template refers to value %s of %d", v.Text[m[2]:m[3]], len(v.List))
		}
		inner, err := c.plain(v.List[i])
		if err != nil {
			return nil, err
		}
		before := v.Text[at:m[0]]
		inString = endsInString(before, inString)
		if isJSON && inString {
			inner = insideString(v.List[i], inner)
		}
		l = append(l, literal(before), inner)
		at = m[1]
	}
	return join(append(l, literal(v.Text[at:]))), nil
}

// objectStart matches the start of a JSON object that has a member, also as the first item of an array.
var objectStart = regexp.MustCompile(`^[\s\[]*\{\s*"`)

// isJSONTemplate reports whether a template is a JSON object or array. An object need not be valid before its placeholders
// are filled, because one can stand for several members. An array must be, because log lines start with brackets too.
func isJSONTemplate(text string) bool {
	filled := strings.TrimSpace(placeholder.ReplaceAllString(text, "1"))
	return objectStart.MatchString(filled) || (strings.HasPrefix(filled, "[") && json.Valid([]byte(filled)))
}

// endsInString reports whether a piece of JSON ends inside a string, given whether it starts inside one.
func endsInString(text string, inString bool) bool {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			inString = !inString
		}
	}
	return inString
}
