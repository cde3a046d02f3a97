package wire

import (
	"fmt"
	"math"

	"github.com/streambus/streambus/wire/prim"
)

// Special values of ShareSessionEpoch.
const (
	ShareSessionOpen  = 0
	ShareSessionClose = -1
)

// Values of ShareFetchRequest.ShareAcquireMode (KIP-1206).
const (
	AcquireBatchOptimized = 0 // MaxRecords is rounded up to the end of a batch
	AcquireRecordLimit    = 1 // MaxRecords is exact
)

// Values of AcknowledgementBatch.AcknowledgeTypes.
const (
	AcknowledgeGap     = 0 // the offset holds no record
	AcknowledgeAccept  = 1
	AcknowledgeRelease = 2
	AcknowledgeReject  = 3
	AcknowledgeRenew   = 4 // 2+ (KIP-1222)
)

// ShareFetchRequest acknowledges records of a share group and acquires more (KIP-932).
type ShareFetchRequest struct {
	GroupID           *string
	MemberID          *string
	ShareSessionEpoch int32
	MaxWaitMs         int32
	MinBytes          int32
	MaxBytes          int32
	MaxRecords        int32
	BatchSize         int32 // the preferred number of records in an acquired range
	ShareAcquireMode  int8  // 2+
	IsRenewAck        bool  // 2+; the request renews locks and fetches nothing
	Topics            []ShareRequestTopic
	// ForgottenTopicsData lists the partitions to remove from the session.
	ForgottenTopicsData []ShareForgottenTopic
}

// ShareRequestTopic is one topic of a ShareFetchRequest or ShareAcknowledgeRequest.
type ShareRequestTopic struct {
	TopicID    UUID
	Partitions []ShareRequestPartition
}

// ShareRequestPartition is one partition with its acknowledgements. A ShareFetchRequest adds it to the session.
type ShareRequestPartition struct {
	PartitionIndex         int32
	AcknowledgementBatches []AcknowledgementBatch
}

// AcknowledgementBatch acknowledges an inclusive range of offsets, with one type for all or one type for each.
type AcknowledgementBatch struct {
	FirstOffset      int64
	LastOffset       int64
	AcknowledgeTypes []int8
}

// ShareForgottenTopic lists partitions of one topic that leave the session.
type ShareForgottenTopic struct {
	TopicID    UUID
	Partitions []int32
}

// Key returns KeyShareFetch.
func (*ShareFetchRequest) Key() Key { return KeyShareFetch }

// Default sets Kafka's defaults.
func (r *ShareFetchRequest) Default() { *r = ShareFetchRequest{MaxBytes: math.MaxInt32} }

func (r *ShareFetchRequest) visit(v *visitor) {
	v.nullStr(&r.GroupID)
	v.nullStr(&r.MemberID)
	v.int32(&r.ShareSessionEpoch)
	v.int32(&r.MaxWaitMs)
	v.int32(&r.MinBytes)
	v.int32(&r.MaxBytes)
	v.int32(&r.MaxRecords)
	v.int32(&r.BatchSize)
	if v.version >= 2 {
		v.int8(&r.ShareAcquireMode)
		v.boolean(&r.IsRenewAck)
	}
	array(v, &r.Topics, 18, (*ShareRequestTopic).visit)
	array(v, &r.ForgottenTopicsData, 18, (*ShareForgottenTopic).visit)
	v.tags()
}

func (t *ShareRequestTopic) visit(v *visitor) {
	v.uuid(&t.TopicID)
	array(v, &t.Partitions, 6, (*ShareRequestPartition).visit)
	v.tags()
}

func (p *ShareRequestPartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	array(v, &p.AcknowledgementBatches, 18, (*AcknowledgementBatch).visit)
	v.tags()
}

func (b *AcknowledgementBatch) visit(v *visitor) {
	v.int64(&b.FirstOffset)
	v.int64(&b.LastOffset)
	v.int8s(&b.AcknowledgeTypes)
	v.tags()
}

func (t *ShareForgottenTopic) visit(v *visitor) {
	v.uuid(&t.TopicID)
	v.int32s(&t.Partitions)
	v.tags()
}

// ShareFetchResponse is the response to a ShareFetchRequest. AppendShareFetchFrame encodes it without copying the
// records. Kafka calls Topics Responses.
type ShareFetchResponse struct {
	ThrottleTimeMs           int32
	ErrorCode                ErrorCode
	ErrorMessage             *string
	AcquisitionLockTimeoutMs int32
	Topics                   []ShareFetchResponseTopic
	NodeEndpoints            []NodeEndpoint // of the leaders in CurrentLeader
}

// ShareFetchResponseTopic is one topic of a ShareFetchResponse.
type ShareFetchResponseTopic struct {
	TopicID    UUID
	Partitions []ShareFetchResponsePartition
}

