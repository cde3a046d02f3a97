package wire

// ShareAcknowledgeRequest acknowledges records of a share group within a session that ShareFetch opened.
type ShareAcknowledgeRequest struct {
	GroupID           *string
	MemberID          *string
	ShareSessionEpoch int32
	IsRenewAck        bool // 2+; the request may renew locks
	Topics            []ShareRequestTopic
}

// Key returns KeyShareAcknowledge.
func (*ShareAcknowledgeRequest) Key() Key { return KeyShareAcknowledge }

// Default sets Kafka's defaults.
func (r *ShareAcknowledgeRequest) Default() { *r = ShareAcknowledgeRequest{} }

func (r *ShareAcknowledgeRequest) visit(v *visitor) {
	v.nullStr(&r.GroupID)
	v.nullStr(&r.MemberID)
	v.int32(&r.ShareSessionEpoch)
	if v.version >= 2 {
		v.boolean(&r.IsRenewAck)
	}
	array(v, &r.Topics, 18, (*ShareRequestTopic).visit)
	v.tags()
}

// ShareAcknowledgeResponse is the response to a ShareAcknowledgeRequest. Kafka calls Topics Responses.
type ShareAcknowledgeResponse struct {
	ThrottleTimeMs           int32
	ErrorCode                ErrorCode
	ErrorMessage             *string
	AcquisitionLockTimeoutMs int32 // 2+
	Topics                   []ShareAcknowledgeResponseTopic
	NodeEndpoints            []NodeEndpoint // of the leaders in CurrentLeader
}

// ShareAcknowledgeResponseTopic is one topic of a ShareAcknowledgeResponse.
type ShareAcknowledgeResponseTopic struct {
	TopicID    UUID
	Partitions []ShareAcknowledgeResponsePartition
}

// ShareAcknowledgeResponsePartition is the result for one partition.
type ShareAcknowledgeResponsePartition struct {
	PartitionIndex int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
	CurrentLeader  LeaderIDAndEpoch // as in ShareFetchResponsePartition
}

// Key returns KeyShareAcknowledge.
func (*ShareAcknowledgeResponse) Key() Key { return KeyShareAcknowledge }

// Default sets Kafka's defaults.
func (r *ShareAcknowledgeResponse) Default() { *r = ShareAcknowledgeResponse{} }

func (r *ShareAcknowledgeResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	if v.version >= 2 {
		v.int32(&r.AcquisitionLockTimeoutMs)
	}
	array(v, &r.Topics, 18, (*ShareAcknowledgeResponseTopic).visit)
	array(v, &r.NodeEndpoints, 11, (*NodeEndpoint).visit)
	v.tags()
}

func (t *ShareAcknowledgeResponseTopic) visit(v *visitor) {
	v.uuid(&t.TopicID)
	array(v, &t.Partitions, 17, (*ShareAcknowledgeResponsePartition).visit)
	v.tags()
}

func (p *ShareAcknowledgeResponsePartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	v.code(&p.ErrorCode)
	v.nullStr(&p.ErrorMessage)
	p.CurrentLeader.visit(v)
	v.tags()
}
