package mirror

import (
	"context"
	"errors"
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

// grants has the operations that the principal may perform on some resources, by name. Each value has the bit of each
// operation, or is negative if the broker does not tell.
type grants struct{ topics, groups, transactionalIDs map[string]int32 }

// granted asks about some topics, StateTopic, mirrorID, and those of some groups that exist and have not moved.
func (c *Cluster) granted(ctx context.Context, topics []string, groups []*group) (grants, error) {
	g := grants{map[string]int32{}, map[string]int32{}, map[string]int32{}}
	req := kmsg.NewPtrMetadataRequest()
	req.IncludeTopicAuthorizedOperations = true
	for _, name := range append(topics, StateTopic) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return g, err
	}
	var probe []payload
	for _, t := range resp.Topics {
		if t.Topic == nil {
			continue
		}
		g.topics[*t.Topic] = t.AuthorizedOperations
		if len(t.Partitions) > 0 && t.Partitions[0].Leader >= 0 {
			probe = []payload{{route{partitionID{*t.Topic, -1}, t.TopicID, t.Partitions[0].Leader, -1}, []byte{}}}
		}
	}
	// No request reports the operations on a transactional ID. A write to partition -1 is authorized, and then fails.
	for _, p := range c.produce(ctx, probe, true) {
		if errors.Is(p.err, kerr.TransactionalIDAuthorizationFailed) {
			g.transactionalIDs[mirrorID] = 0
		}
	}
	for some := range slices.Chunk(groups, readBatch) {
		consumers := kmsg.DescribeGroupsRequest{IncludeAuthorizedOperations: true}
		shares := kmsg.ShareGroupDescribeRequest{IncludeAuthorizedOperations: true}
		for _, x := range some {
			switch {
			case x.err != nil || x.hasMoved():
			case x.share:
				shares.GroupIDs = append(shares.GroupIDs, x.name)
			default:
				consumers.Groups = append(consumers.Groups, x.name)
			}
		}
		if len(consumers.Groups) > 0 {
			resp, err := consumers.RequestWith(ctx, c)
			if err != nil {
				return g, err
			}
			for _, x := range resp.Groups {
				if x.ErrorCode == 0 {
					g.groups[x.Group] = x.AuthorizedOperations
				}
			}
		}
		if len(shares.GroupIDs) > 0 {
			resp, err := shares.RequestWith(ctx, c)
			if err != nil {
				return g, err
			}
			for _, x := range resp.Groups {
				if x.ErrorCode == 0 {
					g.groups[x.GroupID] = x.AuthorizedOperations
				}
			}
		}
	}
	return g, nil
}
