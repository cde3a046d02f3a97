package httpd

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"go.uber.org/goleak"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	// After a request whose body it did not read, net/http sleeps for half a second before it closes the connection.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("net/http.(*conn).closeWriteAndWait"))
}

type source struct {
	alive error
	ready Readiness
	panic bool
}

func (s *source) Alive() error { return s.alive }

func (s *source) Ready() Readiness {
	if s.panic {
		panic("a bug")
	}
	return s.ready
}

func handler(s *source, loopback bool, log io.Writer) http.Handler {
	return Handler(Options{Source: s, Native: noMetrics, Kafka: noMetrics,
		Loopback: loopback, Logger: slog.New(slog.NewTextHandler(log, nil))})
}

func request(h http.Handler, method, path, host string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(method, path, nil)
	r.Host = host
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestRoutes(t *testing.T) {
	s := &source{ready: Readiness{Ready: true, State: "ready"}}
	h := handler(s, false, io.Discard)
	for _, c := range []struct {
		method, path string
		code         int
	}{
		{"GET", "/healthz", 200}, {"HEAD", "/healthz", 200}, {"GET", "/readyz", 200}, {"GET", "/metrics", 200},
		{"GET", "/metrics/kafka", 200}, {"GET", "/", 200},
		{"POST", "/healthz", 405}, {"DELETE", "/readyz", 405}, {"GET", "/nothing", 404}, {"GET", "/debug/pprof/", 404},
		{"GET", "/metrics/../etc", 307},
	} {
		w := request(h, c.method, c.path, "x")
		if w.Code != c.code {
			t.Errorf("%s %s: %d, want %d", c.method, c.path, w.Code, c.code)
		}
		if w.Header().Get("Cache-Control") != "no-store" || w.Header().Get("X-Content-Type-Options") != "nosniff" {
			t.Errorf("%s %s: headers %v", c.method, c.path, w.Header())
		}
		if w.Header().Get("Access-Control-Allow-Origin") != "" {
			t.Errorf("%s %s: cross-origin access is allowed", c.method, c.path)
		}
	}
	s.alive = errors.New("the disk is gone")
	s.ready = Readiness{State: "recovering", Reasons: []Reason{{"recovering", "wait"}}, Progress: map[string]any{"logs": 3}}
	if w := request(h, "GET", "/healthz", "x"); w.Code != 503 || !strings.Contains(w.Body.String(), "the disk is gone") {
		t.Errorf("healthz: %d %s", w.Code, w.Body)
	}
	w := request(h, "GET", "/readyz", "x")
	var got Readiness
	if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || w.Code != 503 || got.Reasons[0].Code != "recovering" ||
		got.Progress["logs"] != 3.0 {
		t.Errorf("readyz: %d %s, %v", w.Code, w.Body, err)
	}
}

// A loopback listener serves only loopback host names (H3).
func TestRebinding(t *testing.T) {
	h := handler(&source{}, true, io.Discard)
	for host, code := range map[string]int{
		"localhost": 200, "localhost:9644": 200, "127.0.0.1:9644": 200, "[::1]:9644": 200, "[::1]": 200, "127.1.2.3": 200,
		"evil.example": 421, "evil.example:9644": 421, "10.0.0.1": 421, "localhost.evil.example": 421, "": 421, "[": 421, "[]": 421,
	} {
		if w := request(h, "GET", "/healthz", host); w.Code != code {
			t.Errorf("Host %q: %d, want %d", host, w.Code, code)
		}
	}
}

func TestPanicIsContained(t *testing.T) {
	var log strings.Builder
	if w := request(handler(&source{panic: true}, false, &log), "GET", "/readyz", "x"); w.Code != 500 ||
		!strings.Contains(log.String(), "BUG") {
		t.Errorf("%d, %s", w.Code, log.String())
	}
}

func serve(t *testing.T) *Server {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := Serve(ln, Options{Source: &source{}, Native: noMetrics, Kafka: noMetrics,
		Logger: slog.New(slog.DiscardHandler)})
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		if err := s.Close(ctx); err != nil {
			t.Error(err)
		}
	})
	return s
}

