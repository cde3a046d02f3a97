package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/security/jwks"
)

// Mechanisms are the supported SASL mechanisms.
var Mechanisms = []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN", oauthBearer}

const (
	oauthBearer = "OAUTHBEARER"
	oauthPrefix = "sasl.oauthbearer."
	reauthKey   = "connections.max.reauth.ms"
)

// saslDefs are the settings of SASL listeners.
var saslDefs = []Def{
	{Name: "bootstrap.user.file", Kind: String, Nullable: true, Own: true,
		Doc: "A file with the initial users, for containers: one NAME:PASSWORD per line. The broker reads it only while no user exists, so it can be deleted afterwards. Use super.users to authorize them."},
	{Name: "connection.failed.authentication.delay.ms", Kind: Int, Default: "100", Lo: 0, Hi: 10_000, Importance: Low,
		Doc: "The delay before the broker responds to a failed authentication. An address with more than ten failures in a minute waits longer, up to a second."},
	{Name: "connections.max.reauth.ms", Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, PerListener: true,
		Doc: "The broker closes a connection that has not re-authenticated within this time (KIP-368). 0 disables the limit. Clients since Kafka 2.2 re-authenticate automatically; older ones reconnect. listener.name.NAME.MECHANISM.connections.max.reauth.ms sets it for one mechanism."},
	{Name: "sasl.enabled.mechanisms", Kind: List, Default: "SCRAM-SHA-512,SCRAM-SHA-256", Check: checkMechanisms, PerListener: true,
		Doc:           "The enabled SASL mechanisms: SCRAM-SHA-512, SCRAM-SHA-256, PLAIN, OAUTHBEARER. The first three use the same stored credentials, but PLAIN sends the password itself. OAUTHBEARER accepts tokens from an identity provider.",
		DefaultReason: "Kafka's default is GSSAPI (Kerberos), which is not supported."},
	{Name: "sasl.jaas.config", Kind: String, Nullable: true, Sensitive: true, PerListener: true, Check: checkJAAS,
		Doc: "Users and passwords in JAAS format. Not supported: create users with `streambus user create NAME`."},
	{Name: "sasl.oauthbearer.allow.unverified.audience", Kind: Bool, Default: "false", PerListener: true,
		Doc: "Allow sasl.oauthbearer.expected.audience to be unset, for providers whose tokens have no aud claim. The broker then also accepts tokens that the provider issued for other services."},
	{Name: "sasl.oauthbearer.allow.unverified.issuer", Kind: Bool, Default: "false", PerListener: true,
		Doc: "Allow sasl.oauthbearer.expected.issuer to be unset. The broker then accepts any issuer that signs with the provider's keys, which may include other tenants."},
	{Name: "sasl.oauthbearer.clock.skew.seconds", Kind: Int, Default: "30", Lo: 0, Hi: 3600, Importance: Low, PerListener: true,
		Doc: "The allowed clock skew between the identity provider and the broker."},
	{Name: "sasl.oauthbearer.expected.audience", Kind: List, Importance: High, PerListener: true,
		Doc: "The accepted audiences; a token must have one of them. OAUTHBEARER requires it, unless sasl.oauthbearer.allow.unverified.audience is set."},
	{Name: "sasl.oauthbearer.expected.issuer", Kind: String, Nullable: true, Importance: High, PerListener: true,
		Doc: "The issuer that a token must have. OAUTHBEARER requires it, unless sasl.oauthbearer.allow.unverified.issuer is set."},
	{Name: GroupsClaim, Kind: String, Own: true, Importance: Low, PerListener: true,
		Doc: "The token claim that lists the user's groups, such as groups or realm_access.roles. ACLs and super.users then accept Group:NAME. If it is empty, users have no groups."},
	{Name: "sasl.oauthbearer.jwks.ca.file", Kind: String, Nullable: true, Own: true, Importance: Low, PerListener: true,
		Doc: "A PEM file with the CA certificates that verify the HTTPS server of sasl.oauthbearer.jwks.endpoint.url, in place of the system's. It is read again for every refresh."},
	{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Kind: Long, Default: "3600000", Lo: 1000, Hi: maxInt32,
		Importance: Low, PerListener: true,
		Doc: "How often the broker refreshes the provider's keys. A token with an unknown key triggers a refresh."},
	{Name: "sasl.oauthbearer.jwks.endpoint.url", Kind: String, Nullable: true, Check: checkKeys, PerListener: true,
		Doc: "The URL of the provider's public keys (JWKS): https://…, or file:///…, which is reloaded when it changes. OAUTHBEARER requires it."},
	{Name: "sasl.oauthbearer.jwks.token.file", Kind: String, Nullable: true, Own: true, Importance: Low, PerListener: true,
		Doc: "A file whose first line is a bearer token that the broker sends to sasl.oauthbearer.jwks.endpoint.url, such as a Kubernetes service account token. It is read again for every refresh."},
	{Name: "sasl.oauthbearer.principal.prefix", Kind: String, Own: true, Importance: Low, PerListener: true,
		Doc: "A prefix added to a token's subject to form the user name. If users can choose their subject, it stops them from impersonating a principal such as admin."},
	{Name: "sasl.oauthbearer.sub.claim.name", Kind: String, Default: "sub", Importance: Low, PerListener: true,
		Doc: "The token claim that holds the user name."},
	{Name: "sasl.server.max.receive.size", Kind: Int, Default: "65536", Lo: 1024, Hi: 1 << 20,
		Doc:           "The maximum size of a SASL message.",
		DefaultReason: "Kafka's 524288 is sized for Kerberos. An OAuth token has a few KiB, and this limit bounds the memory that an unauthenticated connection can hold."},
}

