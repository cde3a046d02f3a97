package wire

// DeleteGroupsRequest deletes groups that have no members, with their offsets.
type DeleteGroupsRequest struct {
	GroupIDs []string // Kafka's GroupsNames
}

// Key returns KeyDeleteGroups.
func (*DeleteGroupsRequest) Key() Key { return KeyDeleteGroups }

// Default sets Kafka's defaults.
func (r *DeleteGroupsRequest) Default() { *r = DeleteGroupsRequest{} }

func (r *DeleteGroupsRequest) visit(v *visitor) {
	v.strs(&r.GroupIDs)
	v.tags()
}

// DeleteGroupsResponse is the response to a DeleteGroupsRequest.
type DeleteGroupsResponse struct {
	ThrottleTimeMs int32
	Results        []DeleteGroupsResponseResult
}

// DeleteGroupsResponseResult is the result for one group.
type DeleteGroupsResponseResult struct {
	GroupID      string
	ErrorCode    ErrorCode
	ErrorMessage *string // 3+
}

// Key returns KeyDeleteGroups.
func (*DeleteGroupsResponse) Key() Key { return KeyDeleteGroups }

// Default sets Kafka's defaults.
func (r *DeleteGroupsResponse) Default() { *r = DeleteGroupsResponse{} }

func (r *DeleteGroupsResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	array(v, &r.Results, 4, (*DeleteGroupsResponseResult).visit)
	v.tags()
}

func (r *DeleteGroupsResponseResult) visit(v *visitor) {
	v.str(&r.GroupID)
	v.code(&r.ErrorCode)
	if v.version >= 3 {
		v.nullStr(&r.ErrorMessage)
	}
	v.tags()
}
