package keystore

import (
	"crypto/x509"
	"encoding/asn1"
	"fmt"
	"slices"
)

func (p *Bundle) addCertificate(der []byte) error {
	switch c, err := x509.ParseCertificate(der); {
	case err == nil:
		p.Certs = append(p.Certs, c)
	case p.SkipInvalid:
		p.Skipped = append(p.Skipped, fmt.Sprintf("a certificate that cannot be parsed (%v)", err))
	default:
		return fmt.Errorf("has an invalid certificate: %w", err)
	}
	return nil
}

// addOpenSSLCertificate adds the content of a TRUSTED CERTIFICATE block: a certificate, followed by the purposes for
// which it is trusted and rejected. Distributions list distrusted CAs in this form, so the purposes count.
func (p *Bundle) addOpenSSLCertificate(der []byte, trust bool) error {
	var certificate asn1.RawValue
	var purposes struct {
		Trusted  []asn1.ObjectIdentifier `asn1:"optional"`
		Rejected []asn1.ObjectIdentifier `asn1:"optional,tag:0"`
	}
	rest, err := asn1.Unmarshal(der, &certificate)
	if err == nil && len(rest) > 0 {
		_, err = asn1.Unmarshal(rest, &purposes)
	}
	if err != nil {
		return fmt.Errorf("has an invalid certificate: %w", err)
	}
	const serverAuth, clientAuth, anyPurpose = "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0"
	wanted := clientAuth
	if p.Client {
		wanted = serverAuth
	}
	applies := func(id asn1.ObjectIdentifier) bool { return id.String() == wanted || id.String() == anyPurpose }
	if trust && (slices.ContainsFunc(purposes.Rejected, applies) || purposes.Trusted != nil && !slices.ContainsFunc(purposes.Trusted, applies)) {
		p.Skipped = append(p.Skipped, "a certificate whose trust settings exclude this use")
		return nil
	}
	return p.addCertificate(certificate.FullBytes)
}
