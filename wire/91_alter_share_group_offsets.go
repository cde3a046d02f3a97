package wire

// AlterShareGroupOffsetsRequest resets start offsets of an empty share group.
type AlterShareGroupOffsetsRequest struct {
	GroupID string
	Topics  []AlterShareGroupOffsetsRequestTopic
}

// Key returns KeyAlterShareGroupOffsets.
func (*AlterShareGroupOffsetsRequest) Key() Key { return KeyAlterShareGroupOffsets }

// Default sets Kafka's defaults.
func (r *AlterShareGroupOffsetsRequest) Default() { *r = AlterShareGroupOffsetsRequest{} }

func (r *AlterShareGroupOffsetsRequest) visit(v *visitor) {
	v.str(&r.GroupID)
	array(v, &r.Topics, 3, (*AlterShareGroupOffsetsRequestTopic).visit)
	v.tags()
}

// AlterShareGroupOffsetsRequestTopic is one topic.
type AlterShareGroupOffsetsRequestTopic struct {
	Name       string
	Partitions []AlterShareGroupOffsetsRequestPartition
}

func (t *AlterShareGroupOffsetsRequestTopic) visit(v *visitor) {
	v.str(&t.Name)
	array(v, &t.Partitions, 13, (*AlterShareGroupOffsetsRequestPartition).visit)
	v.tags()
}

// AlterShareGroupOffsetsRequestPartition is one partition with its new start offset.
type AlterShareGroupOffsetsRequestPartition struct {
	PartitionIndex int32
	StartOffset    int64
}

func (p *AlterShareGroupOffsetsRequestPartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	v.int64(&p.StartOffset)
	v.tags()
}

// AlterShareGroupOffsetsResponse is the response to an AlterShareGroupOffsetsRequest.
type AlterShareGroupOffsetsResponse struct {
	ThrottleTimeMs int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
	Topics         []AlterShareGroupOffsetsResponseTopic
}

// Key returns KeyAlterShareGroupOffsets.
func (*AlterShareGroupOffsetsResponse) Key() Key { return KeyAlterShareGroupOffsets }

// Default sets Kafka's defaults.
func (r *AlterShareGroupOffsetsResponse) Default() { *r = AlterShareGroupOffsetsResponse{} }

func (r *AlterShareGroupOffsetsResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	array(v, &r.Topics, 19, (*AlterShareGroupOffsetsResponseTopic).visit)
	v.tags()
}

// AlterShareGroupOffsetsResponseTopic is one topic.
type AlterShareGroupOffsetsResponseTopic struct {
	Name       string
	TopicID    UUID
	Partitions []AlterShareGroupOffsetsResponsePartition
}

func (t *AlterShareGroupOffsetsResponseTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.uuid(&t.TopicID)
	array(v, &t.Partitions, 8, (*AlterShareGroupOffsetsResponsePartition).visit)
	v.tags()
}

// AlterShareGroupOffsetsResponsePartition is the result for one partition.
type AlterShareGroupOffsetsResponsePartition struct {
	PartitionIndex int32
	ErrorCode      ErrorCode
	ErrorMessage   *string
}

func (p *AlterShareGroupOffsetsResponsePartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	v.code(&p.ErrorCode)
	v.nullStr(&p.ErrorMessage)
	v.tags()
}
