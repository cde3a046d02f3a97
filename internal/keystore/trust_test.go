package keystore

import (
	"crypto/x509"
	"os"
	"slices"
	"testing"

	"software.sslmate.com/src/go-pkcs12"
)

// Each store has the key of "broker", which "company" has signed. openssl wrote the first, with "clients" as a further
// certificate, and keytool 17 added a trusted entry to the others. The subjects are those that Java's trust manager accepts.
var trustedByJava = map[string][]string{
	"openssl-with-a-stray.p12": {"broker"},
	"other-ca-trusted.p12":     {"broker", "clients"},
	"other-ca-trusted.jks":     {"broker", "clients"},
	"key-without-chain.p12":    {"broker", "company"},
	"both-cas-trusted.p12":     {"broker", "clients", "company"}, // the issuer is stored once
	"own-ca-trusted.p12":       {"broker", "company"},
}

func TestTrustsWhatJavaTrusts(t *testing.T) {
	for file, want := range trustedByJava {
		b := Bundle{Client: true}
		err := b.Read(Source{Path: "testdata/" + file}, Secrets{Store: "changeit"}, true)
		var got []string
		for _, c := range b.Certs {
			got = append(got, c.Subject.CommonName)
		}
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("%s: %v are trusted, want %v: %v", file, got, want, err)
		}
	}
}

// OpenSSL 3.4 can write a MAC of this kind.
func TestPBMAC1(t *testing.T) {
	var source Bundle
	if err := source.Read(Source{Path: "testdata/own-ca-trusted.p12"}, Secrets{Store: "changeit"}, true); err != nil {
		t.Fatal(err)
	}
	b, err := pkcs12.Modern2026.EncodeTrustStore(source.Certs, "right")
	if err != nil {
		t.Fatal(err)
	}
	var p Bundle
	if err := p.Decode(b, Source{}, Secrets{Store: "right"}, true); err != nil || len(p.Certs) != len(source.Certs) {
		t.Errorf("%d certificates, %v", len(p.Certs), err)
	}
}

// With a password, no change to a store goes unnoticed unless it leaves the trusted certificates as they are.
func TestCorruptStores(t *testing.T) {
	var source Bundle
	if err := source.Read(Source{Path: "testdata/own-ca-trusted.p12"}, Secrets{Store: "changeit"}, true); err != nil {
		t.Fatal(err)
	}
	p12, err := pkcs12.LegacyRC2.WithIterations(1).EncodeTrustStore(source.Certs[:1], "changeit")
	if err != nil {
		t.Fatal(err)
	}
	jks, err := os.ReadFile("testdata/other-ca-trusted.jks")
	if err != nil {
		t.Fatal(err)
	}
	for _, store := range [][]byte{p12, jks} {
		read := func(b []byte) ([]*x509.Certificate, error) {
			p := Bundle{Client: true}
			err := p.Decode(b, Source{}, Secrets{Store: "changeit"}, true)
			return p.Certs, err
		}
		want, err := read(store)
		if err != nil {
			t.Fatal(err)
		}
		for i := range store {
			changed := slices.Clone(store)
			changed[i] ^= 0x10
			if got, err := read(changed); err == nil && !slices.EqualFunc(got, want, (*x509.Certificate).Equal) {
				t.Errorf("a change of byte %d changes what is trusted", i)
			}
			if _, err := read(store[:i]); err == nil {
				t.Errorf("the first %d of %d bytes are accepted", i, len(store))
			}
		}
	}
}
