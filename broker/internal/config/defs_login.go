package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/internal/authn/jwks"
)

// Mechanisms are those by which clients can log in.
var Mechanisms = []string{"SCRAM-SHA-512", "SCRAM-SHA-256", "PLAIN", oauthBearer}

const (
	oauthBearer = "OAUTHBEARER"
	oauthPrefix = "sasl.oauthbearer."
	reauthKey   = "connections.max.reauth.ms"
)

// loginDefs are the keys of listeners where clients log in (SASL).
var loginDefs = []Def{
	{Name: "bootstrap.user.file", Kind: String, Nullable: true, Own: true,
		Doc: "The first users, for containers: a file with a line NAME:PASSWORD for each. It is read only while there is no user, and may be gone afterwards. super.users can give them their rights."},
	{Name: "connection.failed.authentication.delay.ms", Kind: Int, Default: "100", Lo: 0, Hi: 10_000, Importance: Low,
		Doc: "How long a client whose login failed waits for its answer. An address with more than ten failures in a minute waits for longer, up to a second."},
	{Name: "connections.max.reauth.ms", Kind: Long, Default: "0", Lo: 0, Hi: maxInt64, PerListener: true,
		Doc: "Clients must log in again after so long, or their connection ends; 0: never. Clients from Kafka 2.2 on do so by themselves, others connect again. listener.name.NAME.MECHANISM.connections.max.reauth.ms sets it for one mechanism."},
	{Name: "sasl.enabled.mechanisms", Kind: List, Default: "SCRAM-SHA-512,SCRAM-SHA-256", Check: checkMechanisms, PerListener: true,
		Doc: "How clients may log in: SCRAM-SHA-512, SCRAM-SHA-256, PLAIN, OAUTHBEARER. The first three check the same stored passwords; with PLAIN they cross the network as they are. OAUTHBEARER takes the tokens of an identity provider.",
		Why: "Kafka's is GSSAPI, which is Kerberos."},
	{Name: "sasl.jaas.config", Kind: String, Nullable: true, Sensitive: true, PerListener: true, Check: checkJAAS,
		Doc: "Users and passwords in JAAS's format. They are not read from files: `streambus user create NAME` makes a user."},
	{Name: "sasl.oauthbearer.allow.unverified.audience", Kind: Bool, Default: "false", PerListener: true,
		Doc: "Allow sasl.oauthbearer.expected.audience to be unset, for providers whose tokens have no aud claim. The broker then also accepts tokens that the provider issued for other services."},
	{Name: "sasl.oauthbearer.allow.unverified.issuer", Kind: Bool, Default: "false", PerListener: true,
		Doc: "Allow sasl.oauthbearer.expected.issuer to be unset. The broker then accepts any issuer that signs with the provider's keys, which may include other tenants."},
	{Name: "sasl.oauthbearer.clock.skew.seconds", Kind: Int, Default: "30", Lo: 0, Hi: 3600, Importance: Low, PerListener: true,
		Doc: "By how much the provider's clock and this one may differ."},
	{Name: "sasl.oauthbearer.expected.audience", Kind: List, Importance: High, PerListener: true,
		Doc: "Whom a token must be for: one of these. OAUTHBEARER needs it, unless sasl.oauthbearer.allow.unverified.audience is set."},
	{Name: "sasl.oauthbearer.expected.issuer", Kind: String, Nullable: true, Importance: High, PerListener: true,
		Doc: "Who must have issued a token. OAUTHBEARER needs it, unless sasl.oauthbearer.allow.unverified.issuer is set."},
	{Name: "sasl.oauthbearer.jwks.ca.file", Kind: String, Nullable: true, Own: true, Importance: Low, PerListener: true,
		Doc: "A PEM file with the CA certificates that verify the HTTPS server of sasl.oauthbearer.jwks.endpoint.url, in place of the system's. It is read at startup."},
	{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Kind: Long, Default: "3600000", Lo: 1000, Hi: maxInt32, Importance: Low, PerListener: true,
		Doc: "How often the provider's keys are fetched. A token with a new key has them fetched at once."},
	{Name: "sasl.oauthbearer.jwks.endpoint.url", Kind: String, Nullable: true, Check: checkKeys, PerListener: true,
		Doc: "Where the provider's public keys (JWKS) are: https://… or file:///…, which is read again when it changes. OAUTHBEARER needs it."},
	{Name: "sasl.oauthbearer.principal.prefix", Kind: String, Own: true, Importance: Low, PerListener: true,
		Doc: "What is put before a token's subject to make the user's name. If people can choose their subject, it keeps them from being admin."},
	{Name: "sasl.oauthbearer.sub.claim.name", Kind: String, Default: "sub", Importance: Low, PerListener: true,
		Doc: "The claim of a token that has the user's name."},
	{Name: "sasl.server.max.receive.size", Kind: Int, Default: "65536", Lo: 1024, Hi: 1 << 20,
		Doc: "The largest message of a login that is taken.",
		Why: "Kafka's is 524288, for Kerberos; a token of OAuth has a few KiB, and this is what a stranger can have the broker keep."},
}

