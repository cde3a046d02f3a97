package console

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// A port in use never stops the broker, and a broker without HTTP gets no new port.
func TestWebPorts(t *testing.T) {
	t.Parallel()
	if b := harness.Start(t, harness.MemDir(t)); b.WebAddr() != nil {
		t.Errorf("with http.listeners disabled, the web listener is at %v", b.WebAddr())
	}

	// Both have the default address, which at most one can get.
	first, second := harness.Start(t, harness.MemDir(t), harness.AnyHTTP), harness.Start(t, harness.MemDir(t), harness.AnyHTTP)
	for _, b := range []*harness.Broker{first, second} {
		if at := b.WebAddr().(*net.TCPAddr); !at.IP.IsLoopback() {
			t.Errorf("the default web listener is at %v", at)
		}
		b.WantLog("console is served", fmt.Sprintf("url=http://%v/console/", b.WebAddr()))
		b.Visitor().Get("/console/").Want(http.StatusOK, "No problems")
	}

	b := harness.Start(t, harness.MemDir(t), "web.listeners=http://"+first.WebAddr().String())
	b.WantLog("ERROR", "cannot open the web listener", "--set web.listeners=")
	if _, err := harness.Connect(t, b.Endpoint).Brokers(t.Context()); err != nil || b.WebAddr() != nil {
		t.Errorf("with its port in use: %v, web listener %v", err, b.WebAddr())
	}
}

func TestWebRefusesPlaintextBeyondLoopback(t *testing.T) {
	t.Parallel()
	c, err := config.Load(config.Sources{DataDir: t.TempDir(), Set: []string{"listeners=PLAINTEXT://127.0.0.1:0", "web.listeners=http://0.0.0.0:0"}})
	if err != nil {
		t.Fatal(err)
	}
	_, err = broker.New(t.Context(), broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)})
	if !errors.Is(err, broker.ErrPlaintext) || !strings.Contains(err.Error(), "web.listeners") {
		t.Errorf("got %v", err)
	}
}

// W4, W5: a foreign page can neither read nor change anything, although the browser attaches the user's credentials.
func TestWebHostAndOrigin(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t), harness.AnyWeb, "http.hosts=console.example", "advertised.listeners=PLAINTEXT://kafka.example:9092")
	v := b.Visitor()
	for host, status := range map[string]int{
		"localhost:1": 200, "10.1.2.3": 200, "[::1]:1": 200, "Console.Example": 200, "kafka.example:9645": 200,
		"rebound.example": 421, "localhost.rebound.example": 421, "127.0.0.1.rebound.example": 421,
	} {
		v.With("Host", host).Get("/console/assets/icon.svg").Want(status)
	}
	fetch := func(site, mode, dest string) *harness.Visitor {
		return v.With("Sec-Fetch-Site", site, "Sec-Fetch-Mode", mode, "Sec-Fetch-Dest", dest)
	}
	for _, site := range []string{"same-site", "cross-site"} { // another port of localhost is same-site
		fetch(site, "navigate", "document").Get("/console/topics").Want(200)
		fetch(site, "navigate", "iframe").Get("/console/topics").Want(403)
		fetch(site, "no-cors", "script").Get("/console/topics").Want(403)
		fetch(site, "cors", "empty").Get("/subjects").Want(403, `"error_code":403`)
		fetch(site, "navigate", "document").Post(harness.FormURL("create-topic"), "name", "forged").Want(403)
	}
	v.With("Origin", "http://127.0.0.1:1").Post(harness.FormURL("create-topic"), "name", "forged").Want(403)
	v.With("Origin", "null").Get("/console/topics").Want(403)
	p := fetch("same-origin", "navigate", "document").Get("/console/topics").Want(200, "No topics yet")
	if csp := p.Header.Get("Content-Security-Policy"); !strings.Contains(csp, "frame-ancestors 'none'") || strings.Contains(csp, "unsafe") ||
		p.Header.Get("Access-Control-Allow-Origin") != "" || p.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("headers: %v", p.Header)
	}
}

