package api

import (
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

// removeRaftVoter removes a broker from the voters of the metadata quorum.
func removeRaftVoter(r *request) (listen.Pending, error) {
	var req wire.RemoveRaftVoterRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	err := checkVoterChange(r, req.ClusterID)
	if err == nil {
		err = r.s.admin.RemoveVoter(r.ctx, req.VoterID, meta.UUID(req.VoterDirectoryID))
	}
	if err == nil {
		r.auditChange("voter removed", "broker", req.VoterID)
	}
	return r.respond(&wire.RemoveRaftVoterResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}), nil
}

func retryRemoveRaftVoter(_, partial wire.Message) mergeFunc {
	return retryWhole(partial.(*wire.RemoveRaftVoterResponse).ErrorCode == wire.CodeNotController)
}

func markRemoveRaftVoter(resp wire.Message) {
	m := resp.(*wire.RemoveRaftVoterResponse)
	replaceAmbiguous(&m.ErrorCode, &m.ErrorMessage, wire.CodeVoterNotFound)
}
