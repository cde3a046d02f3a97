package plan

import (
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Condition is a test of one part of a record, such as `value.status == "OK"`.
type Condition struct {
	// Expr is the condition as written.
	Expr string  `json:"expr"`
	Part Locator `json:"part"`
	// Op is one of conditionOps.
	Op string `json:"op"`
	// The part is compared either with Literals, of which only "in" has several, or with a part of the request.
	Literals []Literal `json:"literals,omitempty"`
	Request  Locator   `json:"request,omitzero"`
}

// Literal is a constant in a Condition.
type Literal struct {
	// Text is a string without its quotes and escapes, or the JSON of any other value.
	Text   string `json:"text"`
	Quoted bool   `json:"quoted,omitempty"`
}

var (
	conditionOps    = []string{"==", "!=", "<", "<=", ">", ">=", "in", "matches", "exists", "missing"}
	quotedSyntax    = regexp.MustCompile(`"(\\.|[^"\\])*"|'[^']*'`)
	conditionSyntax = regexp.MustCompile(`(?s)^\s*([^\s=!<>]+)\s*([=!<>]+|\w*)\s*(.*?)\s*$`)
)

// ParseCondition parses "PART OPERATOR OPERAND".
func ParseCondition(expr string) (c Condition, err error) {
	words := conditionSyntax.FindStringSubmatch(expr)
	if words == nil {
		return c, errors.New("it must begin with key, value, header.NAME or value.PATH")
	}
	c = Condition{Expr: expr, Op: words[2]}
	if c.Part, err = parsePart(words[1]); err != nil {
		return c, err
	}
	operand := words[3]
	part, ofRequest := strings.CutPrefix(operand, "request.")
	switch {
	case !slices.Contains(conditionOps, c.Op):
		err = fmt.Errorf("the operator must be one of %s", strings.Join(conditionOps, ", "))
	case c.Op == "exists" || c.Op == "missing":
		if operand != "" {
			err = fmt.Errorf("nothing may follow %s", c.Op)
		}
	case ofRequest && c.Op != "matches":
		c.Request, err = parsePart(part)
	default:
		c.Literals, err = parseLiterals(c.Op, operand)
	}
	return c, err
}

func parsePart(text string) (Locator, error) {
	l, ok := ParseLocator(text)
	if strings.ContainsAny(text, " \t") {
		return l, fmt.Errorf("%s is more than one part: a condition has no arithmetic, and a list combines conditions", text)
	}
	if !ok && text != "value" {
		return l, fmt.Errorf("%s must be key, value, header.NAME or value.PATH", text)
	}
	return l, nil
}

func parseLiterals(op, operand string) (list []Literal, err error) {
	// JSON has no single quotes, but they need no escapes within a script's string.
	operand = quotedSyntax.ReplaceAllStringFunc(operand, func(quoted string) string {
		if quoted[0] == '"' {
			return quoted
		}
		text, _ := json.Marshal(quoted[1 : len(quoted)-1]) // A string always encodes.
		return string(text)
	})
	items := []json.RawMessage{json.RawMessage(operand)}
	if op == "in" && (json.Unmarshal([]byte(operand), &items) != nil || len(items) == 0) {
		return nil, errors.New(`in needs a list, such as ["OK", "RETRY"]`)
	}
	for _, item := range items {
		l := Literal{Text: string(item)}
		var value any
		if json.Unmarshal(item, &value) != nil {
			return nil, errors.New("the right side must be a string in quotes, other JSON, or a part of the request such as request.value.id")
		}
		if text, ok := value.(string); ok {
			l = Literal{text, true}
		}
		_, number := value.(float64)
		switch {
		case value == nil:
			return nil, errors.New("test for null with missing or exists")
		case slices.Contains(Operators, op) && !number:
			return nil, fmt.Errorf("%s needs a number", op)
		case op == "matches":
			if _, err := regexp.Compile(l.Text); err != nil {
				return nil, err
			}
		}
		list = append(list, l)
	}
	return list, nil
}
