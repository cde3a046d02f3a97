package config

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/internal/text"
)

// Protocol is how a listener is spoken to, in Kafka's words.
type Protocol string

// The protocols.
const (
	Plaintext     Protocol = "PLAINTEXT"
	SSL           Protocol = "SSL"
	SASLPlaintext Protocol = "SASL_PLAINTEXT"
	SASLSSL       Protocol = "SASL_SSL"
)

var protocols = []Protocol{Plaintext, SSL, SASLPlaintext, SASLSSL}

// TLS says that connections are encrypted.
func (p Protocol) TLS() bool { return p == SSL || p == SASLSSL }

// SASL says that clients log in.
func (p Protocol) SASL() bool { return p == SASLPlaintext || p == SASLSSL }

// Listener is one address where clients are served.
type Listener struct {
	Name       string // in capitals; no other listener has it
	Protocol   Protocol
	Bind       Endpoint
	Advertised Endpoint // what its clients are told; without a host: where it is bound
	Brokers    bool     // it is for the other brokers of the cluster; no client is told of it
}

// Listeners are those to open, in the order of the setting, with at least one for clients; the one for brokers, if there is one, is the last.
// Those of a controller are not among them, but for that.
func (c *Config) Listeners() []Listener { return c.listeners }

// For gives the value that a listener has of a key of the table: listener.name.<listener>.<key>, or else <key>.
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

// Reachable says what a listener lacks though other machines can reach it; "" where nothing is wrong with that, or none can.
func (c *Config) Reachable(l Listener) (lacks string) {
	switch {
	case l.Bind.Loopback():
		return ""
	case l.Protocol == Plaintext:
		return "neither TLS nor a login: anybody there could read and write everything"
	case l.Protocol == SASLPlaintext:
		return "no TLS: anybody on the way could read all records"
	case l.Protocol == SSL && c.ClientAuth(l) != "required":
		return "TLS, but no login: anybody there could read and write everything"
	case l.Brokers && c.Value("inter.broker.tls.optional").On:
		return "TLS only for those who want it (inter.broker.tls.optional): anybody there could read and write everything"
	}
	return ""
}

// ClientAuth is the listener's ssl.client.auth. Where clients log in, it counts only if it is given for that listener, as in Kafka.
func (c *Config) ClientAuth(l Listener) string {
	if l.Brokers && l.Protocol == SSL { // brokers know each other by nothing else
		return "required"
	}
	if _, own := c.named[l.Name]["ssl.client.auth"]; l.Protocol == SASLSSL && !own {
		return "none"
	}
	return c.For(l.Name, "ssl.client.auth").Raw
}

