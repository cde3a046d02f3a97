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

// template compiles text with placeholders, and escapes the values as the kind of the text requires.
func (c compiler) template(v plan.Value) (part, error) {
	switch v.Markup {
	case plan.MarkupXML:
		return c.xmlTemplate(v)
	case plan.MarkupCSV:
		return c.csvTemplate(v)
	}
	isJSON, inString := isJSONTemplate(v.Text), false
	return fillPlaceholders(v.Text, v.List, func(before string, value plan.Value) (part, error) {
		inner, err := c.plain(value)
		inString = endsInString(before, inString)
		if isJSON && inString {
			inner = insideString(value, inner)
		}
		return inner, err
	})
}

// fillPlaceholders compiles text whose placeholders refer to values. compile gets each value with the text since the previous one.
func fillPlaceholders(text string, values []plan.Value, compile func(before string, v plan.Value) (part, error)) (part, error) {
	var l list
	at := 0
	for _, m := range placeholder.FindAllStringSubmatchIndex(text, -1) {
		i, err := strconv.Atoi(text[m[2]:m[3]])
		if err != nil || i >= len(values) {
			return nil, fmt.Errorf("gen: the template refers to value %s of %d", text[m[2]:m[3]], len(values))
		}
		inner, err := compile(text[at:m[0]], values[i])
		if err != nil {
			return nil, err
		}
		l = append(l, literal(text[at:m[0]]), inner)
		at = m[1]
	}
	return join(append(l, literal(text[at:]))), nil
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
