package config

import (
	"regexp"
	"slices"
	"strings"
)

// webDefs are the settings of the web listener and the console.
var webDefs = []Def{
	{Name: "web.listeners", Kind: List, Default: "http://127.0.0.1:9645", Check: checkHTTP, Own: true,
		Doc: "The address of the web console and the schema registry: http://host:port, or https://host:port with the certificate from tls.cert.file or ssl.keystore.location. Empty disables it. Requests authenticate with the credentials of the Kafka listeners. A non-loopback address needs https, or else --insecure. At its default, the listener is disabled if http.listeners is, and moves to a free port if 9645 is in use; in the container image it listens where the Kafka listener does, if it is then as well protected. A port in use never stops the broker."},
	{Name: "console.enable", Kind: Bool, Default: "true", Own: true,
		Doc: "Serve the web console at /console/ on web.listeners, and sample the rates and lags for its charts."},
	{Name: "console.read.only", Kind: Bool, Default: "false", Own: true,
		Doc: "Remove the console's forms, so that it changes nothing whatever the user's permissions are."},
	{Name: "console.path.prefix", Kind: String, Check: checkPathPrefix, Own: true, Importance: Low,
		Doc: "The path under which a reverse proxy publishes web.listeners. With /kafka, the console is at /kafka/console/. The proxy may forward the prefix or remove it."},
}

var pathPrefix = regexp.MustCompile(`^(/[\w~-][\w.~-]*)*/?$`)

func checkPathPrefix(v Value) string {
	if !pathPrefix.MatchString(v.Raw) || strings.HasPrefix(v.Raw+"/", "/console/") {
		return "it must be a path such as /kafka, of letters, digits and -._~, without the /console that follows it"
	}
	return ""
}

// ConsolePathPrefix returns console.path.prefix without a final slash.
func (c *Config) ConsolePathPrefix() string {
	return strings.TrimSuffix(c.Value("console.path.prefix").Raw, "/")
}

// Web returns the endpoint of the web listener, whether it is enabled, and whether it was set explicitly. An operator
// who has disabled http.listeners gets no other HTTP port without asking for one.
func (c *Config) Web() (e Endpoint, on, explicit bool) {
	v := c.Value("web.listeners")
	explicit = v.Source != Default
	if _, http, _ := c.HTTP(); len(v.Items) == 0 || !explicit && !http {
		return e, false, explicit
	}
	e, _ = ParseEndpoint(v.Items[0])
	return e, true, explicit
}

// WebAuth names the Kafka listeners whose credentials the web listener accepts. An empty name means that it does not
// accept that kind.
type WebAuth struct {
	Password, Token, Certificate string
	Anonymous                    bool // a request without credentials is User:ANONYMOUS
}

// WebAuth derives the web listener's authentication from the Kafka listeners, so that it admits no client that they
// would all refuse.
func (c *Config) WebAuth() (a WebAuth) {
	web, _, _ := c.Web()
	for _, l := range slices.Backward(c.listeners) { // the first listener wins
		needsCertificate := l.Protocol.TLS() && c.ClientAuth(l) == "required"
		if l.InterBroker || l.Protocol.SASL() && needsCertificate { // one factor must not replace two
			continue
		}
		if c.PasswordMechanism(l) != "" {
			a.Password = l.Name
		}
		if c.UsesOAuth(l) {
			a.Token = l.Name
		}
		if l.Protocol == SSL && c.Authenticates(l) && web.Name == "HTTPS" {
			a.Certificate = l.Name
		}
		if c.AdmitsAnonymous(l) && (web.Loopback() || l.Bind.Wildcard() || l.Bind.Host == web.Host) {
			a.Anonymous = true
		}
	}
	return a
}

// AdmitsAnonymous reports whether a listener serves clients without credentials.
func (c *Config) AdmitsAnonymous(l Listener) bool {
	return !l.InterBroker && !l.Protocol.SASL() && (!l.Protocol.TLS() || c.ClientAuth(l) != "required")
}

// PasswordMechanism returns the strongest SASL mechanism with which a listener accepts a password, or "".
func (c *Config) PasswordMechanism(l Listener) string {
	for _, m := range []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN"} {
		if c.accepts(l, m) {
			return m
		}
	}
	return ""
}

// checkWeb validates an explicit web.listeners. The default cannot fail, because it yields to other listeners.
func (l *loader) checkWeb() {
	e, on, explicit := l.cfg.Web()
	if !on || !explicit {
		return
	}
	source := l.cfg.Value("web.listeners").Source
	if e.Name == "HTTPS" {
		l.cipherSuites("web")
		if len(l.cfg.Alternatives("", IdentityKeys...)) == 0 {
			l.errorf("web.listeners uses TLS but has no certificate: set tls.cert.file and tls.key.file, or ssl.keystore.location, without a listener prefix")
		}
	}
	if http, on, _ := l.cfg.HTTP(); on && e.collides(http) {
		l.errorf("web.listeners (%s) and http.listeners (%s) have the same port, %d", source, l.cfg.Value("http.listeners").Source, e.Port)
	}
	for _, x := range l.cfg.listeners {
		if e.collides(x.Bind) {
			l.errorf("web.listeners (%s) and listener %s (%s) have the same port, %d", source, x.Name, l.cfg.Value("listeners").Source, e.Port)
		}
	}
}
