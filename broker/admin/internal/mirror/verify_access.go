package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/internal/text"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// checkInstallation compares what the clients of a snapshot's topics and groups depend on besides their data: the brokers'
// settings, and access. result is that of a check for which the principal lacks a permission on the target, or which
// concerns only clients that keep running. It also returns the first transient error.
func (m *mirror) checkInstallation(ctx context.Context, s *snapshot, result string) (checks []Check, transient error) {
	failed := func(err error) bool {
		if !permanent(err) {
			transient = cmp.Or(transient, err)
		}
		return err != nil
	}
	source, err := m.source.brokerSettings(ctx)
	failed(err)
	target, targetErr := m.target.brokerSettings(ctx)
	if failed(targetErr) {
		checks = []Check{unreadable("broker", targetErr, result)}
	} else {
		checks = compareBrokers(source, target, err)
	}
	transactions := m.source.transactions(ctx)
	if len(transactions.ListedTransactions) > 0 || transactions.err != nil {
		checks = append(checks, compareTransactions(transactions, m.target.transactions(ctx), result)...)
	}

	c := accessComparison{samePrincipals: m.ACLs}
	c.target, err = m.target.policy(ctx, target, nil)
	if failed(err) {
		return append(checks, unreadable("access", err, result)), transient
	}
	if !c.target.enforced {
		return append(checks, c.compare(nil)...), transient
	}
	c.source, err = m.source.policy(ctx, source, s.revoked)
	if denied(err) {
		c.source = newPolicy(nil, "", "")
	} else if failed(err) {
		return append(checks, unknown("access", "*", err)), transient
	}
	if m.ACLs {
		c.missingUsers, err = m.missingUsers(ctx)
		if permanent(err) { // a cluster need not list its users
			checks = append(checks, Check{"access", "user/*", "?", "?", Note, "the SCRAM users are not compared: " + err.Error()})
		} else if failed(err) {
			checks = append(checks, unknown("access", "user/*", err))
		}
	}
	resources := topicResources(namesOf(s.with(actionFollow)))
	for _, g := range s.groups {
		resources = append(resources, resource{kmsg.ACLResourceTypeGroup, g.name})
	}
	if len(m.selection) == 0 { // nothing tells which topics a transactional ID writes to
		for _, id := range transactions.TransactionalIDs() {
			resources = append(resources, resource{kmsg.ACLResourceTypeTransactionalId, id})
		}
	}
	return append(checks, c.compare(resources)...), transient
}

func topicResources(names []string) (resources []resource) {
	for _, name := range names {
		if name != schemasTopic { // the built-in registry needs no ACL for it
			resources = append(resources, resource{kmsg.ACLResourceTypeTopic, name})
		}
	}
	return resources
}

// unreadable is the row of a part of the target's installation that could not be read. Copying needs no permission for
// that, so the caller chooses the result of a refusal.
func unreadable(kind string, err error, refused string) Check {
	row := unknown(kind, "*", err)
	if denied(err) {
		row.Result, row.Detail = refused, row.Detail+"; a cutover needs that permission, or --waive "+kind
	}
	return row
}

// checkUsable returns a row for each topic that no application may use, without knowing whom the source allows. If a mirror
// has compared both clusters, only a DENY counts, which it may have copied since.
func (c *Cluster) checkUsable(ctx context.Context, topics []string, compared bool) []Check {
	var p policy
	err := retry(ctx, c.Timeout, func() (err error) {
		broker, _ := c.brokerSettings(ctx) // without them, the ACLs decide
		p, err = c.policy(ctx, broker, nil)
		return err
	})
	comparison := accessComparison{source: newPolicy(nil, "", ""), target: p}
	switch {
	case compared && denied(err): // that comparison has its row
		return nil
	case err != nil:
		return []Check{unreadable("access", err, Differs)}
	case compared:
		comparison.source = p
		comparison.source.fallback = cmp.Or(p.fallback, "false")
	}
	return sortedDifferences(comparison.compare(topicResources(topics)))
}

// topicOperations are those that a mirror needs on its topics sooner or later, and a cutover at the worst time.
var topicOperations = []kmsg.ACLOperation{
	kmsg.ACLOperationRead, kmsg.ACLOperationWrite, kmsg.ACLOperationDelete, kmsg.ACLOperationAlter, kmsg.ACLOperationAlterConfigs,
}

// checkPermissions returns a row for each of topicOperations that the principal lacks on some of the topics.
func (c *Cluster) checkPermissions(ctx context.Context, topics []string) (checks []Check, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return nil, c.wrap(err, "list topics", "DESCRIBE on the topics")
	}
	for _, op := range topicOperations {
		var lacking []string
		for _, t := range resp.Topics {
			if t.Topic != nil && t.AuthorizedOperations >= 0 && t.AuthorizedOperations&(1<<op) == 0 {
				lacking = append(lacking, *t.Topic)
			}
		}
		slices.Sort(lacking)
		if len(lacking) > 0 {
			checks = append(checks, Check{"access", "mirror/" + op.String(), "", "denied", Differs,
				fmt.Sprintf("the mirror's principal needs %s on these topics of the %s: %s", op, c.Name, text.Abridge(lacking, 5, ", "))})
		}
	}
	return checks, nil
}

// policy reads how a cluster with some broker settings authorizes clients, leaving some of its ACLs out.
func (c *Cluster) policy(ctx context.Context, broker settings, without []acl) (policy, error) {
	acls, err := c.describeACLs(ctx, "")
	if errors.Is(err, kerr.SecurityDisabled) || kafka.Unsupported(err) {
		return policy{}, nil
	}
	maps.DeleteFunc(acls, func(a acl, _ bool) bool { return slices.Contains(without, a) })
	p := newPolicy(acls, strings.ToLower(broker[allowEveryone].value), c.User)
	p.types = principalTypes(broker)
	return p, err
}
