package wire

// WriteTxnMarkersRequest is sent by a transaction coordinator to partition leaders, and by tools to abort a hanging
// transaction (KIP-664).
type WriteTxnMarkersRequest struct {
	Markers []WriteTxnMarkersRequestMarker

	// Number is the coordinator's request sequence number, by which a leader recognizes a delayed marker; 0 if unused.
	// It is a StreamBus extension that other brokers skip.
	Number int64
}

// WriteTxnMarkersRequestMarker ends one transaction in some partitions.
type WriteTxnMarkersRequestMarker struct {
	ProducerID         int64
	ProducerEpoch      int16
	TransactionResult  bool // true commits
	Topics             []WriteTxnMarkersRequestTopic
	CoordinatorEpoch   int32
	TransactionVersion int8 // 2+; of the transaction: 0 and 1, or 2 (KIP-1228)
}

// WriteTxnMarkersRequestTopic is one topic of a marker.
type WriteTxnMarkersRequestTopic struct {
	Name             string
	PartitionIndexes []int32
}

// Key returns KeyWriteTxnMarkers.
func (*WriteTxnMarkersRequest) Key() Key { return KeyWriteTxnMarkers }

// Default sets Kafka's defaults.
func (r *WriteTxnMarkersRequest) Default() { *r = WriteTxnMarkersRequest{} }

func (r *WriteTxnMarkersRequest) visit(v *visitor) {
	array(v, &r.Markers, 17, (*WriteTxnMarkersRequestMarker).visit)
	v.tagsOf(r)
}

// tagNumber is far above Kafka's tags.
const tagNumber = 100

func (*WriteTxnMarkersRequest) tagEnd() uint32 { return tagNumber + 1 }

func (r *WriteTxnMarkersRequest) sends(tag uint32) bool {
	return tag == tagNumber && r.Number != 0
}

func (r *WriteTxnMarkersRequest) visitTag(tag uint32, v *visitor) bool {
	if tag != tagNumber {
		return false
	}
	v.int64(&r.Number)
	return true
}

func (m *WriteTxnMarkersRequestMarker) visit(v *visitor) {
	v.int64(&m.ProducerID)
	v.int16(&m.ProducerEpoch)
	v.boolean(&m.TransactionResult)
	array(v, &m.Topics, 3, (*WriteTxnMarkersRequestTopic).visit)
	v.int32(&m.CoordinatorEpoch)
	if v.version >= 2 {
		v.int8(&m.TransactionVersion)
	}
	v.tags()
}

func (t *WriteTxnMarkersRequestTopic) visit(v *visitor) {
	v.str(&t.Name)
	v.int32s(&t.PartitionIndexes)
	v.tags()
}

// WriteTxnMarkersResponse is the response to a WriteTxnMarkersRequest.
type WriteTxnMarkersResponse struct {
	Markers []WriteTxnMarkersResponseMarker
}

// WriteTxnMarkersResponseMarker is the result for one marker.
type WriteTxnMarkersResponseMarker struct {
	ProducerID int64
	Topics     []WriteTxnMarkersResponseTopic
}

// WriteTxnMarkersResponseTopic is one topic of a marker.
type WriteTxnMarkersResponseTopic struct {
	Name       string
	Partitions []WriteTxnMarkersResponsePartition
}

// WriteTxnMarkersResponsePartition is one partition of a marker.
type WriteTxnMarkersResponsePartition struct {
	PartitionIndex int32
	ErrorCode      ErrorCode
}

// Key returns KeyWriteTxnMarkers.
func (*WriteTxnMarkersResponse) Key() Key { return KeyWriteTxnMarkers }

// Default sets Kafka's defaults.
func (r *WriteTxnMarkersResponse) Default() { *r = WriteTxnMarkersResponse{} }

func (r *WriteTxnMarkersResponse) visit(v *visitor) {
	array(v, &r.Markers, 10, (*WriteTxnMarkersResponseMarker).visit)
	v.tags()
}

func (m *WriteTxnMarkersResponseMarker) visit(v *visitor) {
	v.int64(&m.ProducerID)
	array(v, &m.Topics, 3, (*WriteTxnMarkersResponseTopic).visit)
	v.tags()
}

func (t *WriteTxnMarkersResponseTopic) visit(v *visitor) {
	v.str(&t.Name)
	array(v, &t.Partitions, 7, (*WriteTxnMarkersResponsePartition).visit)
	v.tags()
}

func (p *WriteTxnMarkersResponsePartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	v.code(&p.ErrorCode)
	v.tags()
}
