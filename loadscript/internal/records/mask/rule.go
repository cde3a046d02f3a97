package mask

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/loadscript/internal/records/capture"
)

// Rule selects data to replace.
type Rule struct {
	// Name is the rule as the user wrote it, without its constant.
	Name string
	// Topic is empty for all topics.
	Topic string
	// The rule applies to the headers named Header, or else to Path in Part. An empty path is the whole part.
	Header string
	Part   capture.Part
	Path   string

	// Optional says that some records are expected to lack the field.
	Optional bool
	// Edit says that the rule hides nothing, so an Audit only warns of copies and of undecodable values.
	Edit bool
	// KeepsShape says that a pseudonym has letters, digits and punctuation where its original has them.
	KeepsShape bool
	// Address says that the user expects e-mail addresses in the field.
	Address bool
	// With appends the JSON that replaces an original. If it is nil, the original gets its pseudonym.
	With func(dst, original []byte) []byte
	// Deferred says that the caller replaces this field of the value afterwards. The Masker only verifies that it can.
	Deferred bool
}

var ruleSyntax = regexp.MustCompile(`^(?:([\w.-]+):)?(?:(key|value)((?:\.[^.?]+)*)|header\.([^?]+))(\?)?$`)

// ParseRules parses rules of the form [TOPIC:]PATH[?][=JSON|=shape].
func ParseRules(texts []string) (rules []Rule, err error) {
	for _, text := range texts {
		name, constant, hasConstant := strings.Cut(text, "=")
		m := ruleSyntax.FindStringSubmatch(name)
		if m == nil {
			return nil, fmt.Errorf("%q is not a path such as value.customer.email, key, key.id or header.user", name)
		}
		r := Rule{Name: name, Topic: m[1], Part: capture.Value, Path: strings.TrimPrefix(m[3], "."), Header: m[4], Optional: m[5] != ""}
		if m[2] == "key" {
			r.Part = capture.Key
		}
		r.KeepsShape = strings.TrimSpace(constant) == "shape"
		if hasConstant && !r.KeepsShape {
			if !json.Valid([]byte(constant)) {
				return nil, fmt.Errorf(`the replacement of %s is not JSON, such as 0, null or "text" with its quotes, or the word shape`, name)
			}
			r.With = func(dst, _ []byte) []byte { return append(dst, strings.TrimSpace(constant)...) }
		}
		rules = append(rules, r)
	}
	return rules, nil
}

// isNamed reports whether name is the rule's, with or without a question mark.
func (r *Rule) isNamed(name string) bool {
	return strings.TrimSuffix(name, "?") == strings.TrimSuffix(r.Name, "?")
}

// Searches reports whether a rule hides data whose copies are not allowed, so that an Audit needs an Index.
func Searches(rules []Rule, allowCopies []string) bool {
	return slices.ContainsFunc(rules, func(r Rule) bool { return !r.Edit && !slices.ContainsFunc(allowCopies, r.isNamed) })
}

func (r *Rule) appliesTo(topic string) bool { return r.Topic == "" || r.Topic == topic }

// ChangesKeys reports whether a rule applies to the keys of a topic.
func ChangesKeys(rules []Rule, topic string) bool {
	for _, r := range rules {
		if r.Part == capture.Key && r.appliesTo(topic) {
			return true
		}
	}
	return false
}
