package broker

import (
	"log/slog"
	"net/http"
	"net/netip"

	"github.com/streambus/streambus/broker/internal/acl"
	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/broker/internal/audit"
	"github.com/streambus/streambus/broker/internal/certs"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/meta"
)

// openRules has access rules count where the settings say so; nil: everybody may do everything. The metadata that holds them is recovered, and no door
// is open yet: there is no moment at which a lost or late rule lets somebody in.
func openRules(c *config.Config, store *meta.Store, log *slog.Logger) *api.Rules {
	rules := store.Image().ACLs.Index()
	there := rules.Len()
	if !c.Guarded() {
		if there > 0 {
			log.Warn("access rules do not count: no listener asks clients who they are, so everybody may do everything", "rules", there)
		}
		return nil
	}
	if there > 0 {
		api.WarnUnmatchable(log, rules.All())
	}
	if there == 0 && !c.Bool("allow.everyone.if.no.acl.found") {
		log.Warn("there are no access rules yet: only super users may do anything; to let somebody in: streambus acl create --allow NAME --topic TOPIC --produce")
	}
	return followRules(c, store)
}

// followRules gives the rules that the metadata has, now and later.
func followRules(c *config.Config, store *meta.Store) *api.Rules {
	rules := api.NewRules(acl.Options{Super: c.SuperUsers(), AllowIfNoACL: c.Bool("allow.everyone.if.no.acl.found")})
	store.Watch(rules.Follow)
	return rules
}

// watchers are the owners of certificates who may read metrics.
type watchers struct {
	config *config.Config
	names  *certs.Rules // by which certificates make users
	health *health      // has the access rules, once they are known
	audit  *audit.Log
}

// may says whether one may. Metrics have the names of all topics and groups, and requests tell these to whoever may describe the cluster. Before the
// rules are known they let nobody in.
func (w *watchers) may(r *http.Request) bool {
	user, err := w.names.User(r.TLS)
	if err != nil || user == "" {
		return false
	}
	if !w.config.Guarded() {
		return true
	}
	rules := w.health.rules.Load()
	if rules == nil {
		return false
	}
	host, _ := netip.ParseAddrPort(r.RemoteAddr) // a client of TCP has one
	principal, address := "User:"+user, host.Addr().Unmap()
	if rules.Set().View(principal, address).Allows(acl.Describe, acl.Cluster, acl.ClusterName) {
		return true
	}
	w.audit.Denied(audit.Actor{Principal: principal, Mechanism: "SSL", Address: address.String(), Listener: httpName, Client: r.UserAgent()}, r.Method+" "+r.URL.Path,
		audit.Action{Op: acl.Describe, Type: acl.Cluster, Name: acl.ClusterName},
		func() acl.Decision {
			return rules.Set().Explain(principal, address, acl.Describe, acl.Cluster, acl.ClusterName)
		})
	return false
}