// W3, W8.
func TestWebPasswords(t *testing.T) {
	t.Parallel()
	b := harness.StartWeb(t)
	b.SeedTopic("orders")
	anonymous, alice := b.Visitor(), b.Login("alice")
	anonymous.Get("/console/topics").Want(200, "Anonymous Log in", "orders")
	if p := anonymous.Get("/console/login").Want(401); !strings.HasPrefix(p.Header.Get("WWW-Authenticate"), "Basic ") {
		t.Errorf("the challenge is %q", p.Header.Get("WWW-Authenticate"))
	}
	alice.Get("/console/login").Want(303)
	alice.Get("/console/topics").Want(200, "alice", "No topics yet")

	// Wrong credentials do not fall back to the anonymous user, and do not reveal whether the user exists.
	wrong, unknown := anonymous.As("alice", "guessed-password").Get("/console/").Want(401), anonymous.As("bob", "x").Get("/console/").Want(401)
	if wrong.HTML != unknown.HTML {
		t.Errorf("a wrong password gets %q, an unknown user %q", wrong.HTML, unknown.HTML)
	}
	anonymous.With("Authorization", "Basic !").Get("/console/").Want(401)
	b.WantLog("authentication failed", "wrong password", "user=alice", "listener=web")

	// ACLs see the TCP peer.
	grant := func(host string) {
		if _, err := b.Root.CreateACLs(t.Context(), []admin.ACL{{Principal: "User:alice", Host: host, Permission: "ALLOW",
			Operation: "DESCRIBE", Resource: "TOPIC", Name: "orders", Pattern: "LITERAL"}}); err != nil {
			t.Fatal(err)
		}
	}
	grant("10.0.0.7")
	alice.With("X-Forwarded-For", "10.0.0.7").Get("/console/topics/orders/partitions").Want(403)
	grant("127.0.0.1")
	alice.Get("/console/topics/orders/partitions").Want(200)

	anonymous.Post(harness.FormURL("password", "user", "alice"), "password", "second-password").Want(303)
	alice.Get("/console/").Want(401)
	alice = anonymous.As("alice", "second-password")
	alice.Get("/console/").Want(200)
	b.DeleteUser("alice")
	alice.Get("/console/").Want(401)
	for _, secret := range []string{harness.WebPassword, "guessed-password", "second-password",
		strings.TrimPrefix(alice.Header.Get("Authorization"), "Basic ")} {
		if strings.Contains(b.Logs.String(), secret) {
			t.Errorf("the log contains %q", secret)
		}
	}
}

func TestWebTokens(t *testing.T) {
	t.Parallel()
	settings, token := harness.NewIssuer(t)
	v := harness.Start(t, harness.MemDir(t), append(settings, harness.AnyWeb, "listeners=SASL_PLAINTEXT://127.0.0.1:0",
		"connection.failed.authentication.delay.ms=0")...).Visitor()
	v.Get("/console/").Want(401, "bearer token")
	v.As("alice", harness.WebPassword).Get("/console/").Want(401)
	v.With("Authorization", "Bearer "+token("streambus", time.Hour)).Get("/console/topics").Want(200, "alice")
	v.With("Authorization", "Bearer "+token("streambus", -time.Second)).Get("/console/").Want(401)
	v.With("Authorization", "Bearer "+token("other", time.Hour)).Get("/console/").Want(401)
}

func TestWebCertificates(t *testing.T) {
	t.Parallel()
	b, _, as := harness.StartMTLS(t, "web.listeners=https://127.0.0.1:0")
	at, none := b.WebAddr().String(), as("nobody")
	none.Certificates = nil
	harness.Visit(t, at, none).Get("/console/").Want(401, "client certificate")
	harness.Visit(t, at, as("admin")).Post(harness.FormURL("create-topic"), "name", "orders").Want(303)
	b.WantLog("topic created", "principal=\"User:CN=admin\"", "mechanism=SSL", "listener=web")
	harness.Visit(t, at, as("carol")).Post(harness.FormURL("create-topic"), "name", "other").Want(403, "User:CN=carol")
}

func TestConsoleDisabledAndReadOnly(t *testing.T) {
	t.Parallel()
	harness.Start(t, harness.MemDir(t), harness.AnyWeb, "console.enable=false").Visitor().Get("/console/").Want(404, "console.enable")

	b := harness.StartWeb(t, "console.read.only=true")
	b.SeedTopic("orders")
	b.SeedGroup("billing", "orders", 0)
	v := b.Visitor()
	v.Post(harness.FormURL("create-topic"), "name", "other").Want(403, "read-only")
	crawl(v, func(p harness.WebPage) {
		isCheck := p.Request.URL.Path == "/console/schema/check" // its form changes nothing
		if strings.Contains(p.HTML, "/console/forms/") || strings.Contains(p.HTML, `method="post"`) && !isCheck {
			t.Errorf("%s has a form", p.Request.URL)
		}
	})
}