// Together gives the values that a listener has of keys that say the same thing in several ways, without the empty ones. Where one of them is
// given for that listener, the others without its prefix do not count.
func (c *Config) Together(listener string, keys ...string) map[string]Value {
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

// listenerPrefix begins the keys of one listener only.
const listenerPrefix = "listener.name."

// listeners works out what is to be opened from the settings that speak of it.
func (l *loader) listeners() {
	given := l.cfg.Value("listeners")
	controllers := map[string]bool{}
	for _, name := range l.cfg.Value("controller.listener.names").Items {
		controllers[strings.ToUpper(name)] = true
	}
	brokers := l.brokersListener()
	delete(controllers, brokers)
	fault := func(v Value, key, format string, args ...any) {
		l.fault("%s: %s = %q: %s", v.Source, key, v.Raw, fmt.Sprintf(format, args...))
	}
	spoken := l.protocols()
	for _, e := range endpoints(given, controllers) {
		name := e.Name
		protocol, ok := spoken[name]
		if !ok {
			fault(given, "listeners", "listener.security.protocol.map must say which protocol %s has: %s:PLAINTEXT", name, name)
			continue
		}
		for _, other := range l.cfg.listeners {
			if other.Name == name {
				fault(given, "listeners", "two listeners are called %s; call one of them otherwise, and say its protocol in listener.security.protocol.map", name)
			} else if e.collides(other.Bind) {
				fault(given, "listeners", "%s and %s have the same port", other.Name, name)
			}
		}
		l.cfg.listeners = append(l.cfg.listeners, Listener{Name: name, Protocol: protocol, Bind: e, Brokers: name == brokers})
	}
	if len(l.faults) > 0 {
		return
	}
	slices.SortStableFunc(l.cfg.listeners, func(a, b Listener) int { return cmp.Compare(rank(a), rank(b)) })
	if len(l.cfg.listeners) == 0 {
		fault(given, "listeners", "it must name a listener for clients: PLAINTEXT://127.0.0.1:9092")
		return
	}
	if l.cfg.listeners[0].Brokers {
		fault(given, "listeners", "%s", l.unshared(brokers))
		return
	}
	l.advertise(endpoints(l.cfg.Value("advertised.listeners"), controllers), spoken)
	l.perListener(controllers)
	l.certificates()
}

// IdentityKeys say where a listener's key and certificates are, TrustKeys where those are that clients' are signed by.
var (
	IdentityKeys = []string{"ssl.keystore.location", "ssl.keystore.key", "ssl.keystore.certificate.chain", "tls.cert.file", "tls.key.file"}
	TrustKeys    = []string{"ssl.truststore.location", "ssl.truststore.certificates", "tls.ca.file"}
)

const httpCertificates = "http.client.certificates.enable"

// certificates holds the listeners against the settings of TLS.
func (l *loader) certificates() {
	speaks, asks := false, l.cfg.Value("ssl.client.auth")
	for _, x := range l.cfg.listeners {
		if !x.Protocol.TLS() {
			continue
		}
		l.cipherSuites(x.Name)
		speaks = speaks || x.Protocol == SSL
		if len(l.cfg.Together(x.Name, IdentityKeys...)) == 0 {
			l.fault("listener %s speaks TLS (%s) and has no certificate: name the file with key and certificates in ssl.keystore.location, "+
				"or two files in tls.cert.file and tls.key.file; `streambus tls init ./certs` makes some", x.Name, x.Protocol)
		}
		if l.cfg.ClientAuth(x) != "none" && len(l.cfg.Together(x.Name, TrustKeys...)) == 0 {
			l.fault("listener %s asks clients for certificates (ssl.client.auth) and trusts nobody: name the file with the certificates of those who sign them in ssl.truststore.location", x.Name)
		}
	}
	if e, on, _ := l.cfg.HTTP(); on && e.Name == "HTTPS" && len(l.cfg.Together("", IdentityKeys...)) == 0 {
		l.fault("http.listeners speaks TLS and has no certificate: name one in tls.cert.file and tls.key.file, or ssl.keystore.location, without the prefix of a listener")
	}
	if e, on, _ := l.cfg.HTTP(); on && e.Name == "HTTPS" {
		l.cipherSuites("http")
	}
	if v := l.cfg.Value(httpCertificates); v.On {
		if e, on, _ := l.cfg.HTTP(); !on || e.Name != "HTTPS" {
			l.fault("%s: %s: nobody can show a certificate in the clear: have http.listeners speak https://", v.Source, httpCertificates)
		} else if len(l.cfg.Together("", TrustKeys...)) == 0 {
			l.fault("%s: %s: it is not said who signs clients' certificates: name the file in tls.ca.file", v.Source, httpCertificates)
		}
	}
	if asks.Raw != "none" && !speaks {
		l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("ssl.client.auth = %s (%s) does nothing: it is for listeners with SSL, and there is none; "+
			"where clients log in it counts only for a listener by name: %sNAME.ssl.client.auth", asks.Raw, asks.Source, listenerPrefix))
	}
}

// cipherSuites checks a listener's cipher suites against its TLS versions.
func (l *loader) cipherSuites(listener string) {
	v := l.cfg.For(listener, "ssl.cipher.suites")
	fault, warning := certs.CheckSuitesFor(v.Items, l.cfg.For(listener, "ssl.enabled.protocols").Items)
	if fault != "" {
		l.fault("%s: ssl.cipher.suites = %q for listener %s: %s", v.Source, v.Raw, listener, fault)
	}
	if warning != "" {
		l.cfg.Warnings = append(l.cfg.Warnings, fmt.Sprintf("ssl.cipher.suites (%s) for listener %s: %s", v.Source, listener, warning))
	}
}

// protocols gives the protocol of each name that a listener may have. A protocol's own name stands for itself, whatever the map leaves out.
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

