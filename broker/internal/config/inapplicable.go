package config

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A requirement is what a listener must do for a setting to apply to it.
type requirement struct {
	text     string // completes "no listener ..."
	listener func(Listener) bool
	http     bool // an HTTP listener meets it
}

// requirementOf returns the requirement of a key. ok is false if the key applies whatever the listeners are.
func (c *Config) requirementOf(key string) (r requirement, ok bool) {
	http, serves, _ := c.HTTP()
	https, never := serves && http.Name == "HTTPS", func(Listener) bool { return false }
	web, servesWeb, _ := c.Web()
	switch {
	case slices.Contains(TrustKeys, key) || strings.HasPrefix(key, "ssl.truststore."):
		asks := func(l Listener) bool { return l.Protocol.TLS() && c.ClientAuth(l) != "none" }
		return requirement{"asks for client certificates (ssl.client.auth)", asks, c.Bool(httpCertificates)}, true
	case key == "ssl.principal.mapping.rules":
		mTLS := func(l Listener) bool { return l.Protocol == SSL && c.Authenticates(l) }
		return requirement{"authenticates clients by certificate (SSL and ssl.client.auth)", mTLS, c.Bool(httpCertificates)}, true
	case find(tlsDefs, key) != nil:
		return requirement{"uses TLS", func(l Listener) bool { return l.Protocol.TLS() }, https || web.Name == "HTTPS"}, true
	case strings.HasPrefix(key, oauthPrefix):
		return requirement{"accepts OAUTHBEARER (sasl.enabled.mechanisms)", c.UsesOAuth, false}, true
	case find(saslDefs, key) != nil && key != "bootstrap.user.file":
		return requirement{"uses SASL", func(l Listener) bool { return l.Protocol.SASL() }, false}, true
	case key == "allow.everyone.if.no.acl.found" || key == "audit.allowed":
		return requirement{"enforces ACLs (authorizer.class.name)", func(Listener) bool { return c.EnforcesACLs() }, false}, true
	case c.clustered && (key == "inter.broker.tls.optional" || key == "inter.broker.allowed.hosts" || key == "inter.broker.ca.grace.ms"):
		return requirement{"uses TLS between brokers", func(l Listener) bool { return l.InterBroker && l.Protocol.TLS() }, false}, true
	case key == "http.hosts":
		return requirement{"serves HTTPS to other machines (http.listeners) or the console (web.listeners)", never,
			https && !http.Loopback() || servesWeb}, true
	case strings.HasPrefix(key, "console."):
		return requirement{"serves the console (web.listeners)", never, servesWeb}, true
	case key == "http.token.file" || key == "http.pprof.enable":
		return requirement{"serves HTTP (http.listeners)", never, serves}, true
	}
	return r, false
}

// inapplicable warns of security settings that work in general but apply to none of the configured listeners. An
// operator who sets one probably believes that it protects something.
func (l *loader) inapplicable() {
	c := l.cfg
	if len(l.problems) > 0 {
		return
	}
	warn := func(key string, v Value, format string, args ...any) {
		c.Warnings = append(c.Warnings, fmt.Sprintf("%s (%s) has no effect: %s", key, v.Source, fmt.Sprintf(format, args...)))
	}
	changed := func(d *Def, v Value) bool { return d.NoEffect == "" && !strings.EqualFold(v.Raw, d.Default) }
	for i := range own {
		d, v := &own[i], c.Value(own[i].Name)
		if !changed(d, v) || d.Name == "ssl.client.auth" { // checkTLS has a more specific warning for that one
			continue
		}
		if r, ok := c.requirementOf(d.Name); ok && !r.http && !slices.ContainsFunc(c.listeners, r.listener) {
			warn(d.Name, v, "no listener %s", r.text)
		}
	}
	for _, x := range c.listeners {
		for _, key := range slices.Sorted(maps.Keys(c.named[x.Name])) {
			v, name := c.named[x.Name][key], listenerPrefix+strings.ToLower(x.Name)+"."+key
			d, mechanism := defOfListener(key)
			switch r, ok := c.requirementOf(d.Name); {
			case d.Name == "ssl.client.auth" && c.ClientAuth(x) != v.Raw:
				warn(name, v, "the inter-broker listener always requires a certificate")
			case !changed(d, v):
			case mechanism != "" && !c.accepts(x, mechanism):
				warn(name, v, "listener %s does not accept %s (sasl.enabled.mechanisms)", x.Name, mechanism)
			case ok && !r.listener(x):
				warn(name, v, "it needs a listener that %s, and %s does not", r.text, x.Name)
			}
		}
	}
	for _, principal := range c.SuperUsers() {
		switch kind, name, _ := strings.Cut(principal, ":"); {
		case kind != "User" && kind != "Group" || name == "*":
			warn(principal+" in super.users", c.Value("super.users"), "each entry must be one principal of the form User:NAME or Group:NAME")
		case kind == "Group" && !c.UsesGroups():
			warn(principal+" in super.users", c.Value("super.users"), "no listener that accepts OAUTHBEARER sets %s", GroupsClaim)
		}
	}
}
