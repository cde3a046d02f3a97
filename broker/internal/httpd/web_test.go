package httpd

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
)

// The API gets the caller, and a panic in it leaks no credentials to the log.
func TestWebHandlerRecoversWithoutLoggingCredentials(t *testing.T) {
	var log bytes.Buffer
	var got Caller
	h := WebHandler(WebOptions{
		Logger: slog.New(slog.NewTextHandler(&log, nil)),
		API: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			got = CallerOf(r.Context())
			panic("broken handler")
		}),
		Credentials: Credentials{Password: func(_ *http.Request, _ netip.Addr, user, _ string) (string, error) { return "User:" + user, nil }},
	})
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "http://localhost/subjects", nil)
	r.RemoteAddr = "[::ffff:10.0.0.7]:1234"
	r.SetBasicAuth("alice", "the-password")
	h.ServeHTTP(w, r)
	if want := (Caller{"User:alice", "PLAIN", netip.MustParseAddr("10.0.0.7")}); got != want || w.Code != http.StatusInternalServerError {
		t.Errorf("caller %v, status %d", got, w.Code)
	}
	if text := log.String(); !strings.Contains(text, "broken handler") || strings.Contains(text, "the-password") ||
		strings.Contains(text, strings.TrimPrefix(r.Header.Get("Authorization"), "Basic ")) {
		t.Errorf("the log: %s", text)
	}
}
