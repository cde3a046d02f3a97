package mirror

import (
	"context"
	"slices"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeACLs returns the ACLs of resources with a name, or all ACLs if name is empty.
func (c *Cluster) describeACLs(ctx context.Context, name string) (map[acl]bool, error) {
	all, err := kafka.DescribeACLs(ctx, c, kafka.ACL{Resource: kmsg.ACLResourceTypeAny, Name: name,
		Pattern: kmsg.ACLResourcePatternTypeAny, Operation: kmsg.ACLOperationAny, Permission: kmsg.ACLPermissionTypeAny})
	acls := map[acl]bool{}
	for _, a := range all {
		acls[acl(a)] = true
	}
	return acls, c.wrap(err, "list ACLs", "DESCRIBE on the cluster")
}

// changeACLs creates or deletes ACLs in batches, and returns those that it has changed.
func (c *Cluster) changeACLs(ctx context.Context, acls []acl, verb string,
	change func(context.Context, kmsg.Requestor, ...kafka.ACL) ([]kafka.ACLResult, error)) (done []acl, failures []error) {
	const needs = "ALTER on the cluster"
	for some := range slices.Chunk(acls, readBatch) {
		bindings := make([]kafka.ACL, len(some))
		for i, a := range some {
			bindings[i] = kafka.ACL(a)
		}
		results, err := change(ctx, c, bindings...)
		for _, r := range results {
			switch {
			case r.Err == nil:
				done = append(done, acl(r.ACL))
			case denied(r.Err):
				err = r.Err
			default:
				failures = append(failures, c.wrap(r.Err, verb+" ACL "+acl(r.ACL).String(), needs))
			}
		}
		if err != nil {
			return done, append(failures, c.wrap(err, verb+" ACLs", needs))
		}
	}
	return done, failures
}

// scramUsers returns the users that have SCRAM credentials.
func (c *Cluster) scramUsers(ctx context.Context) (kadm.DescribedUserSCRAMs, error) {
	// Kafka never responds to an unauthorized request for all users. DescribeACLs needs the same permission.
	if _, err := c.describeACLs(ctx, probeName); denied(err) {
		return nil, c.wrap(kerr.ClusterAuthorizationFailed, "list users", "DESCRIBE on the cluster")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return kadm.NewClient(c.Client).DescribeUserSCRAMs(ctx)
}
