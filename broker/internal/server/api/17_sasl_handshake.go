package api

import (
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// saslHandshake selects the SASL mechanism. The response always lists the enabled ones.
func saslHandshake(r *request) (listen.Pending, error) {
	var req wire.SASLHandshakeRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	resp := &wire.SASLHandshakeResponse{ErrorCode: chooseMechanism(r, string(req.Mechanism)), Mechanisms: []string{}}
	if e := r.session.sasl; e != nil {
		resp.Mechanisms = e.Mechanisms
	}
	return r.respond(resp), nil
}
