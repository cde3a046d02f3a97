package api

import (
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"sync/atomic"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
	"github.com/streambus/streambus/wire"
)

// Handlers check in Kafka's order: authorization, then existence, then validity. So a client cannot learn of a resource
// that it may not describe from a code, a message, or the precedence of two errors.
//
//	authorize  for a resource that the request names: a denial is an error, and is audited
//	allowed    for filtering a listing: denied resources are silently omitted

// Authorization errors. They reveal no more than Kafka's; the audit log has the details.
var (
	errTopicDenied   = errors.New("topic authorization failed")
	errGroupDenied   = errors.New("group authorization failed")
	errClusterDenied = errors.New("cluster authorization failed")
	errTxnDenied     = errors.New("transactional ID authorization failed")
)

// denials maps each resource type to its error.
var denials = map[acl.Type]error{acl.Topic: errTopicDenied, acl.Group: errGroupDenied, acl.Cluster: errClusterDenied,
	acl.TransactionalID: errTxnDenied}

// Authorizer holds the current ACLs. It is safe for concurrent use.
type Authorizer struct {
	options acl.Options
	current atomic.Pointer[aclSnapshot]
}

// aclSnapshot is one version of the ACLs.
type aclSnapshot struct {
	version uint64 // starts at 1
	rules   *meta.ACLs
	set     *acl.Set
}

// NewAuthorizer returns an Authorizer, which is usable after the first call of Follow.
func NewAuthorizer(o acl.Options) *Authorizer { return &Authorizer{options: o} }

// Follow applies a new metadata image. Pass it to meta.Store.Watch.
func (r *Authorizer) Follow(i *meta.Image) {
	if old := r.current.Load(); old != nil && old.rules == i.ACLs {
		return
	}
	n := &aclSnapshot{rules: i.ACLs, version: 1, set: i.ACLs.Index().Set(r.options)}
	if old := r.current.Load(); old != nil {
		n.version = old.version + 1
	}
	r.current.Store(n)
}

// Set returns the current ACLs.
func (r *Authorizer) Set() *acl.Set { return r.current.Load().set }

// WarnUnmatchable logs the first few ACLs that no request can match, and how many more there are. groups says whether
// clients can have groups.
func WarnUnmatchable(log *slog.Logger, rules iter.Seq[acl.Rule], groups bool) {
	const maxLines = 10
	n := 0
	for rule := range rules {
		if reason := rule.Unmatchable(groups); reason != "" {
			n++
			if n <= maxLines {
				log.Warn("ACL matches no request", "rule", fmt.Sprintf("%.500s", rule), "why", reason)
			}
		}
	}
	if n > maxLines {
		log.Warn("more ACLs match no request; `streambus acl list` warns of each", "count", n-maxLines)
	}
}

// caller is the sender of a request and its permissions. Unlike the request, it may be retained and passed to other
// goroutines.
type caller struct {
	session *session
	id      *Identity
	holder  string // id.Holder
	client  string // client ID; may be empty
	key     wire.Key

	// view holds the client's permissions, and aclVersion is the version of the ACLs from which it was built, or 0 if
	// ACLs do not apply. The version is a number, not a pointer, so that idle connections do not pin old snapshots.
	aclVersion uint64
	view       *acl.View
}

// authorizer returns the client's Authorizer, or nil if authorization is off.
func (c *caller) authorizer() *Authorizer {
	s := &c.session.s.Security
	if s.Authorizer == nil && c.session.enforceACLs {
		return s.ForwardedAuthorizer
	}
	return s.Authorizer
}

// refreshACLs switches to the current ACLs, and reports whether they changed.
func (c *caller) refreshACLs() bool {
	rules := c.authorizer()
	if rules == nil || c.id.Super {
		c.view = acl.AllowAll
		return false
	}
	now := rules.current.Load()
	if now.version == c.aclVersion {
		return false
	}
	c.aclVersion, c.view = now.version, now.set.View(c.id.Principal, c.id.Host, c.id.Groups...)
	return true
}

// unrestricted reports whether the client may do everything, so that checks can be skipped.
func (c *caller) unrestricted() bool { return c.view == acl.AllowAll }

// allowed reports whether the client may perform o on a resource. It does not audit.
func (c *caller) allowed(o acl.Op, t acl.Type, name string) bool { return c.view.Allows(o, t, name) }

// authorize returns an error if the client may not perform o on a resource, and audits the decision.
func (c *caller) authorize(o acl.Op, t acl.Type, name string) error {
	allowed := c.view.Allows(o, t, name)
	if c.aclVersion == 0 || (allowed && !c.session.s.Security.Audit.WantsAllowed()) {
		return nil
	}

	explain := func() acl.Decision {
		return c.authorizer().Set().Explain(c.id.Principal, c.id.Host, o, t, name, c.id.Groups...)
	}
	act := audit.Action{Op: o, Type: t, Name: name}
	if allowed {
		c.session.s.Security.Audit.Allowed(c.actor(), c.key.String(), act, explain)
		return nil
	}
	c.session.s.Security.Audit.Denied(c.actor(), c.key.String(), act, explain)
	return denials[t]
}

// actor identifies the client in the audit log.
func (c *caller) actor() audit.Actor {
	return audit.Actor{Principal: c.id.Principal, Mechanism: c.id.Mechanism, Address: c.id.address(),
		Listener: c.id.Listener, Client: c.client, Via: c.id.Via}
}

// auditChange logs a change that the client made.
func (c *caller) auditChange(what string, args ...any) {
	c.session.s.Security.Audit.Changed(c.actor(), what, args...)
}

// authorizeCluster authorizes an operation on the cluster.
func (c *caller) authorizeCluster(o acl.Op) error {
	return c.authorize(o, acl.Cluster, acl.ClusterName)
}

// authorizeTopic authorizes an operation on a topic given by name or ID. An unknown ID passes, since there is nothing
// to hide.
func (c *caller) authorizeTopic(o acl.Op, name []byte, id wire.UUID, byID bool) error {
	if c.unrestricted() {
		return nil
	}

	if byID {
		t := c.session.s.Topics.ByID(meta.UUID(id))
		if t == nil {
			return nil
		}
		return c.authorize(o, acl.Topic, t.Name)
	}

	// An existing topic already has its name as a string, which saves the conversion.
	t := c.session.s.Topics.TopicBytes(name)
	if t == nil {
		return c.authorize(o, acl.Topic, string(name))
	}
	return c.authorize(o, acl.Topic, t.Name)
}

// operations returns the authorizedOperations bit field of a resource.
func (c *caller) operations(t acl.Type, name string) int32 {
	return int32(c.view.Ops(t, name) & t.Operations())
}

// clusterOperations returns the cluster's authorizedOperations, or none without Describe permission.
func (c *caller) clusterOperations() int32 {
	if !c.allowed(acl.Describe, acl.Cluster, acl.ClusterName) {
		return 0
	}
	return c.operations(acl.Cluster, acl.ClusterName)
}