func checkMechanisms(v Value) string {
	for _, m := range v.Items {
		switch {
		case strings.EqualFold(m, "GSSAPI"):
			return "Kerberos (GSSAPI) is not served: take SCRAM-SHA-512, and make users with `streambus user create NAME`"
		case !slices.Contains(Mechanisms, m):
			return fmt.Sprintf("%q is not served; there are %s", m, strings.Join(Mechanisms, ", "))
		}
	}
	if len(v.Items) == 0 {
		return "name at least one of " + strings.Join(Mechanisms, ", ")
	}
	return ""
}

// jaasUser finds the names of users in a login module's options, but not their passwords.
var jaasUser = regexp.MustCompile(`\buser_([A-Za-z0-9._-]{1,100})\s*=`)

func checkJAAS(v Value) string {
	names := ""
	for _, m := range jaasUser.FindAllStringSubmatch(v.Raw, 20) {
		names += ", " + m[1]
	}
	if names != "" {
		names = " (it names " + names[len(", "):] + ")"
	}
	return "passwords are not read from files: leave it out, and make each user" + names + " with `streambus user create NAME`"
}

func checkKeys(v Value) string {
	if err := jwks.Check(v.Raw); err != nil {
		return err.Error()
	}
	return ""
}

// logins refuses settings of logins that let nobody in, or keep nobody out.
func (l *loader) logins() {
	c, any := l.cfg, false
	for _, x := range c.listeners {
		any = any || x.Protocol.SASL()
		if c.UsesOAuth(x) {
			l.oauth(x)
		}
	}
	if v := c.Value("sasl.enabled.mechanisms"); !any && len(c.listeners) > 0 && v.Raw != Find("sasl.enabled.mechanisms").Default {
		l.fault("%s: sasl.enabled.mechanisms = %q: nobody logs in, for no listener has SASL_SSL or SASL_PLAINTEXT; leave it out, or give one of them that protocol", v.Source, v.Raw)
	}
}

// UsesOAuth reports whether a listener accepts OAUTHBEARER.
func (c *Config) UsesOAuth(l Listener) bool { return c.accepts(l, oauthBearer) }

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
		l.fault("%s: clients of %s log in by OAUTHBEARER, which needs %s: without it anybody's token would do%s",
			c.For(x.Name, "sasl.enabled.mechanisms").Source, x.Name, key, otherwise)
	}
	if c.OAuth(x, oauthPrefix+"jwks.endpoint.url").Raw == "" {
		require(oauthPrefix+"jwks.endpoint.url", "")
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
	if c.OAuth(x, oauthPrefix+"principal.prefix").Raw == "" && len(c.SuperUsers()) > 0 {
		warn("super.users (%s) names users, and OAUTHBEARER makes a user of whatever subject a token has: if people can choose theirs, set sasl.oauthbearer.principal.prefix",
			c.Value("super.users").Source)
	}
}
