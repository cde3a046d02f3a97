package broker

import (
	"log/slog"
	"net/http"
	"net/netip"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/broker/internal/security/certs"
	"github.com/streambus/streambus/broker/internal/server/api"
	"github.com/streambus/streambus/broker/internal/server/listenertls"
)

// openAuthorizer returns the ACL authorizer, or nil if the settings leave authorization off. It runs after metadata
// recovery and before any client is served, so no request is checked against incomplete ACLs.
func openAuthorizer(c *config.Config, store *meta.Store, log *slog.Logger) *api.Authorizer {
	rules := store.Image().ACLs.Index()
	count := rules.Len()
	if !c.EnforcesACLs() {
		if count > 0 {
			log.Warn("ACLs are not enforced: no listener authenticates clients, so every operation is allowed", "rules", count)
		}
		return nil
	}
	if count > 0 {
		api.WarnUnmatchable(log, rules.All(), c.UsesGroups())
	}
	if count == 0 && !c.Bool("allow.everyone.if.no.acl.found") {
		log.Warn("no ACLs exist yet, so only super users have access; to grant it: streambus acl create --allow NAME --topic TOPIC --produce")
	}
	return newAuthorizer(c, store)
}

// newAuthorizer returns an authorizer that follows the ACLs in the metadata.
func newAuthorizer(c *config.Config, store *meta.Store) *api.Authorizer {
	rules := api.NewAuthorizer(acl.Options{Super: c.SuperUsers(), AllowIfNoACL: c.Bool("allow.everyone.if.no.acl.found")})
	store.Watch(rules.Follow)
	return rules
}

// httpAuthorizer decides which client certificates may read metrics.
type httpAuthorizer struct {
	config  *config.Config
	mapping *certs.Rules                    // maps certificates to users
	rules   *atomic.Pointer[api.Authorizer] // nil until the ACLs are recovered
	audit   *audit.Log
}

// allows reports whether a request's certificate may describe the cluster. That permission already reveals the topic
// and group names that metrics contain. Until the ACLs are recovered, it denies every request.
func (w *httpAuthorizer) allows(r *http.Request) bool {
	user, err := w.mapping.User(r.TLS)
	if err != nil || user == "" {
		return false
	}
	if !w.config.EnforcesACLs() {
		return true
	}
	rules := w.rules.Load()
	if rules == nil {
		return false
	}
	host, _ := netip.ParseAddrPort(r.RemoteAddr) // always valid for TCP
	principal, address := "User:"+user, host.Addr().Unmap()
	if rules.Set().View(principal, address).Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
		return true
	}
	w.audit.Denied(audit.Actor{Principal: principal, Mechanism: "SSL", Address: address.String(), Listener: listenertls.HTTPName,
		Client: r.UserAgent()}, r.Method+" "+r.URL.Path,
		audit.Action{Op: acl.Describe, Type: acl.Cluster, Name: acl.ClusterName},
		func() acl.Decision {
			return rules.Set().Explain(principal, address, acl.Describe, acl.Cluster, acl.ClusterName)
		})
	return false
}
