package certs

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/streambus/streambus/internal/keystore"
	"software.sslmate.com/src/go-pkcs12"
)

// generation is the last certificate that this broker had from one CA.
type generation struct {
	key      any
	chain    []*x509.Certificate
	ca       *x509.Certificate
	replaced time.Time // when the broker first loaded a certificate that is not from ca; zero while this one is in use
	listed   bool      // the CA file still had ca after that, so its removal from the file ends the trust
}

// maxGenerations bounds the stored file.
const maxGenerations = 4

// end returns when the grace period of a replaced generation ends.
func (g generation) end(grace time.Duration) time.Time {
	if end := g.replaced.Add(grace); end.Before(g.ca.NotAfter) {
		return end
	}
	return g.ca.NotAfter
}

func (g generation) equal(o generation) bool {
	return slices.EqualFunc(g.chain, o.chain, (*x509.Certificate).Equal) && g.ca.Equal(o.ca) &&
		g.replaced.Equal(o.replaced) && g.listed == o.listed
}

func (g generation) certificate() tls.Certificate {
	c := tls.Certificate{PrivateKey: g.key, Leaf: g.chain[0]}
	for _, x := range g.chain {
		c.Certificate = append(c.Certificate, x.Raw)
	}
	return withSigningLimit(c)
}

// advance returns the generations to keep while id is in use, newest first (T4). They include that of id.
func advance(last []generation, id *Identity, now time.Time, grace time.Duration) (next []generation) {
	if grace <= 0 {
		return nil
	}
	if id.anchor != nil {
		next = append(next, generation{key: id.Certificate.PrivateKey, chain: id.Chain, ca: id.anchor})
	}
	for _, g := range last {
		if id.anchor != nil && (sameCA(g.ca, id.anchor) || g.chain[0].Equal(id.Chain[0])) {
			continue // a renewal, or a change of the CA file alone
		}
		if g.replaced.IsZero() || g.replaced.After(now) { // a clock that was set back must not extend the period
			g.replaced = now.Round(0)
		}
		listed := hasCA(id.Trusted, g.ca)
		if g.listed && !listed || !now.Before(g.end(grace)) {
			continue
		}
		g.listed = g.listed || listed && id.anchor != nil // without an anchor, only some of the files are replaced yet
		next = append(next, g)
	}
	return next[:min(len(next), maxGenerations)]
}

// replacedOnly returns the generations that are no longer in use.
func replacedOnly(all []generation) []generation {
	return slices.DeleteFunc(slices.Clone(all), func(g generation) bool { return g.replaced.IsZero() })
}

// sameCA reports whether two certificates verify the same chains, as those of a CA that was renewed with its key do.
func sameCA(a, b *x509.Certificate) bool {
	return a.Equal(b) || a.IsCA && b.IsCA && bytes.Equal(a.RawSubject, b.RawSubject) &&
		bytes.Equal(a.RawSubjectPublicKeyInfo, b.RawSubjectPublicKeyInfo)
}

func hasCA(all []*x509.Certificate, ca *x509.Certificate) bool {
	return slices.ContainsFunc(all, func(c *x509.Certificate) bool { return sameCA(c, ca) })
}

// storedKeyring is the JSON that a Keyring stores.
type storedKeyring struct {
	Generations []storedGeneration `json:"generations,omitempty"`
	Grace       Grace              `json:"grace"`
}

type storedGeneration struct {
	// Store is PKCS#12 with the key, the chain, and last the CA. Its MAC detects corruption. The password is that of the
	// broker's key in hexadecimal, because PKCS#12 cannot encode every character.
	Store    []byte    `json:"store"`
	Replaced time.Time `json:"replaced,omitzero"`
	Listed   bool      `json:"listed,omitzero"`
}

// storeIterations is the cost of deriving a key from a password that is not empty.
const storeIterations = 100_000

func encodeKeyring(all []generation, grace Grace, password string) ([]byte, error) {
	encoder := pkcs12.Modern2023
	if password != "" {
		encoder = encoder.WithIterations(storeIterations)
	}
	stored := make([]storedGeneration, len(all))
	for i, g := range all {
		store, err := encoder.Encode(g.key, g.chain[0], append(slices.Clone(g.chain[1:]), g.ca), hex.EncodeToString([]byte(password)))
		if err != nil {
			return nil, err
		}
		stored[i] = storedGeneration{store, g.replaced, g.listed}
	}
	return json.Marshal(storedKeyring{stored, grace})
}

func decodeKeyring(b []byte, password string) (all []generation, grace Grace, err error) {
	var stored storedKeyring
	if json.Unmarshal(b, &stored) != nil || len(stored.Generations) > maxGenerations { // the parser's error could quote a key (T3)
		return nil, grace, errCorruptKeyring
	}
	for _, s := range stored.Generations {
		if keystore.TooManyIterations(s.Store) {
			return nil, grace, errCorruptKeyring
		}
		key, leaf, rest, err := pkcs12.DecodeChain(s.Store, hex.EncodeToString([]byte(password)))
		if err != nil || len(rest) == 0 {
			return nil, grace, fmt.Errorf("%w, or the key's password has changed", errCorruptKeyring)
		}
		all = append(all, generation{key: key, chain: append([]*x509.Certificate{leaf}, rest[:len(rest)-1]...),
			ca: rest[len(rest)-1], replaced: s.Replaced, listed: s.Listed})
	}
	return all, stored.Grace, nil
}
