package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// checkInstallation compares what the clients of the mirrored topics and of groups depend on besides their data: the
// brokers' settings, and access. revoked are the ACLs that the target has dropped on purpose.
func (m *mirror) checkInstallation(ctx context.Context, s *snapshot, groups []*group, revoked []acl) []Check {
	source, err := m.source.brokerSettings(ctx)
	target, targetErr := m.target.brokerSettings(ctx)
	checks := compareBrokers(source, target, err)
	if targetErr != nil {
		checks = []Check{m.unreadable("broker", targetErr)}
	}

	c := accessComparison{samePrincipals: m.ACLs}
	if c.target, err = m.target.policy(ctx, target, nil); err != nil {
		return append(checks, m.unreadable("access", err))
	}
	if !c.target.enforced {
		return append(checks, c.compare(nil)...)
	}
	if c.source, err = m.source.policy(ctx, source, revoked); denied(err) {
		c.source = newPolicy(nil, "")
	} else if err != nil {
		return append(checks, unknown("access", "*", err))
	}
	if m.ACLs {
		if c.missingUsers, err = m.missingUsers(ctx); permanent(err) { // a cluster need not list its users
			checks = append(checks, Check{"access", "user/*", "?", "?", Note, "the SCRAM users are not compared: " + err.Error()})
		} else if err != nil {
			checks = append(checks, unknown("access", "user/*", err))
		}
	}
	var resources []resource
	for _, t := range s.with(statusMirrored) {
		if t.name != schemasTopic { // the built-in registry needs no ACL for it
			resources = append(resources, resource{kmsg.ACLResourceTypeTopic, t.name})
		}
	}
	for _, g := range groups {
		resources = append(resources, resource{kmsg.ACLResourceTypeGroup, g.name})
	}
	if len(m.selection) == 0 { // nothing tells which topics a transactional ID writes to
		for _, id := range m.source.transactionalIDs(ctx) {
			resources = append(resources, resource{kmsg.ACLResourceTypeTransactionalId, id})
		}
	}
	return append(checks, c.compare(resources)...)
}

// unreadable is the row of a part of the target's installation that could not be read. Mirroring needs no permission for that.
func (m *mirror) unreadable(kind string, err error) Check {
	row := unknown(kind, "*", err)
	if denied(err) {
		row.Result, row.Detail = m.cutoverOnly(), row.Detail+"; a cutover needs that permission, or --waive "+kind
	}
	return row
}

// policy reads how a cluster with some broker settings authorizes clients, leaving some of its ACLs out.
func (c *Cluster) policy(ctx context.Context, broker settings, without []acl) (policy, error) {
	acls, err := c.describeACLs(ctx, nil)
	if errors.Is(err, kerr.SecurityDisabled) || unsupported(err) {
		return policy{}, nil
	}
	maps.DeleteFunc(acls, func(a acl, _ bool) bool { return slices.Contains(without, a) })
	p := newPolicy(acls, strings.ToLower(broker[allowEveryone].value))
	if c.User != "" {
		p.mirrors["User:"+c.User] = true
	}
	return p, err
}
