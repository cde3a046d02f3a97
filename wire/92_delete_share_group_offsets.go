package wire

// DeleteShareGroupOffsetsRequest deletes an empty share group's state for whole topics.
type DeleteShareGroupOffsetsRequest struct {
	GroupID string
	Topics  []DeleteShareGroupOffsetsRequestTopic
}

// Key returns KeyDeleteShareGroupOffsets.
func (*DeleteShareGroupOffsetsRequest) Key() Key { return KeyDeleteShareGroupOffsets }

// Default sets Kafka's defaults.
func (r *DeleteShareGroupOffsetsRequest) Default() { *r = DeleteShareGroupOffsetsRequest{} }

func (r *DeleteShareGroupOffsetsRequest) visit(v *visitor) {
	v.str(&r.GroupID)
	array(v, &r.Topics, 2, (*DeleteShareGroupOffsetsRequestTopic).visit)
	v.tags()
}

// DeleteShareGroupOffsetsRequestTopic names one topic.
type DeleteShareGroupOffsetsRequestTopic struct {
	Name string
}

func (t *DeleteShareGroupOffsetsRequestTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.tags()
}

// DeleteShareGroupOffsetsResponse is the response to a DeleteShareGroupOffsetsRequest.
type DeleteShareGroupOffsetsResponse struct {
	ThrottleTimeMs int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
	Topics         []DeleteShareGroupOffsetsResponseTopic
}

// Key returns KeyDeleteShareGroupOffsets.
func (*DeleteShareGroupOffsetsResponse) Key() Key { return KeyDeleteShareGroupOffsets }

// Default sets Kafka's defaults.
func (r *DeleteShareGroupOffsetsResponse) Default() { *r = DeleteShareGroupOffsetsResponse{} }

func (r *DeleteShareGroupOffsetsResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	array(v, &r.Topics, 21, (*DeleteShareGroupOffsetsResponseTopic).visit)
	v.tags()
}

// DeleteShareGroupOffsetsResponseTopic is the result for one topic.
type DeleteShareGroupOffsetsResponseTopic struct {
	Name         string
	TopicID      UUID
	ErrorCode    ErrorCode
	ErrorMessage *string
}

func (t *DeleteShareGroupOffsetsResponseTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.uuid(&t.TopicID)
	v.code(&t.ErrorCode)
	v.nullStr(&t.ErrorMessage)
	v.tags()
}
