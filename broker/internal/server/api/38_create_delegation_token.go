package api

import (
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// tokenErrorCode is Kafka's response to every delegation token request when tokens are disabled. Tools understand it,
// and they infer the broker's version from these keys being advertised.
func tokenErrorCode(id *Identity) wire.ErrorCode {
	if id.Mechanism != "" {
		return wire.CodeDelegationTokenAuthDisabled
	}
	return wire.CodeDelegationTokenRequestNotAllowed
}

func createDelegationToken(r *request) (listen.Pending, error) {
	var req wire.CreateDelegationTokenRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.CreateDelegationTokenResponse{
		ErrorCode: tokenErrorCode(r.id), PrincipalType: "User", PrincipalName: r.id.User(),
		TokenRequesterPrincipalType: "User", TokenRequesterPrincipalName: r.id.User(),
		IssueTimestampMs: -1, ExpiryTimestampMs: -1, MaxTimestampMs: -1,
	}
	if owner := deref(req.OwnerPrincipalName); owner != "" {
		resp.PrincipalType, resp.PrincipalName = deref(req.OwnerPrincipalType), owner
	}
	return r.respond(resp), nil
}
