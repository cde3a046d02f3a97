package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/internal/text"
)

// Protocol is a listener's security protocol.
type Protocol string

// The protocols.
const (
	Plaintext     Protocol = "PLAINTEXT"
	SSL           Protocol = "SSL"
	SASLPlaintext Protocol = "SASL_PLAINTEXT"
	SASLSSL       Protocol = "SASL_SSL"
)

var protocols = []Protocol{Plaintext, SSL, SASLPlaintext, SASLSSL}

// TLS reports whether the protocol uses TLS.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL reports whether the protocol uses SASL authentication.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// Listener is one Kafka listener.
type Listener struct {
	Name        string // unique, in upper case
	Protocol    Protocol
	Bind        Endpoint
	Advertised  Endpoint // an empty host means the bound address
	InterBroker bool     // the inter-broker listener, which is never advertised to clients
}

// Listeners returns the listeners to open: at least one client listener, in configured order, and then the inter-broker
// listener, if any. Kafka's controller listeners are omitted, unless one serves as the inter-broker listener.
func (c *Config) Listeners() []Listener { return c.listeners }

// For returns a listener's value of a setting: listener.name.<listener>.<key>, or else <key>.
func (c *Config) For(listener, key string) Value {
	if v, ok := c.named[listener][key]; ok {
		return v
	}
	return c.Value(key)
}

// ForMechanism is For with listener.name.<listener>.<mechanism>.<key> taking precedence.
func (c *Config) ForMechanism(listener, mechanism, key string) Value {
	if v, ok := c.named[listener][strings.ToLower(mechanism)+"."+key]; ok {
		return v
	}
	return c.For(listener, key)
}

// MissingProtection describes the protection that a non-loopback listener lacks, completing "the listener has ...". It
// returns "" for a secure or loopback listener.
func (c *Config) MissingProtection(l Listener) (lacks string) {
	switch {
	case l.Bind.Loopback():
		return ""
	case l.Protocol == Plaintext:
		return "neither TLS nor authentication, so any client can read and write all data"
	case l.Protocol == SASLPlaintext:
		return "no TLS, so records can be read in transit"
	case l.Protocol == SSL && c.ClientAuth(l) != "required":
		return "TLS but no authentication, so any client can read and write all data"
	case l.InterBroker && c.Value("inter.broker.tls.optional").On:
		return "only optional TLS (inter.broker.tls.optional), so any client can read and write all data"
	}
	return ""
}

// ClientAuth returns the listener's ssl.client.auth. As in Kafka, a SASL_SSL listener uses only its per-listener value.
func (c *Config) ClientAuth(l Listener) string {
	if l.InterBroker && l.Protocol == SSL { // brokers authenticate each other only by certificate
		return "required"
	}
	if _, own := c.named[l.Name]["ssl.client.auth"]; l.Protocol == SASLSSL && !own {
		return "none"
	}
	return c.For(l.Name, "ssl.client.auth").Raw
}

// Alternatives returns a listener's non-empty values of keys that are alternatives to each other. If any of them is set
// for that listener, the unprefixed ones are ignored.
func (c *Config) Alternatives(listener string, keys ...string) map[string]Value {
	out := map[string]Value{}
	for _, key := range keys {
		if v, ok := c.named[listener][key]; ok && v.Raw != "" {
			out[key] = v
		}
	}
	if len(out) > 0 {
		return out
	}
	for _, key := range keys {
		if v := c.Value(key); v.Raw != "" {
			out[key] = v
		}
	}
	return out
}

// listenerPrefix begins the keys of per-listener settings.
const listenerPrefix = "listener.name."

// listeners derives the listeners from the settings, and validates them.
func (l *loader) listeners() {
	given := l.cfg.Value("listeners")
	controllers := map[string]bool{}
	for _, name := range l.cfg.Value("controller.listener.names").Items {
		controllers[strings.ToUpper(name)] = true
	}
	brokers := l.interBrokerName()
	delete(controllers, brokers)
	problem := func(v Value, key, format string, args ...any) {
		l.errorf("%s: %s = %q: %s", v.Source, key, v.Raw, fmt.Sprintf(format, args...))
	}
	protocolOf := l.protocols()
	for _, e := range endpoints(given, controllers) {
		name := e.Name
		protocol, ok := protocolOf[name]
		if !ok {
			problem(given, "listeners",
				"listener %s has no security protocol: add it to listener.security.protocol.map, as in %s:PLAINTEXT", name, name)
			continue
		}
		for _, other := range l.cfg.listeners {
			if other.Name == name {
				problem(given, "listeners",
					"two listeners are named %s; rename one, and add its protocol to listener.security.protocol.map", name)
			} else if e.collides(other.Bind) {
				problem(given, "listeners", "%s and %s have the same port", other.Name, name)
			}
		}
		l.cfg.listeners = append(l.cfg.listeners, Listener{Name: name, Protocol: protocol, Bind: e, InterBroker: name == brokers})
	}
	if len(l.problems) > 0 {
		return
	}
	slices.SortStableFunc(l.cfg.listeners, func(a, b Listener) int { return cmp.Compare(rank(a), rank(b)) })
	if len(l.cfg.listeners) == 0 {
		problem(given, "listeners", "it must name a listener for clients: PLAINTEXT://127.0.0.1:9092")
		return
	}
	if l.cfg.listeners[0].InterBroker {
		problem(given, "listeners", "%s", l.noClientListener(brokers))
		return
	}
	l.advertise(endpoints(l.cfg.Value("advertised.listeners"), controllers), protocolOf)
	l.advertiseVoter()
	l.perListener(controllers)
	l.checkTLS()
}

