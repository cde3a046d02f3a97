package wire

// AddRaftVoterRequest adds a voter to the metadata quorum (KIP-853).
type AddRaftVoterRequest struct {
	ClusterID        *string
	TimeoutMs        int32
	VoterID          int32
	VoterDirectoryID UUID
	Listeners        []AddRaftVoterRequestListener
	AckWhenCommitted bool // 1+
}

// AddRaftVoterRequestListener is one endpoint of the voter.
type AddRaftVoterRequestListener struct {
	Name string
	Host string
	Port uint16
}

// Key returns KeyAddRaftVoter.
func (*AddRaftVoterRequest) Key() Key { return KeyAddRaftVoter }

// Default sets Kafka's defaults.
func (r *AddRaftVoterRequest) Default() { *r = AddRaftVoterRequest{AckWhenCommitted: true} }

func (r *AddRaftVoterRequest) visit(v *visitor) {
	v.nullStr(&r.ClusterID)
	v.int32(&r.TimeoutMs)
	v.int32(&r.VoterID)
	v.uuid(&r.VoterDirectoryID)
	array(v, &r.Listeners, 5, (*AddRaftVoterRequestListener).visit)
	if v.version >= 1 {
		v.boolean(&r.AckWhenCommitted)
	}
	v.tags()
}

func (l *AddRaftVoterRequestListener) visit(v *visitor) {
	v.str(&l.Name)
	v.str(&l.Host)
	v.uint16(&l.Port)
	v.tags()
}

// AddRaftVoterResponse is the response to an AddRaftVoterRequest.
type AddRaftVoterResponse struct {
	ThrottleTimeMs int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
}

// Key returns KeyAddRaftVoter.
func (*AddRaftVoterResponse) Key() Key { return KeyAddRaftVoter }

// Default sets Kafka's defaults.
func (r *AddRaftVoterResponse) Default() { *r = AddRaftVoterResponse{} }

func (r *AddRaftVoterResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	v.tags()
}
