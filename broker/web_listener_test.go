package broker_test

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
)

// A port in use never stops the broker, and a broker without HTTP gets no new port.
func TestWebPorts(t *testing.T) {
	t.Parallel()
	if b := start(t, memDir(t)); b.WebAddr() != nil {
		t.Errorf("with http.listeners disabled, the web listener is at %v", b.WebAddr())
	}

	// Both have the default address, which at most one can get.
	first, second := start(t, memDir(t), anyHTTP), start(t, memDir(t), anyHTTP)
	for _, b := range []*inProcess{first, second} {
		if at := b.WebAddr().(*net.TCPAddr); !at.IP.IsLoopback() {
			t.Errorf("the default web listener is at %v", at)
		}
		b.wantLog("console is served", fmt.Sprintf("url=http://%v/console/", b.WebAddr()))
		b.visitor().get("/console/").want(http.StatusOK, "No problems")
	}

	b := start(t, memDir(t), "web.listeners=http://"+first.WebAddr().String())
	b.wantLog("ERROR", "cannot open the web listener", "--set web.listeners=")
	if _, err := connect(t, b.addr).Brokers(t.Context()); err != nil || b.WebAddr() != nil {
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
	b := start(t, memDir(t), anyWeb, "http.hosts=console.example", "advertised.listeners=PLAINTEXT://kafka.example:9092")
	v := b.visitor()
	for host, status := range map[string]int{
		"localhost:1": 200, "10.1.2.3": 200, "[::1]:1": 200, "Console.Example": 200, "kafka.example:9645": 200,
		"rebound.example": 421, "localhost.rebound.example": 421, "127.0.0.1.rebound.example": 421,
	} {
		v.with("Host", host).get("/console/assets/icon.svg").want(status)
	}
	fetch := func(site, mode, dest string) *visitor {
		return v.with("Sec-Fetch-Site", site, "Sec-Fetch-Mode", mode, "Sec-Fetch-Dest", dest)
	}
	for _, site := range []string{"same-site", "cross-site"} { // another port of localhost is same-site
		fetch(site, "navigate", "document").get("/console/topics").want(200)
		fetch(site, "navigate", "iframe").get("/console/topics").want(403)
		fetch(site, "no-cors", "script").get("/console/topics").want(403)
		fetch(site, "cors", "empty").get("/subjects").want(403, `"error_code":403`)
		fetch(site, "navigate", "document").post(formURL("create-topic"), "name", "forged").want(403)
	}
	v.with("Origin", "http://127.0.0.1:1").post(formURL("create-topic"), "name", "forged").want(403)
	v.with("Origin", "null").get("/console/topics").want(403)
	p := fetch("same-origin", "navigate", "document").get("/console/topics").want(200, "No topics yet")
	if csp := p.Header.Get("Content-Security-Policy"); !strings.Contains(csp, "frame-ancestors 'none'") || strings.Contains(csp, "unsafe") ||
		p.Header.Get("Access-Control-Allow-Origin") != "" || p.Header.Get("Cache-Control") != "no-store" {
		t.Errorf("headers: %v", p.Header)
	}
}

// W3, W8.
func TestWebPasswords(t *testing.T) {
	t.Parallel()
	b := startWeb(t)
	b.topic("orders")
	anonymous, alice := b.visitor(), b.login("alice")
	anonymous.get("/console/topics").want(200, "Anonymous Log in", "orders")
	if p := anonymous.get("/console/login").want(401); !strings.HasPrefix(p.Header.Get("WWW-Authenticate"), "Basic ") {
		t.Errorf("the challenge is %q", p.Header.Get("WWW-Authenticate"))
	}
	alice.get("/console/login").want(303)
	alice.get("/console/topics").want(200, "alice", "No topics yet")

	// Wrong credentials do not fall back to the anonymous user, and do not reveal whether the user exists.
	wrong, unknown := anonymous.as("alice", "guessed-password").get("/console/").want(401), anonymous.as("bob", "x").get("/console/").want(401)
	if wrong.html != unknown.html {
		t.Errorf("a wrong password gets %q, an unknown user %q", wrong.html, unknown.html)
	}
	anonymous.with("Authorization", "Basic !").get("/console/").want(401)
	b.wantLog("authentication failed", "wrong password", "user=alice", "listener=web")

	// ACLs see the TCP peer.
	grant := func(host string) {
		if _, err := b.root.CreateACLs(t.Context(), []admin.ACL{{Principal: "User:alice", Host: host, Permission: "ALLOW",
			Operation: "DESCRIBE", Resource: "TOPIC", Name: "orders", Pattern: "LITERAL"}}); err != nil {
			t.Fatal(err)
		}
	}
	grant("10.0.0.7")
	alice.with("X-Forwarded-For", "10.0.0.7").get("/console/topics/orders/partitions").want(403)
	grant("127.0.0.1")
	alice.get("/console/topics/orders/partitions").want(200)

	anonymous.post(formURL("password", "user", "alice"), "password", "second-password").want(303)
	alice.get("/console/").want(401)
	alice = anonymous.as("alice", "second-password")
	alice.get("/console/").want(200)
	b.deleteUser("alice")
	alice.get("/console/").want(401)
	for _, secret := range []string{webPassword, "guessed-password", "second-password", strings.TrimPrefix(alice.header.Get("Authorization"), "Basic ")} {
		if strings.Contains(b.logs.String(), secret) {
			t.Errorf("the log contains %q", secret)
		}
	}
}

func TestWebTokens(t *testing.T) {
	t.Parallel()
	settings, token := issuer(t)
	v := start(t, memDir(t), append(settings, anyWeb, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "connection.failed.authentication.delay.ms=0")...).visitor()
	v.get("/console/").want(401, "bearer token")
	v.as("alice", webPassword).get("/console/").want(401)
	v.with("Authorization", "Bearer "+token("streambus", time.Hour)).get("/console/topics").want(200, "alice")
	v.with("Authorization", "Bearer "+token("streambus", -time.Second)).get("/console/").want(401)
	v.with("Authorization", "Bearer "+token("other", time.Hour)).get("/console/").want(401)
}

func TestWebCertificates(t *testing.T) {
	t.Parallel()
	b, _, as := startMTLS(t, "web.listeners=https://127.0.0.1:0")
	at, none := b.WebAddr().String(), as("nobody")
	none.Certificates = nil
	visit(t, at, none).get("/console/").want(401, "client certificate")
	visit(t, at, as("admin")).post(formURL("create-topic"), "name", "orders").want(303)
	b.wantLog("topic created", "principal=\"User:CN=admin\"", "mechanism=SSL", "listener=web")
	visit(t, at, as("carol")).post(formURL("create-topic"), "name", "other").want(403, "User:CN=carol")
}

func TestConsoleDisabledAndReadOnly(t *testing.T) {
	t.Parallel()
	start(t, memDir(t), anyWeb, "console.enable=false").visitor().get("/console/").want(404, "console.enable")

	b := startWeb(t, "console.read.only=true")
	b.topic("orders")
	b.commit("billing", "orders", 0)
	v := b.visitor()
	v.post(formURL("create-topic"), "name", "other").want(403, "read-only")
	v.crawl(func(p webPage) {
		isCheck := p.Request.URL.Path == "/console/schema/check" // its form changes nothing
		if strings.Contains(p.html, "/console/forms/") || strings.Contains(p.html, `method="post"`) && !isCheck {
			t.Errorf("%s has a form", p.Request.URL)
		}
	})
}
