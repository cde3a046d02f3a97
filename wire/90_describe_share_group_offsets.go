package wire

// DescribeShareGroupOffsetsRequest asks a coordinator for the start offsets of share groups.
type DescribeShareGroupOffsetsRequest struct {
	Groups []DescribeShareGroupOffsetsRequestGroup
}

// Key returns KeyDescribeShareGroupOffsets.
func (*DescribeShareGroupOffsetsRequest) Key() Key { return KeyDescribeShareGroupOffsets }

// Default sets Kafka's defaults.
func (r *DescribeShareGroupOffsetsRequest) Default() { *r = DescribeShareGroupOffsetsRequest{} }

func (r *DescribeShareGroupOffsetsRequest) visit(v *visitor) {
	array(v, &r.Groups, 3, (*DescribeShareGroupOffsetsRequestGroup).visit)
	v.tags()
}

// DescribeShareGroupOffsetsRequestGroup is one group.
type DescribeShareGroupOffsetsRequestGroup struct {
	GroupID string
	Topics  []DescribeShareGroupOffsetsRequestTopic // nil means all
}

func (g *DescribeShareGroupOffsetsRequestGroup) visit(v *visitor) {
	v.str(&g.GroupID)
	nullArray(v, &g.Topics, 3, (*DescribeShareGroupOffsetsRequestTopic).visit)
	v.tags()
}

// DescribeShareGroupOffsetsRequestTopic lists partitions of one topic.
type DescribeShareGroupOffsetsRequestTopic struct {
	Name       string
	Partitions []int32
}

func (t *DescribeShareGroupOffsetsRequestTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.int32s(&t.Partitions)
	v.tags()
}

// DescribeShareGroupOffsetsResponse is the response to a DescribeShareGroupOffsetsRequest.
type DescribeShareGroupOffsetsResponse struct {
	ThrottleTimeMs int32
	Groups         []DescribeShareGroupOffsetsResponseGroup
}

// Key returns KeyDescribeShareGroupOffsets.
func (*DescribeShareGroupOffsetsResponse) Key() Key { return KeyDescribeShareGroupOffsets }

// Default sets Kafka's defaults.
func (r *DescribeShareGroupOffsetsResponse) Default() { *r = DescribeShareGroupOffsetsResponse{} }

func (r *DescribeShareGroupOffsetsResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	array(v, &r.Groups, 6, (*DescribeShareGroupOffsetsResponseGroup).visit)
	v.tags()
}

// DescribeShareGroupOffsetsResponseGroup is one group.
type DescribeShareGroupOffsetsResponseGroup struct {
	GroupID      string
	Topics       []DescribeShareGroupOffsetsResponseTopic
	ErrorCode    ErrorCode
	ErrorMessage *string
}

func (g *DescribeShareGroupOffsetsResponseGroup) visit(v *visitor) {
	v.str(&g.GroupID)
	array(v, &g.Topics, 19, (*DescribeShareGroupOffsetsResponseTopic).visit)
	v.code(&g.ErrorCode)
	v.nullStr(&g.ErrorMessage)
	v.tags()
}

// DescribeShareGroupOffsetsResponseTopic is one topic.
type DescribeShareGroupOffsetsResponseTopic struct {
	Name       string
	TopicID    UUID
	Partitions []DescribeShareGroupOffsetsResponsePartition
}

func (t *DescribeShareGroupOffsetsResponseTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.uuid(&t.TopicID)
	array(v, &t.Partitions, 20, (*DescribeShareGroupOffsetsResponsePartition).visit)
	v.tags()
}

// DescribeShareGroupOffsetsResponsePartition is one share partition.
type DescribeShareGroupOffsetsResponsePartition struct {
	PartitionIndex int32
	StartOffset    int64 // -1 if the group has none
	LeaderEpoch    int32
	Lag            int64 // 1+; -1 if unknown
	ErrorCode      ErrorCode
	ErrorMessage   *string
}

// Default sets Kafka's defaults.
func (p *DescribeShareGroupOffsetsResponsePartition) Default() {
	*p = DescribeShareGroupOffsetsResponsePartition{Lag: -1}
}

func (p *DescribeShareGroupOffsetsResponsePartition) visit(v *visitor) {
	if v.decoding {
		p.Default()
	}
	v.int32(&p.PartitionIndex)
	v.int64(&p.StartOffset)
	v.int32(&p.LeaderEpoch)
	if v.version >= 1 {
		v.int64(&p.Lag)
	}
	v.code(&p.ErrorCode)
	v.nullStr(&p.ErrorMessage)
	v.tags()
}
