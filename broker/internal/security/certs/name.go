package certs

import (
	"encoding/asn1"
	"encoding/hex"
	"errors"
	"fmt"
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