// endpoints reads a list that has passed its check, without the listeners of a controller.
func endpoints(v Value, controllers map[string]bool) (out []Endpoint) {
	for _, item := range v.Items {
		if e, fault := ParseEndpoint(item); fault == "" && !controllers[e.Name] {
			out = append(out, e)
		}
	}
	return out
}

// advertise tells each listener what its clients are told.
func (l *loader) advertise(told []Endpoint, spoken map[string]Protocol) {
	all, v := l.cfg.listeners, l.cfg.Value("advertised.listeners")
	if len(told) == 1 && len(all) == 1 && spoken[told[0].Name] == all[0].Protocol {
		all[0].Advertised = told[0] // --set listeners=PLAINTEXT://… over a file that calls its listener otherwise
		return
	}
	for _, e := range told {
		i := slices.IndexFunc(all, func(x Listener) bool { return x.Name == e.Name })
		switch {
		case i < 0:
			l.fault("%s: advertised.listeners = %q: listeners (%s) has no %s", v.Source, v.Raw, l.cfg.Value("listeners").Source, e.Name)
		case all[i].Advertised.Port != 0 || all[i].Advertised.Host != "":
			l.fault("%s: advertised.listeners = %q: %s is there twice", v.Source, v.Raw, e.Name)
		default:
			all[i].Advertised = e
		}
	}
}

// perListener sorts the keys that begin with listener.name. to their listeners. Unlike Kafka it minds a name that no listener has: the key
// would do nothing, and nobody would hear of it.
func (l *loader) perListener(controllers map[string]bool) {
	l.cfg.named = map[string]map[string]Value{}
	for _, e := range l.named {
		rest := e.key[len(listenerPrefix):]
		if name := owner(rest, slices.Collect(maps.Keys(controllers))); name != "" {
			l.cfg.Idle = append(l.cfg.Idle, Idle{e.key, "brokers are their own controllers", e.source})
			continue
		}
		var names []string
		for _, x := range l.cfg.listeners {
			names = append(names, x.Name)
		}
		name := owner(rest, names)
		if name == "" {
			l.fault("%s: %s: no listener is called so; listeners (%s) has %s, which is written %s%s. here", e.source, e.key,
				l.cfg.Value("listeners").Source, strings.Join(names, ", "), listenerPrefix, strings.ToLower(closest(rest, names)))
			continue
		}
		if key, v, ok := l.ofListener(e, rest[len(name)+1:]); ok {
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

// ofListener reads a key behind its prefix.
func (l *loader) ofListener(e entry, key string) (name string, v Value, ok bool) {
	d, mechanism := defOfListener(key)
	if d == nil {
		l.fault("%s: %s: unknown key %q%s", e.source, e.key, key, didYouMean(key))
		return "", v, false
	}
	v, fault := d.parse(e.raw, e.source)
	switch {
	case fault != "" || d.NoEffect != "":
	case !d.PerListener:
		fault = "all listeners share this setting: give it as " + d.Name
	case mechanism != "" && d.Name != reauthKey && (mechanism != oauthBearer || !strings.HasPrefix(d.Name, oauthPrefix)):
		fault = "it is not a setting of that mechanism: give it as " + strings.TrimSuffix(e.key, key) + d.Name
	}
	if fault != "" {
		l.fault("%s: %s = %q: %s", e.source, e.key, d.shown(v.Raw), fault)
		return "", v, false
	}
	if d.NoEffect != "" {
		l.cfg.Idle = append(l.cfg.Idle, Idle{e.key, d.NoEffect, e.source})
	}
	return strings.ToLower(key), v, true
}

// owner is the name with which rest begins, the longest of names; "" where none fits.
func owner(rest string, names []string) (name string) {
	for _, n := range names {
		if len(rest) > len(n)+1 && rest[len(n)] == '.' && strings.EqualFold(rest[:len(n)], n) && len(n) > len(name) {
			name = n
		}
	}
	return name
}

// closest is the name that is most like the beginning of rest.
func closest(rest string, names []string) string {
	given, _, _ := strings.Cut(rest, ".")
	return slices.MinFunc(names, func(a, b string) int {
		return text.Distance(strings.ToUpper(given), a) - text.Distance(strings.ToUpper(given), b)
	})
}
