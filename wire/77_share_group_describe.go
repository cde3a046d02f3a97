package wire

// ShareGroupDescribeRequest asks a coordinator for share groups and their members. For a group of another type it
// returns GROUP_ID_NOT_FOUND.
type ShareGroupDescribeRequest struct {
	GroupIDs                    []string
	IncludeAuthorizedOperations bool
}

// Key returns KeyShareGroupDescribe.
func (*ShareGroupDescribeRequest) Key() Key { return KeyShareGroupDescribe }

// Default sets Kafka's defaults.
func (r *ShareGroupDescribeRequest) Default() { *r = ShareGroupDescribeRequest{} }

func (r *ShareGroupDescribeRequest) visit(v *visitor) {
	v.strs(&r.GroupIDs)
	v.boolean(&r.IncludeAuthorizedOperations)
	v.tags()
}

// ShareGroupDescribeResponse is the response to a ShareGroupDescribeRequest.
type ShareGroupDescribeResponse struct {
	ThrottleTimeMs int32
	Groups         []ShareGroupDescribeResponseGroup
}

// ShareGroupDescribeResponseGroup is one group. GroupState is Empty, Stable or Dead.
type ShareGroupDescribeResponseGroup struct {
	ErrorCode            ErrorCode
	ErrorMessage         *string
	GroupID              string
	GroupState           string
	GroupEpoch           int32
	AssignmentEpoch      int32
	AssignorName         string
	Members              []ShareGroupDescribeResponseMember
	AuthorizedOperations int32 // a bit field
}

// ShareGroupDescribeResponseMember is one member of a group.
type ShareGroupDescribeResponseMember struct {
	MemberID             string
	RackID               *string
	MemberEpoch          int32
	ClientID             string
	ClientHost           string
	SubscribedTopicNames []string
	Assignment           ConsumerGroupDescribeResponseAssignment
}

// Key returns KeyShareGroupDescribe.
func (*ShareGroupDescribeResponse) Key() Key { return KeyShareGroupDescribe }

// Default sets Kafka's defaults.
func (r *ShareGroupDescribeResponse) Default() { *r = ShareGroupDescribeResponse{} }

func (r *ShareGroupDescribeResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	array(v, &r.Groups, 20, (*ShareGroupDescribeResponseGroup).visit)
	v.tags()
}

// Default sets Kafka's defaults.
func (g *ShareGroupDescribeResponseGroup) Default() {
	*g = ShareGroupDescribeResponseGroup{AuthorizedOperations: NoAuthorizedOperations}
}

func (g *ShareGroupDescribeResponseGroup) visit(v *visitor) {
	v.code(&g.ErrorCode)
	v.nullStr(&g.ErrorMessage)
	v.str(&g.GroupID)
	v.str(&g.GroupState)
	v.int32(&g.GroupEpoch)
	v.int32(&g.AssignmentEpoch)
	v.str(&g.AssignorName)
	array(v, &g.Members, 12, (*ShareGroupDescribeResponseMember).visit)
	v.int32(&g.AuthorizedOperations)
	v.tags()
}

func (m *ShareGroupDescribeResponseMember) visit(v *visitor) {
	v.str(&m.MemberID)
	v.nullStr(&m.RackID)
	v.int32(&m.MemberEpoch)
	v.str(&m.ClientID)
	v.str(&m.ClientHost)
	v.strs(&m.SubscribedTopicNames)
	m.Assignment.visit(v)
	v.tags()
}
