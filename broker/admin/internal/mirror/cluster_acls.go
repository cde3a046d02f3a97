package mirror

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// describeACLs returns the ACLs of resources with a name, or all ACLs if name is nil.
func (c *Cluster) describeACLs(ctx context.Context, name *string) (map[acl]bool, error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourceName, req.ResourcePatternType = kmsg.ACLResourceTypeAny, name, kmsg.ACLResourcePatternTypeAny
	req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
	resp, err := send[*kmsg.DescribeACLsResponse](ctx, c, c.Client, req)
	if err == nil {
		err = codeError(resp.ErrorCode, resp.ErrorMessage)
	}
	if err != nil {
		return nil, c.wrap(err, "list ACLs", "DESCRIBE on the cluster")
	}
	acls := map[acl]bool{}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			acls[acl{a.Principal, a.Host, a.PermissionType, a.Operation, r.ResourceType, r.ResourceName, r.ResourcePatternType}] = true
		}
	}
	return acls, nil
}

// perACL changes ACLs in batches. ask returns one error or nil for each. perACL returns those that were changed.
func (c *Cluster) perACL(acls []acl, verb string, ask func([]acl) ([]error, error)) (done []acl, failures []error) {
	const needs = "ALTER on the cluster"
	for some := range slices.Chunk(acls, readBatch) {
		outcomes, err := ask(some)
		if err == nil && len(outcomes) != len(some) {
			err = errNoResponse
		}
		if err == nil && denied(outcomes[0]) {
			err = outcomes[0]
		}
		if err != nil {
			return done, append(failures, c.wrap(err, verb+" ACLs", needs))
		}
		for i, err := range outcomes {
			if err != nil {
				failures = append(failures, c.wrap(err, verb+" ACL "+some[i].String(), needs))
			} else {
				done = append(done, some[i])
			}
		}
	}
	return done, failures
}

func (c *Cluster) createACLs(ctx context.Context, acls []acl) (done []acl, failures []error) {
	return c.perACL(acls, "create", func(acls []acl) (outcomes []error, err error) {
		req := kmsg.NewPtrCreateACLsRequest()
		for _, a := range acls {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: a.Resource, ResourceName: a.Name, ResourcePatternType: a.Pattern,
				Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		resp, err := send[*kmsg.CreateACLsResponse](ctx, c, c.Client, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Results {
			outcomes = append(outcomes, codeError(r.ErrorCode, r.ErrorMessage))
		}
		return outcomes, nil
	})
}

func (c *Cluster) deleteACLs(ctx context.Context, acls []acl) (done []acl, failures []error) {
	return c.perACL(acls, "delete", func(acls []acl) (outcomes []error, err error) {
		req := kmsg.NewPtrDeleteACLsRequest()
		for _, a := range acls {
			req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
				ResourceType: a.Resource, ResourceName: &a.Name, ResourcePatternType: a.Pattern,
				Principal: &a.Principal, Host: &a.Host, Operation: a.Operation, PermissionType: a.Permission,
			})
		}
		resp, err := send[*kmsg.DeleteACLsResponse](ctx, c, c.Client, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Results {
			err := codeError(r.ErrorCode, r.ErrorMessage)
			for _, match := range r.MatchingACLs {
				err = cmp.Or(err, codeError(match.ErrorCode, match.ErrorMessage))
			}
			outcomes = append(outcomes, err)
		}
		return outcomes, nil
	})
}

// scramUsers returns the users that have SCRAM credentials.
func (c *Cluster) scramUsers(ctx context.Context) (kadm.DescribedUserSCRAMs, error) {
	// Kafka never responds to an unauthorized request for all users. DescribeACLs needs the same permission.
	if _, err := c.describeACLs(ctx, new(probeName)); denied(err) {
		return nil, c.wrap(kerr.ClusterAuthorizationFailed, "list users", "DESCRIBE on the cluster")
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	return kadm.NewClient(c.Client).DescribeUserSCRAMs(ctx)
}
