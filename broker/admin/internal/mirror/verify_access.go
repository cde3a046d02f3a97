package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// installation is what a cluster's clients depend on besides their data.
type installation struct {
	broker               settings
	policy               policy
	brokerErr, policyErr error
	transactions         func() listing
}

// installation reads a cluster's installation, leaving some of its ACLs out.
func (c *Cluster) installation(ctx context.Context, without []acl) (x installation) {
	x.transactions = sync.OnceValue(func() listing { return c.transactions(ctx) })
	x.broker, x.brokerErr = c.brokerSettings(ctx)
	acls, err := c.describeACLs(ctx, "")
	if errors.Is(err, kerr.SecurityDisabled) || client.Unsupported(err) {
		return x
	}
	for _, a := range without {
		delete(acls, a)
	}
	x.policy, x.policyErr = newPolicy(acls, strings.ToLower(x.broker[allowEveryone].value), c.User), err
	x.policy.types = principalTypes(x.broker)
	return x
}

// unlessDenied returns the row of a check that has failed with an error. A missing permission has a check of its own.
func unlessDenied(kind, name string, err error) []Check {
	if err == nil || denied(err) {
		return nil
	}
	return []Check{unknown(kind, name, err)}
}

func (in *inspection) checkBrokers(context.Context) []Check {
	source, target := in.ofSource(), in.ofTarget()
	if target.brokerErr != nil {
		return unlessDenied("broker", "*", target.brokerErr)
	}
	return compareBrokers(source.broker, target.broker, source.brokerErr)
}

func (in *inspection) checkTransactions(context.Context) []Check {
	source := in.ofSource().transactions()
	if len(source.ListedTransactions) == 0 && source.err == nil {
		return nil
	}
	return compareTransactions(source, in.ofTarget().transactions())
}

func (in *inspection) checkAccess(ctx context.Context) (checks []Check) {
	source, target := in.ofSource(), in.ofTarget()
	c := accessComparison{source: source.policy, target: target.policy, samePrincipals: in.ACLs}
	switch {
	case target.policyErr != nil:
		return unlessDenied("access", "*", target.policyErr)
	case !c.target.enforced:
		return c.compare(nil)
	case denied(source.policyErr):
		c.source = newPolicy(nil, "", "")
	case source.policyErr != nil:
		return []Check{unknown("access", "*", source.policyErr)}
	}
	if in.ACLs {
		var err error
		c.missingUsers, err = in.missingUsers(ctx)
		if permanent(err) { // a cluster need not list its users
			checks = append(checks, newCheck("access", "user/*", "?", "?", Note, "the SCRAM users are not compared: "+err.Error()))
		} else if err != nil {
			checks = append(checks, unknown("access", "user/*", err))
		}
	}
	resources := topicResources(namesOf(in.s.with(actionFollow)))
	for _, g := range in.s.groups {
		resources = append(resources, resource{kmsg.ACLResourceTypeGroup, g.name})
	}
	if len(in.selection) == 0 { // nothing tells which topics a transactional ID writes to
		for _, id := range source.transactions().TransactionalIDs() {
			resources = append(resources, resource{kmsg.ACLResourceTypeTransactionalId, id})
		}
	}
	return append(checks, c.compare(resources)...)
}

func topicResources(names []string) (resources []resource) {
	for _, name := range names {
		if name != schemasTopic { // the built-in registry needs no ACL for it
			resources = append(resources, resource{kmsg.ACLResourceTypeTopic, name})
		}
	}
	return resources
}

// ifDenied returns a row if the principal may not read a part of the target's installation.
func ifDenied(kind string, err error) []Check {
	if !denied(err) {
		return nil
	}
	return []Check{unknown(kind, "*", fmt.Errorf("%w; a cutover needs that permission, or --waive %s", err, kind))}
}

func (in *inspection) checkPermissions(ctx context.Context) []Check {
	x := in.ofTarget()
	return slices.Concat(ifDenied("broker", x.brokerErr), ifDenied("access", x.policyErr), in.target.missingPermissions(ctx, "mirror/", in.s))
}

func (in *inspection) checkReturnPermissions(ctx context.Context) []Check {
	return in.source.missingPermissions(ctx, "mirror/source/", in.s)
}

// missingPermissions returns a row, whose name has a prefix, for each permission that the principal lacks to be a mirror of
// a snapshot's topics and groups. It asks the brokers, because the need may otherwise first show during a cutover.
func (c *Cluster) missingPermissions(ctx context.Context, prefix string, s *snapshot) (checks []Check) {
	require := func(name, noun string, granted map[string]int32, operations ...kmsg.ACLOperation) {
		for _, op := range operations {
			lacking := slices.DeleteFunc(slices.Sorted(maps.Keys(granted)), func(name string) bool {
				return granted[name] < 0 || granted[name]&(1<<op) != 0
			})
			if len(lacking) > 0 {
				checks = append(checks, newCheck("access", prefix+name+op.String(), "", "denied", Differs,
					fmt.Sprintf("the mirror's principal needs %s on these %s of the %s: %s", op, noun, c.Name, text.Abridge(lacking, 5, ", "))))
			}
		}
	}
	g, err := c.granted(ctx, namesOf(s.with(actionFollow)), s.groups)
	if err != nil {
		return []Check{unknown("access", prefix+"*", c.wrap(err, "check the mirror's permissions", "DESCRIBE on the topics and groups"))}
	}
	require("state/", "topics", map[string]int32{StateTopic: g.topics[StateTopic]}, opRead, opWrite)
	delete(g.topics, StateTopic)
	require("", "topics", g.topics, topicOperations...)
	require("group/", "groups", g.groups, opRead)
	require("transactional-id/", "transactional IDs", g.transactionalIDs, opWrite)
	return checks
}
