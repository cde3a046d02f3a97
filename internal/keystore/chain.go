package keystore

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"slices"
)

// Chain returns the chain from the leaf up; each certificate is signed by the next.
func Chain(leaf *x509.Certificate, all []*x509.Certificate) []*x509.Certificate {
	chain := []*x509.Certificate{leaf}
	for at := leaf; !bytes.Equal(at.RawIssuer, at.RawSubject); {
		i := slices.IndexFunc(all, func(c *x509.Certificate) bool {
			return bytes.Equal(at.RawIssuer, c.RawSubject) && !slices.ContainsFunc(chain, c.Equal) && at.CheckSignatureFrom(c) == nil
		})
		if i < 0 {
			break
		}
		at = all[i]
		chain = append(chain, at)
	}
	return chain
}

// Pairs returns each private key with its newest certificate and that certificate's chain. It omits a key that has no
// certificate.
func (p *Bundle) Pairs() (pairs []tls.Certificate) {
	for _, key := range p.Keys {
		pair := tls.Certificate{PrivateKey: key}
		for _, c := range p.Certs {
			if SamePublic(c.PublicKey, key.Public()) && (pair.Leaf == nil || c.NotAfter.After(pair.Leaf.NotAfter)) {
				pair.Leaf = c
			}
		}
		if pair.Leaf == nil {
			continue
		}
		for _, c := range Chain(pair.Leaf, p.Certs) {
			pair.Certificate = append(pair.Certificate, c.Raw)
		}
		pairs = append(pairs, pair)
	}
	return pairs
}
