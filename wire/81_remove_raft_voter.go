package wire

// RemoveRaftVoterRequest removes a voter from the metadata quorum (KIP-853).
type RemoveRaftVoterRequest struct {
	ClusterID        *string
	VoterID          int32
	VoterDirectoryID UUID
}

// Key returns KeyRemoveRaftVoter.
func (*RemoveRaftVoterRequest) Key() Key { return KeyRemoveRaftVoter }

// Default sets Kafka's defaults.
func (r *RemoveRaftVoterRequest) Default() { *r = RemoveRaftVoterRequest{} }

func (r *RemoveRaftVoterRequest) visit(v *visitor) {
	v.nullStr(&r.ClusterID)
	v.int32(&r.VoterID)
	v.uuid(&r.VoterDirectoryID)
	v.tags()
}

// RemoveRaftVoterResponse is the response to a RemoveRaftVoterRequest.
type RemoveRaftVoterResponse struct {
	ThrottleTimeMs int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
}

// Key returns KeyRemoveRaftVoter.
func (*RemoveRaftVoterResponse) Key() Key { return KeyRemoveRaftVoter }

// Default sets Kafka's defaults.
func (r *RemoveRaftVoterResponse) Default() { *r = RemoveRaftVoterResponse{} }

func (r *RemoveRaftVoterResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	v.tags()
}
