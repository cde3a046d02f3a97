package api

import (
	"errors"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// errNoAuthorizer is the response to ACL requests while authorization is off. Tools read its code, SECURITY_DISABLED,
// as "off" rather than as a failure.
var errNoAuthorizer = errors.New("authorization is disabled, so every client has full access: no listener requires SASL or a client certificate, and authorizer.class.name is not set")

// authorizeACLAdmin authorizes reading or changing ACLs. While authorization is off, only the operator at the Unix
// socket may: an unauthenticated client must not be able to plant ACLs for later.
func authorizeACLAdmin(r *request, o acl.Op) error {
	if r.authorizer() == nil && !r.id.Super {
		return errNoAuthorizer
	}
	return r.authorizeCluster(o)
}

// describeACLs lists the ACLs that match a filter.
func describeACLs(r *request) (listen.Pending, error) {
	var req wire.DescribeACLsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	r.catchUp()
	filter := acl.Filter{
		Type: acl.Type(req.ResourceType), Pattern: acl.Pattern(req.PatternType), Name: req.ResourceName,
		Principal: req.Principal, Host: req.Host,
		Op: acl.Op(req.Operation), Permission: acl.Permission(req.PermissionType),
	}
	err := authorizeACLAdmin(r, acl.Describe)
	if err == nil {
		err = filter.Check()
	}
	if err != nil {
		return r.respond(&wire.DescribeACLsResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}), nil
	}

	// Find sorts the ACLs by resource, so those of one resource are adjacent.
	resp := new(wire.DescribeACLsResponse)
	for _, a := range r.s.Store.Image().ACLs.Find(filter) {
		on := wire.DescribeACLsResponseResource{ResourceType: int8(a.Type), ResourceName: a.Name, PatternType: int8(a.Pattern)}
		if n := len(resp.Resources); n == 0 || resp.Resources[n-1].ResourceType != on.ResourceType ||
			resp.Resources[n-1].ResourceName != on.ResourceName ||
			resp.Resources[n-1].PatternType != on.PatternType {
			resp.Resources = append(resp.Resources, on)
		}
		last := &resp.Resources[len(resp.Resources)-1]
		last.ACLs = append(last.ACLs, wire.DescribeACLsResponseACL{Principal: a.Principal, Host: a.Host,
			Operation: int8(a.Op), PermissionType: int8(a.Permission)})
	}

	if err := r.admitListed(resp); err != nil {
		resp.ErrorCode, resp.ErrorMessage, resp.Resources = r.s.codeOf(err), message(err), nil
	}
	return r.respond(resp), nil
}
