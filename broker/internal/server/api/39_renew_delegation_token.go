package api

import (
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

func renewDelegationToken(r *request) (listen.Pending, error) {
	var req wire.RenewDelegationTokenRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	return r.respond(&wire.RenewDelegationTokenResponse{ErrorCode: tokenErrorCode(r.id), ExpiryTimestampMs: -1}), nil
}
