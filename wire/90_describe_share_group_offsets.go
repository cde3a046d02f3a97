package wire

import "encoding/binary"

// TagShareDetails is the tag of StreamBus's own fields. A group of a request has it, empty, to ask for ShareDetails in
// the partitions of the response. It is far above Kafka's tags, and a broker that does not know it skips it.
const TagShareDetails = 10000

// ShareDetails is what StreamBus knows of a share partition beyond its lag. It is encoded as its fields, in order.
type ShareDetails struct {
	OldestAgeMs int64 // of the oldest unfinished record; -1 if unknown
	Retrying    int64 // offsets that wait for another attempt
	Dead        int64 // offsets that wait for their dead letters
	Lost        int64 // offsets that were deleted before they were finished
}

// Field returns the content of the tagged field.
func (d ShareDetails) Field() []byte {
	field, _ := binary.Append(nil, binary.BigEndian, d) // it has a fixed size
	return field
}

// ParseShareDetails reverses Field. It ignores what a later release appends.
func ParseShareDetails(field []byte) (d ShareDetails, ok bool) {
	_, err := binary.Decode(field, binary.BigEndian, &d)
	return d, err == nil
}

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
	Details []byte                                  // TagShareDetails; nil if absent
}

func (g *DescribeShareGroupOffsetsRequestGroup) visit(v *visitor) {
	v.str(&g.GroupID)
	nullArray(v, &g.Topics, 3, (*DescribeShareGroupOffsetsRequestTopic).visit)
	v.rawTag(TagShareDetails, &g.Details)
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
	Details        []byte // TagShareDetails; nil if absent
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
	v.rawTag(TagShareDetails, &p.Details)
}