func checkMechanisms(v Value) string {
	for _, m := range v.Items {
		switch {
		case strings.EqualFold(m, "GSSAPI"):
			return "Kerberos (GSSAPI) is not supported: use SCRAM-SHA-512, and create users with `streambus user create NAME`"
		case !slices.Contains(Mechanisms, m):
			return fmt.Sprintf("%q is not supported; the mechanisms are %s", m, strings.Join(Mechanisms, ", "))
		}
	}
	if len(v.Items) == 0 {
		return "name at least one of " + strings.Join(Mechanisms, ", ")
	}
	return ""
}

// jaasUser matches the user names in a login module's options, but not their passwords.
var jaasUser = regexp.MustCompile(`\buser_([A-Za-z0-9._-]{1,100})\s*=`)

func checkJAAS(v Value) string {
	names := ""
	for _, m := range jaasUser.FindAllStringSubmatch(v.Raw, 20) {
		names += ", " + m[1]
	}
	if names != "" {
		names = " (it names " + names[len(", "):] + ")"
	}
	return "JAAS credentials are not supported: remove the setting, and create each user" + names + " with `streambus user create NAME`"
}

func checkKeys(v Value) string {
	if err := jwks.Check(v.Raw); err != nil {
		return err.Error()
	}
	return ""
}

// checkSASL rejects SASL settings that are incomplete, or that no listener uses.
func (l *loader) checkSASL() {
	c, any := l.cfg, false
	for _, x := range c.listeners {
		any = any || x.Protocol.SASL()
		if c.UsesOAuth(x) {
			l.oauth(x)
		}
	}
	if v := c.Value("sasl.enabled.mechanisms"); !any && len(c.listeners) > 0 && v.Raw != Find("sasl.enabled.mechanisms").Default {
		l.errorf("%s: sasl.enabled.mechanisms = %q: no listener uses SASL_SSL or SASL_PLAINTEXT; remove the setting, or give a listener one of these protocols",
			v.Source, v.Raw)
	}
}

// UsesOAuth reports whether a listener accepts OAUTHBEARER.
func (c *Config) UsesOAuth(l Listener) bool { return c.accepts(l, oauthBearer) }

// GroupsClaim is the setting that gives users the groups in their tokens.
const GroupsClaim = "sasl.oauthbearer.groups.claim.name"

// UsesGroups reports whether the clients of any listener can have groups.
func (c *Config) UsesGroups() bool {
	return slices.ContainsFunc(c.listeners, func(l Listener) bool { return c.UsesOAuth(l) && c.OAuth(l, GroupsClaim).Raw != "" })
}

func (c *Config) accepts(l Listener, mechanism string) bool {
	return l.Protocol.SASL() && slices.Contains(c.For(l.Name, "sasl.enabled.mechanisms").Items, mechanism)
}

// OAuth returns a listener's value of a sasl.oauthbearer setting.
func (c *Config) OAuth(l Listener, key string) Value { return c.ForMechanism(l.Name, oauthBearer, key) }

// oauth requires the settings that restrict which tokens a listener accepts, or an explicit opt-out.
func (l *loader) oauth(x Listener) {
	c := l.cfg
	warn := func(format string, args ...any) { c.Warnings = append(c.Warnings, fmt.Sprintf(format, args...)) }
	require := func(key, otherwise string) {
		l.errorf("%s: listener %s accepts OAUTHBEARER, which needs %s to verify tokens%s",
			c.For(x.Name, "sasl.enabled.mechanisms").Source, x.Name, key, otherwise)
	}
	if c.OAuth(x, oauthPrefix+"jwks.endpoint.url").Raw == "" {
		require(oauthPrefix+"jwks.endpoint.url", "")
	}
	for _, key := range []string{oauthPrefix + "jwks.ca.file", oauthPrefix + "jwks.token.file"} {
		if v := c.OAuth(x, key); v.Raw != "" && strings.HasPrefix(c.OAuth(x, oauthPrefix+"jwks.endpoint.url").Raw, "file:") {
			warn("%s (%s) has no effect on listener %s, whose keys come from a file", key, v.Source, x.Name)
		}
	}
	for _, claim := range []string{"issuer", "audience"} {
		expected, optOut := oauthPrefix+"expected."+claim, oauthPrefix+"allow.unverified."+claim
		v := c.OAuth(x, expected)
		switch set := len(splitList(v.Raw)) > 0; {
		case !c.OAuth(x, optOut).On:
			if !set {
				require(expected, fmt.Sprintf("; if the provider's tokens have no %s, set %s=true", claim, optOut))
			}
		case set: // as in Kafka
			warn("%s has no effect on listener %s, because %s is set (%s)", optOut, x.Name, expected, v.Source)
		default:
			warn("listener %s accepts OAuth tokens with any %s or none (%s)", x.Name, claim, optOut)
		}
	}
	isUser := func(principal string) bool { return strings.HasPrefix(principal, "User:") }
	if c.OAuth(x, oauthPrefix+"principal.prefix").Raw == "" && slices.ContainsFunc(c.SuperUsers(), isUser) {
		warn("super.users (%s) is set, and OAUTHBEARER uses a token's subject as the user name: if users can choose their subject, set sasl.oauthbearer.principal.prefix",
			c.Value("super.users").Source)
	}
}
