package certs

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Rules map a certificate to a user name (ssl.principal.mapping.rules). The zero value keeps the subject.
//
// Subject alternative names count only where a rule asks for them, so that the holder of a DNS name never becomes the
// user of the same name by default.
type Rules struct{ all []rule }

// field is the part of a certificate that a rule reads.
type field int

const (
	subjectField field = iota
	uriField
	dnsField
)

// ruleWords name the rules of each field: the one that keeps the value, and the prefix of one with a pattern.
var ruleWords = [...]struct{ keep, prefix string }{
	subjectField: {"DEFAULT", "RULE:"}, uriField: {"URI", "URI:"}, dnsField: {"DNS", "DNS:"},
}

type rule struct {
	text    string
	field   field
	pattern *regexp.Regexp // nil: keep the value
	to      string
	change  func(string) string // case conversion; may be nil
}

// ParseRules parses a comma-separated list of rules. Kafka's RULE:pattern/replacement/[LU] and DEFAULT read the subject.
// URI:pattern/replacement/[LU] and URI read the URI names, and likewise for DNS.
func ParseRules(s string) (Rules, error) {
	var out Rules
	for rest := strings.TrimSpace(s); rest != ""; {
		var r rule
		var err error
		if r, rest, err = parseRule(rest); err != nil {
			return out, err
		}
		out.all = append(out.all, r)
		rest = strings.TrimSpace(rest)
		if more, ok := strings.CutPrefix(rest, ","); ok {
			rest = strings.TrimSpace(more)
		} else if rest != "" {
			return out, fmt.Errorf("%q: rules are separated by commas", rest)
		}
	}
	return out, nil
}

func parseRule(s string) (r rule, rest string, err error) {
	var body string
	var ok bool
	for f, words := range ruleWords {
		r.field = field(f)
		if body, ok = strings.CutPrefix(s, words.prefix); ok {
			break
		}
		if rest, keep := strings.CutPrefix(s, words.keep); keep {
			r.text = words.keep
			return r, rest, nil
		}
	}
	pattern, body, ok1 := cutSlash(body)
	to, body, ok2 := cutSlash(body)
	if !ok || !ok1 || !ok2 {
		return r, "", fmt.Errorf("%q must be DEFAULT or RULE:pattern/replacement/, optionally followed by L or U for lower or upper case; "+
			"for alternative names, write URI or DNS in place of DEFAULT or RULE", s)
	}
	r.to = to
	switch {
	case strings.HasPrefix(body, "L"):
		r.change, body = strings.ToLower, body[1:]
	case strings.HasPrefix(body, "U"):
		r.change, body = strings.ToUpper, body[1:]
	}
	r.text = strings.TrimSuffix(s, body)
	if r.pattern, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil {
		return r, "", fmt.Errorf("%q: %w (Java's look-ahead and backreferences are not supported)", pattern, err)
	}
	if _, err := expand(r.to, r.pattern, make([]string, r.pattern.NumSubexp()+1)); err != nil {
		return r, "", fmt.Errorf("%q: %w", r.text, err)
	}
	return r, body, nil
}

// cutSlash splits at the first unescaped slash. It unescapes slashes and keeps other escapes.
func cutSlash(s string) (before, after string, ok bool) {
	var out strings.Builder
	for i := 0; i < len(s); i++ {
		switch {
		case s[i] == '/':
			return out.String(), s[i+1:], true
		case s[i] == '\\' && i+1 < len(s):
			i++
			if s[i] != '/' {
				out.WriteByte('\\')
			}
		}
		out.WriteByte(s[i])
	}
	return "", "", false
}

// Map returns a certificate's user name and the rule that produced it: the first that matches a whole value of its
// field. Of several alternative names, a rule takes the first that it matches.
func (r Rules) Map(c *x509.Certificate) (user, by string, err error) {
	subject, err := Name(c.RawSubject)
	if err != nil {
		return "", "", err
	}
	values := fieldValues{subjectField: {subject}, dnsField: c.DNSNames}
	for _, u := range c.URIs {
		values[uriField] = append(values[uriField], u.String())
	}
	if user, by, _ = r.apply(values); user != "" {
		return user, by, nil
	}
	if subject == "" {
		return "", "", fmt.Errorf("no rule in ssl.principal.mapping.rules maps the client certificate without a subject (URIs %q, "+
			"DNS names %q) to a user; add the rule URI or DNS", values[uriField], values[dnsField])
	}
	return "", "", fmt.Errorf("no rule in ssl.principal.mapping.rules maps the client certificate %q to a user", subject)
}

// fieldValues are a certificate's values of each field.
type fieldValues [len(ruleWords)][]string

// apply applies the first rule that matches. ok is false if none does.
func (r Rules) apply(values fieldValues) (user, by string, ok bool) {
	all := r.all
	if len(all) == 0 {
		all = []rule{{text: ruleWords[subjectField].keep}}
	}
	for _, x := range all {
		for _, value := range values[x.field] {
			if user, ok := x.apply(value); ok {
				return user, x.text, true
			}
		}
	}
	return "", "", false
}

func (x rule) apply(value string) (user string, ok bool) {
	if x.pattern == nil {
		return value, value != ""
	}
	groups := x.pattern.FindStringSubmatch(value)
	if groups == nil {
		return "", false
	}
	user, _ = expand(x.to, x.pattern, groups) // parseRule has checked the group names
	if x.change != nil {
		user = x.change(user)
	}
	return user, user != "" || value != "" // a pattern such as (.*) leaves a certificate without a subject to the next rule
}

// User returns the user name for a client's certificate, or "" if it presented none. It fails if no rule matches.
func (r Rules) User(c *tls.ConnectionState) (string, error) {
	if c == nil || len(c.PeerCertificates) == 0 {
		return "", nil
	}
	user, _, err := r.Map(c.PeerCertificates[0])
	return user, err
}

// expand substitutes the pattern's groups for $1 and ${name} in a replacement. As in Java, a number ends where no group
// has a longer one. As in Kafka, a $ before a number that is no group is literal. An unknown name is an error.
func expand(to string, pattern *regexp.Regexp, groups []string) (string, error) {
	var out strings.Builder
	for i := 0; i < len(to); i++ {
		if to[i] == '\\' && i+1 < len(to) {
			i++
			out.WriteByte(to[i])
			continue
		}
		if rest, named := strings.CutPrefix(to[i:], "${"); named {
			name, _, closed := strings.Cut(rest, "}")
			n := pattern.SubexpIndex(name)
			if !closed {
				return "", errors.New("the replacement has ${ without a closing brace")
			} else if n < 0 {
				return "", fmt.Errorf("the pattern has no group named %q: write (?<name>...) for ${name}, or $1 for the first group", name)
			}
			out.WriteString(groups[n])
			i += len("${") + len(name)
			continue
		}
		n, end := 0, i+1
		for end < len(to) && to[i] == '$' && to[end] >= '0' && to[end] <= '9' && n*10+int(to[end]-'0') < len(groups) {
			n = n*10 + int(to[end]-'0')
			end++
		}
		if end == i+1 {
			out.WriteByte(to[i])
			continue
		}
		out.WriteString(groups[n])
		i = end - 1
	}
	return out.String(), nil
}