// IdentityKeys are the settings that locate a listener's key and certificates. TrustKeys locate the CAs that verify
// clients.
var (
	IdentityKeys = []string{"ssl.keystore.location", "ssl.keystore.key", "ssl.keystore.certificate.chain", "tls.cert.file", "tls.key.file"}
	TrustKeys    = []string{"ssl.truststore.location", "ssl.truststore.certificates", "tls.ca.file"}
)

const httpCertificates = "http.client.certificates.enable"

// checkTLS validates the TLS settings against the listeners.
func (l *loader) checkTLS() {
	hasSSL, asks := false, l.cfg.Value("ssl.client.auth")
	for _, x := range l.cfg.listeners {
		if !x.Protocol.TLS() {
			continue
		}
		l.cipherSuites(x.Name)
		hasSSL = hasSSL || x.Protocol == SSL
		if len(l.cfg.Alternatives(x.Name, IdentityKeys...)) == 0 {
			l.errorf("listener %s uses TLS (%s) but has no certificate: set ssl.keystore.location, "+
				"or tls.cert.file and tls.key.file; `streambus tls init ./certs` creates them", x.Name, x.Protocol)
		}
		if l.cfg.ClientAuth(x) != "none" && len(l.cfg.Alternatives(x.Name, TrustKeys...)) == 0 {
			l.errorf("listener %s requests client certificates (ssl.client.auth) but trusts no CA: set ssl.truststore.location", x.Name)
		}
	}
	if e, on, _ := l.cfg.HTTP(); on && e.Name == "HTTPS" && len(l.cfg.Alternatives("", IdentityKeys...)) == 0 {
		l.errorf("http.listeners uses TLS but has no certificate: set tls.cert.file and tls.key.file, or ssl.keystore.location, without a listener prefix")
	}
	if e, on, _ := l.cfg.HTTP(); on && e.Name == "HTTPS" {
		l.cipherSuites("http")
	}
	if v := l.cfg.Value(httpCertificates); v.On {
		if e, on, _ := l.cfg.HTTP(); !on || e.Name != "HTTPS" {
			l.errorf("%s: %s: client certificates require TLS: use https:// in http.listeners", v.Source, httpCertificates)
		} else if len(l.cfg.Alternatives("", TrustKeys...)) == 0 {
			l.errorf("%s: %s: no CA is configured to verify client certificates: set tls.ca.file", v.Source, httpCertificates)
		}
	}
	if asks.Raw != "none" && !hasSSL {
		l.cfg.Warnings = append(l.cfg.Warnings,
			fmt.Sprintf("ssl.client.auth = %s (%s) has no effect: no listener uses SSL; "+
				"a SASL_SSL listener needs the per-listener setting %sNAME.ssl.client.auth", asks.Raw, asks.Source, listenerPrefix))
	}
}

// cipherSuites checks a listener's cipher suites against its TLS versions.
func (l *loader) cipherSuites(listener string) {
	v := l.cfg.For(listener, "ssl.cipher.suites")
	problem, warning := certs.CheckSuitesFor(v.Items, l.cfg.For(listener, "ssl.enabled.protocols").Items)
	if problem != "" {
		l.errorf("%s: ssl.cipher.suites = %q for listener %s: %s", v.Source, v.Raw, listener, problem)
	}
	if warning != "" {
		l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("ssl.cipher.suites (%s) for listener %s: %s", v.Source, listener, warning))
	}
}

// protocols maps listener names to protocols. A protocol's name maps to itself, even if the configured map omits it.
func (l *loader) protocols() map[string]Protocol {
	out := map[string]Protocol{}
	for _, p := range protocols {
		out[string(p)] = p
	}
	for _, item := range splitList(strings.ToUpper(l.cfg.Value("listener.security.protocol.map").Raw)) {
		name, protocol, _ := strings.Cut(item, ":")
		out[strings.TrimSpace(name)] = Protocol(strings.TrimSpace(protocol))
	}
	return out
}

// endpoints parses a validated listener list, omitting controller listeners.
func endpoints(v Value, controllers map[string]bool) (out []Endpoint) {
	for _, item := range v.Items {
		if e, problem := ParseEndpoint(item); problem == "" && !controllers[e.Name] {
			out = append(out, e)
		}
	}
	return out
}

