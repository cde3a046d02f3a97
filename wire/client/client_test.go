package client

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// saved writes a file as a Windows editor does, with a byte-order mark and CRLF.
func saved(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(content, "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestErrorsNameTheOption(t *testing.T) {
	errorOf := func(_ any, err error) string { return fmt.Sprint(err) }
	junk, empty := saved(t, "secret"), saved(t, "\nsecret")
	encrypted := saved(t, "-----BEGIN ENCRYPTED PRIVATE KEY-----\nsecret")
	for want, got := range map[string]string{
		"UTF-8 text; convert it to PEM":             errorOf(TLSFiles{CA: saved(t, "\x30\x82\x01\x00secret")}.Load()),
		"the key is encrypted":                      errorOf(TLSFiles{Cert: junk, Key: encrypted}.Load()),
		"--tls-cert and --tls-key must be used":     errorOf(TLSFiles{Cert: junk, Flag: "--tls"}.Load()),
		"the client certificate and its key must":   errorOf(TLSFiles{Key: junk}.Load()),
		"--x-ca " + junk + ": no PEM certificate":   errorOf(TLSFiles{CA: junk, Flag: "--x"}.Load()),
		"the client certificate " + junk:            errorOf(TLSFiles{Cert: junk, Key: junk}.Load()),
		"mechanism GSSAPI: must be one of PLAIN":    errorOf(Credentials{Mechanism: "GSSAPI"}.Load()),
		"PLAIN needs --sasl-user and":               errorOf(Credentials{Mechanism: "plain", Flag: "--sasl"}.Load()),
		"SCRAM-SHA-512 needs a user and a password": errorOf(Credentials{User: "u"}.Load()),
		"takes no user or password":                 errorOf(Credentials{User: "u", TokenFile: junk}.Load()),
		"the first line is empty":                   errorOf(Credentials{User: "u", PasswordFile: empty}.Load()),
	} {
		if !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestUnusedTokenFileIsReported(t *testing.T) {
	for mechanism, want := range map[string]bool{"": false, "oauthbearer": false, "SCRAM-SHA-512": true} {
		var out strings.Builder
		WarnUnused(&out, mechanism, "token")
		if (out.Len() > 0) != want {
			t.Errorf("with mechanism %q, the warning is %q", mechanism, &out)
		}
	}
}
