package registryclient

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/wire/client"
)

// saved writes a file as a Windows editor does, with a byte-order mark and CRLF.
func saved(t *testing.T, content string) string {
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, []byte("\ufeff"+strings.ReplaceAll(content, "\n", "\r\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestFilesWithByteOrderMarks(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprintf(w, "%q", r.Header.Get("Authorization"))
	}))
	s.TLS = &tls.Config{ClientAuth: tls.RequireAnyClientCert}
	s.StartTLS()
	defer s.Close()
	key, err := x509.MarshalPKCS8PrivateKey(s.TLS.Certificates[0].PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	cert := saved(t, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw})))
	conf, err := client.TLSFiles{CA: cert, Cert: cert, Key: saved(t, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})))}.Load()
	if err != nil {
		t.Fatal(err)
	}
	address, _ := url.Parse(s.URL)
	for want, c := range map[string]client.Credentials{
		"Basic dTpw":   {User: "u", PasswordFile: saved(t, "p\nignored")},
		"Bearer a.b.c": {TokenFile: saved(t, "a.b.c\n")},
	} {
		loaded, err := c.Load()
		if err != nil {
			t.Fatal(err)
		}
		r := New(Options{URL: address, TLS: conf, User: loaded.User, Password: loaded.Password, TokenFile: loaded.TokenFile})
		defer r.Close()
		var got string
		if err := r.Call(t.Context(), http.MethodGet, "/", nil, &got); err != nil || got != want {
			t.Errorf("the server got %q, want %q: %v", got, want, err)
		}
	}
}

func TestRegistryResponses(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/base/moved":
			http.Redirect(w, r, "/base/echo", http.StatusTemporaryRedirect)
		case "/base/refused":
			http.Error(w, `{"error_code":40401,"message":"gone"}`, http.StatusNotFound)
		case "/base/page":
			fmt.Fprint(w, "<html>")
		default:
			fmt.Fprintf(w, "%q", r.URL.RequestURI())
		}
	}))
	defer s.Close()
	address, _ := url.Parse(s.URL + "/base/?token=secret")
	call := func(path string, follow bool) (out string, err error) {
		r := New(Options{URL: address, FollowRedirects: follow})
		defer r.Close()
		err = r.Call(t.Context(), http.MethodPost, path, struct{}{}, &out)
		return out, err
	}
	if got, err := call("/a%2Fb?x=1", false); got != "/base/a%2Fb?token=secret&x=1" {
		t.Errorf("requested %s: %v", got, err)
	}
	if got, err := call("/moved", true); got != "/base/echo" {
		t.Errorf("a redirect led to %s: %v", got, err)
	}
	for path, want := range map[string]StatusError{"/moved": {Status: 307}, "/refused": {404, 40401, "gone"}} {
		_, err := call(path, false)
		if e, ok := errors.AsType[*StatusError](err); !ok || *e != want {
			t.Errorf("%s: %v", path, err)
		}
	}
	if _, err := call("/page", false); !errors.Is(err, ErrNotRegistry) {
		t.Errorf("a web page: %v", err)
	}
	s.Close()
	if _, err := call("/", false); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("without a server: %v", err)
	}
}