// ShareFetchResponsePartition is one partition of a ShareFetchResponse.
type ShareFetchResponsePartition struct {
	PartitionIndex          int32
	ErrorCode               ErrorCode // of the fetch
	ErrorMessage            *string
	AcknowledgeErrorCode    ErrorCode
	AcknowledgeErrorMessage *string
	CurrentLeader           LeaderIDAndEpoch // clients read it only with a leadership error; -1 is unknown

	// Records holds the record batches, as a view when decoded. The encoder sends nil as an empty set.
	Records []byte

	// RecordsSize, if not 0, is the total size of the spans to be spliced in at this partition's Cut. Records must then
	// be empty. Decoding leaves it 0.
	RecordsSize int

	AcquiredRecords []AcquiredRecords
}

// AcquiredRecords is an inclusive range of offsets that the member has locked.
type AcquiredRecords struct {
	FirstOffset   int64
	LastOffset    int64
	DeliveryCount int16
}

// Key returns KeyShareFetch.
func (*ShareFetchResponse) Key() Key { return KeyShareFetch }

// Default sets Kafka's defaults.
func (r *ShareFetchResponse) Default() { *r = ShareFetchResponse{} }

// AppendShareFetchFrame is AppendFetchFrame for a ShareFetchResponse. A partition has one Cut however many spans hold
// its records: they all go before buf[At], in order.
func AppendShareFetchFrame(dst []byte, cuts []Cut, correlationID int32, r *ShareFetchResponse, version int16) ([]byte, []Cut) {
	mustSupport(KeyShareFetch, version)
	start, next := len(dst), len(cuts)
	v := visitors.Get().(*visitor)
	v.version, v.flexible, v.splicing, v.cuts = version, true, true, cuts
	v.dst = AppendResponseHeader(append(dst, 0, 0, 0, 0), KeyShareFetch, version, correlationID)
	r.visit(v)
	dst, cuts = v.dst, v.cuts
	v.recycle()
	spliced := 0
	for i := range r.Topics {
		for j := range r.Topics[i].Partitions {
			if size := r.Topics[i].Partitions[j].RecordsSize; size > 0 {
				cuts[next].Topic, cuts[next].Partition = i, j
				next++
				spliced += size
			}
		}
	}
	putSize(dst[start:], spliced)
	return dst, cuts
}

func (r *ShareFetchResponse) visit(v *visitor) {
	v.int32(&r.ThrottleTimeMs)
	v.code(&r.ErrorCode)
	v.nullStr(&r.ErrorMessage)
	v.int32(&r.AcquisitionLockTimeoutMs)
	array(v, &r.Topics, 18, (*ShareFetchResponseTopic).visit)
	array(v, &r.NodeEndpoints, 11, (*NodeEndpoint).visit)
	v.tags()
}

func (t *ShareFetchResponseTopic) visit(v *visitor) {
	v.uuid(&t.TopicID)
	array(v, &t.Partitions, 22, (*ShareFetchResponsePartition).visit)
	v.tags()
}

func (p *ShareFetchResponsePartition) visit(v *visitor) {
	v.int32(&p.PartitionIndex)
	v.code(&p.ErrorCode)
	v.nullStr(&p.ErrorMessage)
	v.code(&p.AcknowledgeErrorCode)
	v.nullStr(&p.AcknowledgeErrorMessage)
	p.CurrentLeader.visit(v)
	p.visitRecords(v)
	array(v, &p.AcquiredRecords, 19, (*AcquiredRecords).visit)
	v.tags()
}

func (p *ShareFetchResponsePartition) visitRecords(v *visitor) {
	switch {
	case v.decoding:
		p.Records = v.r.BytesView(true, true) // Kafka 4.1 sends null
	case p.RecordsSize == 0:
		v.bytes(&p.Records)
	case p.RecordsSize < 0 || len(p.Records) > 0 || !v.splicing && !v.measuring:
		panic(fmt.Sprintf("wire: share fetch response partition %d: RecordsSize is %d, with %d bytes of Records; "+
			"set one of them, and splice with AppendShareFetchFrame", p.PartitionIndex, p.RecordsSize, len(p.Records)))
	default:
		v.dst = prim.AppendLen(v.dst, p.RecordsSize, true)
		v.cuts = append(v.cuts, Cut{At: len(v.dst), Size: p.RecordsSize})
	}
}

func (a *AcquiredRecords) visit(v *visitor) {
	v.int64(&a.FirstOffset)
	v.int64(&a.LastOffset)
	v.int16(&a.DeliveryCount)
	v.tags()
}

func (l *LeaderIDAndEpoch) visit(v *visitor) {
	v.int32(&l.LeaderID)
	v.int32(&l.LeaderEpoch)
	v.tags()
}

func (e *NodeEndpoint) visit(v *visitor) {
	v.int32(&e.NodeID)
	v.str(&e.Host)
	v.int32(&e.Port)
	v.nullStr(&e.Rack)
	v.tags()
}
