package bearer

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each authentication rereads the file, and errors do not reveal its content.
func TestFile(t *testing.T) {
	name := filepath.Join(t.TempDir(), "token")
	m := File(name)
	if m.Name() != "OAUTHBEARER" {
		t.Error(m.Name())
	}
	for text, want := range map[string]string{"a.b.c\n": "", " d.e.f": "", "": "empty", "\n": "empty",
		`{"access_token": "secret"}`: "more than a token", "secret\x01auth=Bearer x": "more than a token"} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, out, err := m.Authenticate(t.Context(), "")
		if want == "" && (err != nil || string(out) != "n,,\x01auth=Bearer "+strings.TrimSpace(text)+"\x01\x01") {
			t.Errorf("%q: %q, %v", text, out, err)
		}
		if want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "secret")) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	if _, _, err := File(name+"2").Authenticate(t.Context(), ""); err == nil || !strings.Contains(err.Error(), "no such file") {
		t.Error(err)
	}
}

func TestByteOrderMark(t *testing.T) {
	name := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(name, []byte("\ufeffa.b.c\r\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if token, err := Read(name); token != "a.b.c" || err != nil {
		t.Errorf("%q, %v", token, err)
	}
}

func TestRejectionIsExplained(t *testing.T) {
	m := mechanism{origin: "in token.jwt"}
	if done, _, err := m.Challenge(nil); !done || err != nil {
		t.Errorf("an empty response: %t, %v", done, err)
	}
	for response, status := range map[string]string{`{"status":"invalid_token"}`: "invalid_token", "{": "unknown"} {
		done, _, err := m.Challenge([]byte(response))
		if done || !errors.Is(err, ErrRejected) || !strings.Contains(err.Error(), `token.jwt (status "`+status) {
			t.Errorf("%s: %t, %v", response, done, err)
		}
	}
}