// advertise assigns the advertised addresses to their listeners.
func (l *loader) advertise(advertised []Endpoint, protocolOf map[string]Protocol) {
	all, v := l.cfg.listeners, l.cfg.Value("advertised.listeners")
	if len(advertised) == 1 && len(all) == 1 && protocolOf[advertised[0].Name] == all[0].Protocol {
		all[0].Advertised = advertised[0] // --set listeners=PLAINTEXT://… overrides a file that names its listener differently
		return
	}
	for _, e := range advertised {
		i := slices.IndexFunc(all, func(x Listener) bool { return x.Name == e.Name })
		switch {
		case i < 0:
			l.errorf("%s: advertised.listeners = %q: listeners (%s) has no %s", v.Source, v.Raw, l.cfg.Value("listeners").Source, e.Name)
		case all[i].Advertised.Port != 0 || all[i].Advertised.Host != "":
			l.errorf("%s: advertised.listeners = %q: %s is listed twice", v.Source, v.Raw, e.Name)
		default:
			all[i].Advertised = e
		}
	}
}

// perListener assigns the listener.name.* settings to their listeners. Unlike Kafka, it rejects an unknown listener
// name, because that setting would be silently ignored.
func (l *loader) perListener(controllers map[string]bool) {
	l.cfg.named = map[string]map[string]Value{}
	for _, e := range l.named {
		rest := e.key[len(listenerPrefix):]
		if name := listenerOf(rest, slices.Collect(maps.Keys(controllers))); name != "" {
			l.cfg.Unused = append(l.cfg.Unused, Unused{e.key, embeddedController, e.source})
			continue
		}
		var names []string
		for _, x := range l.cfg.listeners {
			names = append(names, x.Name)
		}
		name := listenerOf(rest, names)
		if name == "" {
			l.errorf("%s: %s: unknown listener; listeners (%s) has %s, so the prefix may be %s%s.", e.source, e.key,
				l.cfg.Value("listeners").Source, strings.Join(names, ", "), listenerPrefix, strings.ToLower(closest(rest, names)))
			continue
		}
		if key, v, ok := l.parsePerListener(e, rest[len(name)+1:]); ok {
			if l.cfg.named[name] == nil {
				l.cfg.named[name] = map[string]Value{}
			}
			l.cfg.named[name][key] = v
		}
	}
}

// defOfListener looks up a key without its listener prefix. A SASL mechanism may precede it, as in
// scram-sha-512.connections.max.reauth.ms, and is returned in upper case.
func defOfListener(key string) (d *Def, mechanism string) {
	if d = Find(key); d != nil {
		return d, ""
	}
	mechanism, rest, _ := strings.Cut(key, ".")
	if mechanism = strings.ToUpper(mechanism); slices.Contains(Mechanisms, mechanism) || strings.HasPrefix(rest, "sasl.") {
		return Find(rest), mechanism
	}
	return nil, ""
}

// parsePerListener parses a per-listener setting. key is its name without the listener prefix.
func (l *loader) parsePerListener(e entry, key string) (name string, v Value, ok bool) {
	d, mechanism := defOfListener(key)
	if d == nil {
		l.errorf("%s: %s: unknown key %q%s", e.source, e.key, key, didYouMean(key))
		return "", v, false
	}
	v, problem := d.parse(e.raw, e.source)
	switch {
	case problem != "" || d.NoEffect != "":
	case !d.PerListener:
		problem = "all listeners share this setting: give it as " + d.Name
	case mechanism != "" && d.Name != reauthKey && (mechanism != oauthBearer || !strings.HasPrefix(d.Name, oauthPrefix)):
		problem = "it is not a setting of that mechanism: give it as " + strings.TrimSuffix(e.key, key) + d.Name
	}
	if problem != "" {
		l.errorf("%s: %s = %q: %s", e.source, e.key, d.shown(v.Raw), problem)
		return "", v, false
	}
	if d.NoEffect != "" {
		l.cfg.Unused = append(l.cfg.Unused, Unused{e.key, d.NoEffect, e.source})
	}
	return strings.ToLower(key), v, true
}

// listenerOf returns the longest of names that is a dotted prefix of rest, or "".
func listenerOf(rest string, names []string) (name string) {
	for _, n := range names {
		if len(rest) > len(n)+1 && rest[len(n)] == '.' && strings.EqualFold(rest[:len(n)], n) && len(n) > len(name) {
			name = n
		}
	}
	return name
}

// closest returns the name that is most similar to the first component of rest.
func closest(rest string, names []string) string {
	given, _, _ := strings.Cut(rest, ".")
	return slices.MinFunc(names, func(a, b string) int {
		return text.Distance(strings.ToUpper(given), a) - text.Distance(strings.ToUpper(given), b)
	})
}
