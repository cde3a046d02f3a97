package api

import (
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// describeUserScramCredentials lists the mechanisms and iteration counts of users, but never their credentials.
func describeUserScramCredentials(r *request) (listen.Pending, error) {
	var req wire.DescribeUserSCRAMCredentialsRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	r.catchUp()
	if denied := r.authorizeCluster(acl.Describe); denied != nil {
		resp := &wire.DescribeUserSCRAMCredentialsResponse{ErrorCode: r.s.codeOf(denied), ErrorMessage: message(denied)}
		// Like Kafka, the broker returns one result for each requested user, without the name.
		for range req.Users {
			resp.Results = append(resp.Results,
				wire.DescribeUserSCRAMCredentialsResponseResult{ErrorCode: resp.ErrorCode, ErrorMessage: resp.ErrorMessage})
		}
		return r.respond(resp), nil
	}

	var users []string
	for _, u := range req.Users {
		users = append(users, u.Name)
	}

	resp := new(wire.DescribeUserSCRAMCredentialsResponse)
	for _, found := range r.s.Store.Image().DescribeScram(users) {
		out := wire.DescribeUserSCRAMCredentialsResponseResult{User: found.User, ErrorCode: r.s.codeOf(found.Err),
			ErrorMessage: message(found.Err)}
		for _, c := range found.Creds {
			out.CredentialInfos = append(out.CredentialInfos,
				wire.DescribeUserSCRAMCredentialsResponseInfo{Mechanism: int8(c.Mechanism), Iterations: c.Iterations})
		}
		resp.Results = append(resp.Results, out)
	}
	return r.respond(resp), nil
}
