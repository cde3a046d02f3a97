package keystore

import (
	"slices"
	"testing"
)

// Each store has the key of "broker", which "company" has signed. openssl wrote the first, with "clients" as a further
// certificate, and keytool 17 added a trusted entry to the others. The subjects are those that Java's trust manager accepts.
func TestTrustsWhatJavaTrusts(t *testing.T) {
	for file, want := range map[string][]string{
		"openssl-with-a-stray.p12": {"broker"},
		"other-ca-trusted.p12":     {"broker", "clients"},
		"other-ca-trusted.jks":     {"broker", "clients"},
		"key-without-chain.p12":    {"broker", "company"},
		"own-ca-trusted.p12":       {"broker", "company"},
	} {
		b := Bundle{Legacy: true}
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
