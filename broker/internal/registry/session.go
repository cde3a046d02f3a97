package registry

import (
	"net/netip"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/audit"
)

// User is an authenticated client.
type User struct {
	audit.Actor
	Groups  []string
	Host    netip.Addr
	ACLs    *acl.Set // nil if authorization is off
	Request string   // names the request in the audit log
}

// Session is the registry with one user's permissions, for one request. Its methods take subjects in the spelling of
// Qualify, follow aliases unless they concern a configuration or mode, and return errors for AsError.
type Session struct {
	r    *Registry
	user User
	acls *acl.View
}

// As returns the session of a user.
func (r *Registry) As(u User) *Session {
	s := &Session{r: r, user: u, acls: acl.AllowAll}
	if u.ACLs != nil {
		s.acls = u.ACLs.View(u.Principal, u.Host, u.Groups...)
	}
	return s
}

// visible reports whether the user may read a subject. It does not audit.
func (s *Session) visible(subject string) bool {
	return s.acls.Allows(acl.Describe, acl.Topic, TopicOf(subject))
}

// authorize checks and audits an operation on a subject.
func (s *Session) authorize(op acl.Op, subject string) error {
	if topic := TopicOf(subject); !s.decide(audit.Action{Op: op, Type: acl.Topic, Name: topic}) {
		return Errorf(Denied, "%s may not access the subject '%.200s': that requires the %v permission on the topic %.200q.",
			s.user.Principal, subject, op, topic)
	}
	return nil
}

// alterCluster is the permission for IMPORT mode, and for the configuration of a context or the registry.
var alterCluster = audit.Action{Op: acl.AlterConfigs, Type: acl.Cluster, Name: acl.ClusterName}

// authorizeCluster checks and audits an operation on the cluster.
func (s *Session) authorizeCluster(op acl.Op) error {
	if !s.decide(audit.Action{Op: op, Type: acl.Cluster, Name: acl.ClusterName}) {
		return Errorf(Denied, "%s may not do this: it requires the %v permission on the cluster.", s.user.Principal, op)
	}
	return nil
}

func (s *Session) decide(a audit.Action) bool {
	allowed, log := s.acls.Allows(a.Op, a.Type, a.Name), s.r.o.Audit
	explain := func() acl.Decision {
		return s.user.ACLs.Explain(s.user.Principal, s.user.Host, a.Op, a.Type, a.Name, s.user.Groups...)
	}
	if !allowed {
		log.Denied(s.user.Actor, s.user.Request, a, explain)
	} else if s.user.ACLs != nil && log.WantsAllowed() {
		log.Allowed(s.user.Actor, s.user.Request, a, explain)
	}
	return allowed
}

// resolve follows a subject's alias and authorizes an operation on the result.
func (s *Session) resolve(st *state, op acl.Op, subject string) (string, error) {
	subject = st.alias(subject)
	return subject, s.authorize(op, subject)
}

// authorizeUsers checks that the user may read a schema: that it may describe a subject that has or references it.
func (s *Session) authorizeUsers(st *state, users []*entry) error {
	if st.reachable(users, s.visible) {
		return nil
	}
	_ = s.authorize(acl.Describe, users[0].Subject) // for the audit log; the client must not learn the subject
	return Errorf(Denied, "%s may not read this schema: that requires the describe permission on a topic that uses it.", s.user.Principal)
}
