package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// ACL is one ACL binding, or a filter, in which an empty string matches everything. The mirror stores its JSON form.
type ACL struct {
	Principal  string                      `json:"principal"`
	Host       string                      `json:"host"`
	Permission kmsg.ACLPermissionType      `json:"permission"`
	Operation  kmsg.ACLOperation           `json:"operation"`
	Resource   kmsg.ACLResourceType        `json:"resource"`
	Name       string                      `json:"name"`
	Pattern    kmsg.ACLResourcePatternType `json:"pattern"`
}

// ACLResult is the outcome of a change to one ACL.
type ACLResult struct {
	ACL
	Err error
}

// Optional returns nil for the empty string.
func Optional(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

// DescribeACLs returns the ACLs that match a filter.
func DescribeACLs(ctx context.Context, via kmsg.Requestor, f ACL) (all []ACL, err error) {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.ResourceType, req.ResourcePatternType, req.Operation, req.PermissionType = f.Resource, f.Pattern, f.Operation, f.Permission
	req.ResourceName, req.Principal, req.Host = Optional(f.Name), Optional(f.Principal), Optional(f.Host)
	resp, err := req.RequestWith(ctx, via)
	if err != nil {
		return nil, err
	}
	for _, r := range resp.Resources {
		for _, a := range r.ACLs {
			all = append(all, ACL{a.Principal, a.Host, a.PermissionType, a.Operation, r.ResourceType, r.ResourceName, r.ResourcePatternType})
		}
	}
	return all, Error(resp.ErrorCode, resp.ErrorMessage)
}

// CreateACLs returns a result for each ACL.
func CreateACLs(ctx context.Context, via kmsg.Requestor, acls ...ACL) (results []ACLResult, err error) {
	req := kmsg.NewPtrCreateACLsRequest()
	for _, a := range acls {
		req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: a.Resource, ResourceName: a.Name, ResourcePatternType: a.Pattern,
			Principal: a.Principal, Host: a.Host, Operation: a.Operation, PermissionType: a.Permission,
		})
	}
	resp, err := req.RequestWith(ctx, via)
	if err != nil || len(resp.Results) != len(acls) {
		return nil, cmp.Or(err, ErrOmitted)
	}
	for i, r := range resp.Results {
		results = append(results, ACLResult{acls[i], Error(r.ErrorCode, r.ErrorMessage)})
	}
	return results, nil
}

// DeleteACLs returns a result for each ACL that matches a filter, and the first error of a filter.
func DeleteACLs(ctx context.Context, via kmsg.Requestor, filters ...ACL) (results []ACLResult, err error) {
	req := kmsg.NewPtrDeleteACLsRequest()
	for _, f := range filters {
		req.Filters = append(req.Filters, kmsg.DeleteACLsRequestFilter{
			ResourceType: f.Resource, ResourceName: Optional(f.Name), ResourcePatternType: f.Pattern,
			Principal: Optional(f.Principal), Host: Optional(f.Host), Operation: f.Operation, PermissionType: f.Permission,
		})
	}
	resp, err := req.RequestWith(ctx, via)
	if err != nil || len(resp.Results) != len(filters) {
		return nil, cmp.Or(err, ErrOmitted)
	}
	for _, r := range resp.Results {
		err = cmp.Or(err, Error(r.ErrorCode, r.ErrorMessage))
		for _, a := range r.MatchingACLs {
			match := ACL{a.Principal, a.Host, a.PermissionType, a.Operation, a.ResourceType, a.ResourceName, a.ResourcePatternType}
			results = append(results, ACLResult{match, Error(a.ErrorCode, a.ErrorMessage)})
		}
	}
	return results, err
}
