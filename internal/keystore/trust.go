package keystore

import (
	"crypto"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

// trustedAttribute is the object identifier with which Java marks a trusted entry in PKCS#12.
const trustedAttribute = "2.16.840.1.113894.746875.1.1"

// trustStore adds what Java trusts in a PKCS#12 file: its trusted entries, and the first certificate of a key entry. The rest
// of that entry's chain is not trusted, or every peer with a certificate from the same issuer would be.
func (p *Bundle) trustStore(b []byte, s Source, secret Secrets) error {
	certs, err := pkcs12.DecodeTrustStore(b, secret.Store)
	if err == nil {
		p.Certs = append(p.Certs, certs...)
		return nil
	}
	if errors.Is(err, pkcs12.ErrIncorrectPassword) {
		return storeError(err, secret)
	}
	key, first, rest, other := pkcs12.DecodeChain(b, secret.Store)
	if other != nil {
		return fmt.Errorf("marks no certificate as trusted (%w), so Java would not trust any either; extract them: openssl pkcs12 -in %s -nokeys -out ca.pem",
			err, ShellQuote(s.Path))
	}
	all := append([]*x509.Certificate{first}, rest...)
	signer, _ := key.(crypto.Signer)
	own := slices.IndexFunc(all, func(c *x509.Certificate) bool { return signer != nil && SamePublic(c.PublicKey, signer.Public()) })
	if own < 0 {
		return errors.New("has a private key without its certificate; use a trust store that holds only certificates")
	}
	p.Certs = append(p.Certs, all[own])
	if !hasTrustedEntry(b, secret.Store) {
		return nil
	}
	// The library does not say which certificates are marked. keytool stores the key's chain once, then each trusted entry,
	// even if it is in that chain too, and drops all other certificates. In doubt an issuer of the key is not trusted.
	chain := Chain(all[own], all)
	for _, c := range chain {
		at := slices.IndexFunc(all, c.Equal)
		all = slices.Delete(all, at, at+1)
	}
	switch {
	case len(all) > 0:
	case len(chain) <= 2: // the key entry lacks its issuer, which is the trusted entry
		all = chain[1:]
	default:
		return fmt.Errorf("has a private key, and marks one of that key's issuers as trusted; put the trusted certificates into a file "+
			"of their own: keytool -exportcert -rfc -keystore %s -alias ALIAS -file ca.pem", ShellQuote(s.Path))
	}
	p.Certs = append(p.Certs, all...)
	return nil
}

// hasTrustedEntry reports whether a PKCS#12 file with a key has a certificate with trustedAttribute. The library shows that
// only by refusing to convert the attribute.
func hasTrustedEntry(b []byte, password string) bool {
	//lint:ignore SA1019 the blocks are not used
	_, err := pkcs12.ToPEM(b, password)
	return err != nil && strings.HasSuffix(err.Error(), trustedAttribute)
}
