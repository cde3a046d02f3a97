package httpd

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"reflect"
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
	want := Caller{Principal: "User:alice", Mechanism: "PLAIN", Host: netip.MustParseAddr("10.0.0.7")}
	if !reflect.DeepEqual(got, want) || w.Code != http.StatusInternalServerError {
		t.Errorf("caller %v, status %d", got, w.Code)
	}
	if text := log.String(); !strings.Contains(text, "broken handler") || strings.Contains(text, "the-password") ||
		strings.Contains(text, strings.TrimPrefix(r.Header.Get("Authorization"), "Basic ")) {
		t.Errorf("the log: %s", text)
	}
}

// H5: the broker closes its logs after Close, so no handler may outlive it.
func TestWebCloseWaitsForHandlers(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	entered, returned := make(chan struct{}), false
	s := ServeWeb(ln, WebOptions{Logger: slog.New(slog.DiscardHandler), Credentials: Credentials{Anonymous: true},
		API: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			close(entered)
			<-r.Context().Done()
			returned = true
		})})
	c, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := io.WriteString(c, "POST /subjects HTTP/1.1\r\nHost: localhost\r\nContent-Length: 1\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	<-entered
	expired, cancel := context.WithCancel(t.Context())
	cancel()
	if err := s.Close(expired); err != nil || !returned {
		t.Errorf("Close returned %v; the handler has returned: %v", err, returned)
	}
}