// Connections over the limit are rejected, and closing connections frees their slots (H2).
func TestConnectionsAreBounded(t *testing.T) {
	s := serve(t)
	healthy := func() bool {
		c, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		_, _ = io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n") // it may be closed already
		line, _ := bufio.NewReader(c).ReadString('\n')
		return strings.Contains(line, "200")
	}
	var held []net.Conn
	for range maxConns {
		c, err := net.Dial("tcp", s.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		held = append(held, c)
	}
	if healthy() {
		t.Errorf("a connection beyond %d is served", maxConns)
	}
	for _, c := range held {
		_ = c.Close()
	}
	for !healthy() { // the server notices the closes asynchronously
		runtime.Gosched()
	}
}

func TestHeadersAreBounded(t *testing.T) {
	c, err := net.Dial("tcp", serve(t).Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// the server may close first
	_, _ = io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: x\r\nX: "+strings.Repeat("a", 64<<10))
	line, _ := bufio.NewReader(c).ReadString('\n')
	if !strings.Contains(line, "431") {
		t.Errorf("status line %q, want 431", line)
	}
}

// No request makes the handler panic.
func FuzzHandler(f *testing.F) {
	f.Add("GET", "/readyz", "localhost")
	f.Add("PUT", "/metrics?x=1", "[::1]:1")
	h := handler(&source{ready: Readiness{Ready: true}}, true, io.Discard)
	f.Fuzz(func(t *testing.T, method, path, host string) {
		r, err := http.NewRequest(method, "http://x/"+strings.TrimPrefix(path, "/"), nil)
		if err != nil {
			return
		}
		r.Host = host
		r.Body = http.NoBody
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code == 500 {
			t.Errorf("%s %s for %q: %s", method, path, host, w.Body)
		}
	})
}

// Without the token only probes respond, and they give no reasons. A new token applies immediately; an empty or missing
// one matches nothing.
func TestToken(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	s := &source{alive: errors.New("/secret/path"), ready: Readiness{State: "ready", Reasons: []Reason{{"disk_full", "/secret/path"}}}}
	h := Handler(Options{Source: s, Native: noMetrics, Kafka: noMetrics,
		Logger: slog.New(slog.DiscardHandler), Token: Token{file}})
	show := func(path, authorization string) *httptest.ResponseRecorder {
		r := httptest.NewRequest("GET", path, nil)
		if authorization != "" {
			r.Header.Set("Authorization", authorization)
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		return w
	}
	for _, c := range []struct {
		token, path, presented string
		code                   int
		secret                 bool
	}{
		{"one\n", "/metrics", "Bearer one", 200, false},
		{"one\n", "/metrics", "", 401, false},
		{"one\n", "/", "", 401, false},
		{"one\n", "/metrics", "Bearer two", 401, false},
		{"one\n", "/metrics", "Basic one", 401, false},
		{"two\n", "/metrics", "Bearer one", 401, false},
		{"two\n", "/metrics/kafka", "bearer two", 200, false},
		{"\n", "/metrics", "Bearer ", 401, false},
		{"one\n", "/healthz", "", 503, false},
		{"one\n", "/readyz", "", 503, false},
		{"one\n", "/healthz", "Bearer one", 503, true},
		{"one\n", "/readyz", "Bearer one", 503, true},
	} {
		if err := os.WriteFile(file, []byte(c.token), 0o600); err != nil {
			t.Fatal(err)
		}
		w := show(c.path, c.presented)
		if w.Code != c.code || strings.Contains(w.Body.String(), "/secret/path") != c.secret {
			t.Errorf("the token is %q; %s with %q: %d %s; want %d", c.token, c.path, c.presented, w.Code, w.Body, c.code)
		}
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	if w := show("/metrics", "Bearer "); w.Code != 401 {
		t.Errorf("without the file: %d", w.Code)
	}
}

// Either a client certificate or the token is enough.
func TestCertificateOrToken(t *testing.T) {
	file := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(file, []byte("one"), 0o600); err != nil {
		t.Fatal(err)
	}
	h := Handler(Options{Source: &source{}, Native: noMetrics, Kafka: noMetrics,
		Logger: slog.New(slog.DiscardHandler), Token: Token{file},
		CertAuthorized: func(r *http.Request) bool { return r.Host == "friend" }})
	for _, c := range []struct {
		host, presented string
		code            int
	}{{"friend", "", 200}, {"stranger", "Bearer one", 200}, {"stranger", "Bearer two", 401}, {"stranger", "", 401}} {
		r := httptest.NewRequest("GET", "/metrics", nil)
		r.Host = c.host
		r.Header.Set("Authorization", c.presented)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code != c.code || c.code == 401 && !strings.Contains(w.Body.String(), "or a client certificate") {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}

// Off loopback, a host name must be on the allowed list (H3).
func TestAllowedHosts(t *testing.T) {
	h := Handler(Options{Source: &source{ready: Readiness{Ready: true}}, Native: noMetrics,
		Kafka: noMetrics, Logger: slog.New(slog.DiscardHandler),
		Hosts: func(name string) bool { return name == "kafka.example" }})
	for host, code := range map[string]int{"kafka.example:9644": 200, "10.0.0.5:9644": 200, "[::1]": 200,
		"evil.example": 421, "kafka.example.evil.example:1": 421} {
		if w := request(h, "GET", "/readyz", host); w.Code != code {
			t.Errorf("%s: %d, want %d", host, w.Code, code)
		}
	}
}
