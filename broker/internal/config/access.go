package config

import (
	"fmt"
	"slices"
	"strings"
)

// accessDefs are the authorizer's settings, with Kafka's names.
var accessDefs = []Def{
	{Name: "allow.everyone.if.no.acl.found", Kind: Bool, Default: "false", Importance: Low,
		Doc: "Allow all principals access to a resource that has no ACL. Once a resource has any ACL, only its ACLs apply."},
	{Name: "audit.allowed", Kind: Bool, Default: "false", Own: true, Importance: Low,
		Doc: "Also write allowed requests to the audit log, once a minute per principal, operation and resource."},
	{Name: "authorizer.class.name", Kind: String, Importance: Low, Check: checkAuthorizer,
		Doc: "Enables the built-in authorizer if set to " + authorizers[0] +
			". ACLs are enforced without this setting as soon as one listener authenticates clients, by SASL or mTLS. Set it to enforce them on a broker that has only unauthenticated clients, which are User:ANONYMOUS."},
	{Name: "super.users", Kind: String, Importance: Medium, Check: checkSuperUsers,
		Doc: "Principals that bypass all ACLs, separated by semicolons: User:alice;User:CN=bob,O=Example;Group:admins. In YAML it may be a list."},
}

// authorizers are the current and former class names of Kafka's authorizer. All have the same semantics.
var authorizers = []string{
	"org.apache.kafka.metadata.authorizer.StandardAuthorizer", "kafka.security.authorizer.AclAuthorizer",
	"kafka.security.auth.SimpleAclAuthorizer",
}

func checkAuthorizer(v Value) string {
	if v.Raw == "" || slices.Contains(authorizers, v.Raw) {
		return ""
	}
	return "Java classes cannot be loaded, but an authorizer is built in: use " + authorizers[0] +
		", and create ACLs with streambus acl create"
}

func checkSuperUsers(v Value) string {
	for _, p := range principals(v.Raw) {
		kind, name, ok := strings.Cut(p, ":")
		switch {
		case !ok || kind == "" || name == "":
			return fmt.Sprintf("%q must be TYPE:NAME, as in User:alice", p)
		case strings.Contains(name, ",User:"):
			return "separate principals with semicolons, because certificate names contain commas: User:alice;User:bob"
		}
	}
	return ""
}

func principals(list string) (out []string) {
	for p := range strings.SplitSeq(list, ";") {
		if p = strings.TrimSpace(p); p != "" {
			out = append(out, p)
		}
	}
	return out
}

// SuperUsers returns the principals that bypass all ACLs.
func (c *Config) SuperUsers() []string { return principals(c.Value("super.users").Raw) }

// Authenticates reports whether a listener's clients must or may authenticate.
func (c *Config) Authenticates(l Listener) bool {
	return l.Protocol.SASL() || l.Protocol == SSL && c.ClientAuth(l) != "none"
}

// EnforcesACLs reports whether the authorizer is enabled.
func (c *Config) EnforcesACLs() bool {
	return c.Value("authorizer.class.name").Raw != "" || slices.ContainsFunc(c.listeners,
		func(l Listener) bool { return !l.InterBroker && c.Authenticates(l) })
}

// checkAccess rejects super.users without an authorizer, where it would restrict nothing.
func (l *loader) checkAccess() {
	if v := l.cfg.Value("super.users"); v.Raw != "" && len(l.cfg.listeners) > 0 && !l.cfg.EnforcesACLs() {
		l.errorf("%s: super.users = %q: no listener authenticates clients, so all requests are allowed; remove the setting, or enforce ACLs with authorizer.class.name=%s",
			v.Source, v.Raw, authorizers[0])
	}
}
