package certs

import (
	"crypto/tls"
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// keywords are the attribute types that Java prints by name (RFC 2253). It prints others as an OID with a hex value.
var keywords = map[string]string{
	"2.5.4.3": "CN", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.10": "O", "2.5.4.11": "OU", "2.5.4.6": "C", "2.5.4.9": "STREET",
	"0.9.2342.19200300.100.1.25": "DC", "0.9.2342.19200300.100.1.1": "UID",
}

// attribute is one attribute of a distinguished name.
type attribute struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// Name formats a certificate's raw subject like Java's X500Principal.getName, which Kafka's mapping rules and ACLs
// assume: most specific attribute first, no spaces between attributes. pkix.Name.String would reorder attributes and
// omit some.
func Name(subject []byte) (string, error) {
	var parts []asn1.RawValue
	if rest, err := asn1.Unmarshal(subject, &parts); err != nil || len(rest) > 0 {
		return "", fmt.Errorf("invalid certificate subject: %w", errors.Join(err, errNoName))
	}
	out := make([]string, len(parts))
	for i, p := range parts {
		var set []attribute
		if _, err := asn1.UnmarshalWithParams(p.FullBytes, &set, "set"); err != nil {
			return "", fmt.Errorf("invalid certificate subject: %w", err)
		}
		words := make([]string, len(set))
		for j, a := range set {
			words[j] = a.String()
		}
		out[len(parts)-1-i] = strings.Join(words, "+")
	}
	return strings.Join(out, ","), nil
}

var errNoName = errors.New("not an RDN sequence")

func (p attribute) String() string {
	word := keywords[p.Type.String()]
	text, ok := textOf(p.Value)
	if word == "" || !ok {
		if word == "" {
			word = p.Type.String()
		}
		return word + "=#" + hex.EncodeToString(p.Value.FullBytes)
	}
	return word + "=" + escaped(text)
}

// textOf returns the bytes of a value that Java treats as text. Java decodes all string types as UTF-8, even those that
// are not, so rules and ACLs expect that.
func textOf(v asn1.RawValue) (string, bool) {
	const universal = 28
	switch v.Tag {
	case asn1.TagUTF8String, asn1.TagPrintableString, asn1.TagIA5String, asn1.TagGeneralString, asn1.TagT61String,
		asn1.TagBMPString, universal:
		return string(v.Bytes), v.Class == asn1.ClassUniversal
	}
	return "", false
}

// escaped escapes the separators in an attribute value.
func escaped(s string) string {
	const blank = " \r"
	inner := strings.Trim(s, blank)
	lead := len(s) - len(strings.TrimLeft(s, blank))
	var out strings.Builder
	for i, r := range s {
		switch {
		case r == 0:
			out.WriteString(`\00`)
			continue
		case strings.ContainsRune(`,=+<>#;"\`, r), i < lead, i >= lead+len(inner):
			out.WriteByte('\\')
		}
		out.WriteRune(r)
	}
	return out.String()
}

// Rules map a certificate's subject to a user name (ssl.principal.mapping.rules). The zero value keeps the subject.
type Rules struct{ all []rule }

type rule struct {
	text    string
	pattern *regexp.Regexp // nil: DEFAULT
	to      string
	change  func(string) string // case conversion; may be nil
}

// ParseRules parses a comma-separated list of RULE:pattern/replacement/[LU] and DEFAULT.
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
	if rest, ok := strings.CutPrefix(s, "DEFAULT"); ok {
		return rule{text: "DEFAULT"}, rest, nil
	}
	body, ok := strings.CutPrefix(s, "RULE:")
	pattern, body, ok1 := cutSlash(body)
	to, body, ok2 := cutSlash(body)
	if !ok || !ok1 || !ok2 {
		return r, "", fmt.Errorf("%q must be DEFAULT or RULE:pattern/replacement/, optionally followed by L or U for lower or upper case", s)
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
			if i++; s[i] != '/' {
				out.WriteByte('\\')
			}
		}
		out.WriteByte(s[i])
	}
	return "", "", false
}

// Apply returns the user name and the rule that produced it: the first whose pattern matches the whole subject. ok is
// false if none matches.
func (r Rules) Apply(name string) (user, by string, ok bool) {
	if len(r.all) == 0 {
		return name, "DEFAULT", true
	}
	for _, x := range r.all {
		if x.pattern == nil {
			return name, x.text, true
		}
		groups := x.pattern.FindStringSubmatch(name)
		if groups == nil {
			continue
		}
		user, _ = expand(x.to, x.pattern, groups) // parseRule has checked the group names
		if x.change != nil {
			user = x.change(user)
		}
		return user, x.text, true
	}
	return "", "", false
}

// User returns the user name for a client's certificate, or "" if it presented none. It fails if no rule matches.
func (r Rules) User(c *tls.ConnectionState) (string, error) {
	if c == nil || len(c.PeerCertificates) == 0 {
		return "", nil
	}
	name, err := Name(c.PeerCertificates[0].RawSubject)
	if err != nil {
		return "", err
	}
	user, _, ok := r.Apply(name)
	if !ok || user == "" {
		return "", fmt.Errorf("no rule in ssl.principal.mapping.rules maps the client certificate %q to a user", name)
	}
	return user, nil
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
