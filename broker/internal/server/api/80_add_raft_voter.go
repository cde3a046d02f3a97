package api

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/server/listen"
	"github.com/streambus/streambus/wire"
)

var errOtherCluster = errors.New("the request is for another cluster")

// addRaftVoter makes a broker a voter of the metadata quorum.
func addRaftVoter(r *request) (listen.Pending, error) {
	var req wire.AddRaftVoterRequest
	if err := r.decode(&req); err != nil {
		return nil, err
	}

	err := checkVoterChange(r, req.ClusterID)
	if err == nil {
		err = r.s.admin.AddVoter(r.ctx, req.VoterID, meta.UUID(req.VoterDirectoryID))
	}
	if err == nil {
		r.auditChange("voter added", "broker", req.VoterID)
	}
	return r.respond(&wire.AddRaftVoterResponse{ErrorCode: r.s.codeOf(err), ErrorMessage: message(err)}), nil
}

// checkVoterChange authorizes a voter change and checks the cluster ID, if there is one.
func checkVoterChange(r *request, cluster *string) error {
	if err := r.authorizeCluster(acl.Alter); err != nil {
		return err
	}
	if mine := r.s.Store.Image().ClusterID.String(); cluster != nil && *cluster != mine {
		return fmt.Errorf("%w: %s; this cluster is %s", errOtherCluster, *cluster, mine)
	}
	return nil
}

func retryAddRaftVoter(_, partial wire.Message) mergeFunc {
	return retryWhole(partial.(*wire.AddRaftVoterResponse).ErrorCode == wire.CodeNotController)
}

func markAddRaftVoter(resp wire.Message) {
	m := resp.(*wire.AddRaftVoterResponse)
	replaceAmbiguous(&m.ErrorCode, &m.ErrorMessage, wire.CodeDuplicateVoter)
}
