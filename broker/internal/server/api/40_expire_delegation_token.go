package api

import (
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

func expireDelegationToken(r *request) (listen.Pending, error) {
	var req wire.ExpireDelegationTokenRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	return r.respond(&wire.ExpireDelegationTokenResponse{ErrorCode: tokenErrorCode(r.id), ExpiryTimestampMs: -1}), nil
}
