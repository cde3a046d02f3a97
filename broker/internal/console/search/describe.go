package search

import (
	"fmt"
	"strings"

	"github.com/streambus/streambus/broker/internal/console/content"
)

// Describe says how each term was read, so that a user who finds nothing can see why.
func (q *Query) Describe() (terms []string) {
	for _, t := range q.terms {
		readings := []string{t.describe()}
		for _, other := range t.or {
			readings = append(readings, other.describe())
		}
		terms = append(terms, strings.Join(readings, ", or "))
	}
	return terms
}

func (t *term) describe() string {
	operand := fmt.Sprintf("“%s”", t.text)
	if !content.IsText(t.text) {
		operand = fmt.Sprintf("the bytes % x", t.text)
	} else if t.number != nil {
		operand = string(t.text)
	}
	comparison := map[string]string{"=": "is", "!=": "is not", "<": "is below", "<=": "is at most", ">": "is above", ">=": "is at least"}[t.op]
	switch t.kind {
	case keyTerm:
		return "the key is " + operand
	case headerTerm:
		if t.anyValue {
			return "it has the header " + t.name
		}
		return fmt.Sprintf("the header %s is %s", t.name, operand)
	case patternTerm:
		return fmt.Sprintf("the key or value matches the regular expression “%s”", t.text)
	case fieldTerm:
		return fmt.Sprintf("the field .%s %s %s", strings.Join(t.path, "."), comparison, operand)
	case memberTerm:
		return fmt.Sprintf("any field named %s %s %s", t.name, comparison, operand)
	case jsonTerm:
		return fmt.Sprintf("its JSON contains %s", t.text)
	}
	return "it contains " + operand
}
