package api

import (
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

func describeDelegationToken(r *request) (listen.Pending, error) {
	var req wire.DescribeDelegationTokenRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}
	return r.respond(&wire.DescribeDelegationTokenResponse{ErrorCode: tokenErrorCode(r.id)}), nil
}
