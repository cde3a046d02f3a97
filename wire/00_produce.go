package wire

import (
	"math"

	"github.com/streambus/streambus/wire/prim"
)

// ProduceRequest appends record batches to partitions. Its codec is hand-written: names, the transactional ID and
// records are views of the body, and decoding into a reused struct allocates nothing.
//
// Versions 0 to 2, which use older message formats, are not supported. Kafka calls Topics TopicData and Partitions
// PartitionData.
type ProduceRequest struct {
	TransactionalID []byte // a view; nil is null
	Acks            int16  // -1 all in-sync replicas, 1 the leader, 0 no response
	TimeoutMs       int32
	Topics          []ProduceRequestTopic

	held held
}

// ProduceRequestTopic is one topic of a ProduceRequest.
type ProduceRequestTopic struct {
	Name       []byte // 3 to 12; a view
	TopicID    UUID   // 13+ (KIP-516)
	Partitions []ProduceRequestPartition
}

// ProduceRequestPartition is one partition of a ProduceRequest.
type ProduceRequestPartition struct {
	PartitionIndex int32  // Kafka's Index
	Records        []byte // record batches, opaque here; a view; nil is null
}

// Key returns KeyProduce.
func (*ProduceRequest) Key() Key { return KeyProduce }

// Default sets Kafka's defaults, keeping capacity like Reset.
func (r *ProduceRequest) Default() { r.Reset() }

// Reset empties the request and drops its views. It keeps the slices' capacity for the next Decode.
func (r *ProduceRequest) Reset() {
	if r.held.over() {
		*r = ProduceRequest{}
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		clear(t.Partitions)
		*t = ProduceRequestTopic{Partitions: kept(t.Partitions)}
	}
	*r = ProduceRequest{Topics: kept(r.Topics), held: r.held}
}

// Decode is like the package's Decode but avoids the visitor pool, for the produce path.
func (r *ProduceRequest) Decode(version int16, body []byte) error {
	_, err := r.DecodeCounted(version, body, math.MaxInt)
	return err
}

// DecodeCounted is like Decode but returns the total number of array elements, or ErrBudget if that exceeds
// maxElements.
func (r *ProduceRequest) DecodeCounted(version int16, body []byte, maxElements int) (elements int, err error) {
	if !KeyProduce.hasCodec(version) {
		return 0, unsupportedError(KeyProduce, version)
	}
	rd := prim.NewBoundedReader(body, maxElements)
	r.Reset()
	r.read(&rd, version)
	if err := rd.End(); err != nil {
		return 0, decodeError(KeyProduce, version, err)
	}
	return rd.Steps(), nil
}

func (r *ProduceRequest) visit(v *visitor) {
	if v.decoding {
		r.read(&v.r, v.version)
		return
	}
	v.dst = r.append(v.dst, v.version)
}

// read fills r, which has been Reset.
func (r *ProduceRequest) read(rd *prim.Reader, version int16) {
	r.readBody(rd, version)
	r.held += held(rd.Charged())
}

func (r *ProduceRequest) readBody(rd *prim.Reader, version int16) {
	flexible := KeyProduce.flexible(version)
	r.TransactionalID = rd.StringView(flexible, true)
	r.Acks = rd.Int16()
	r.TimeoutMs = rd.Int32()
	n := rd.ArrayLen(flexible, false, minOf(flexible, 3, 6))
	r.Topics = resize(rd, r.Topics, n)
	for i := range r.Topics {
		r.Topics[i].read(rd, version, flexible)
		if rd.Failed() {
			return
		}
	}
	if flexible {
		rd.SkipTags()
	}
}

func (t *ProduceRequestTopic) read(rd *prim.Reader, version int16, flexible bool) {
	if version >= 13 {
		t.TopicID = rd.UUID()
	} else {
		t.Name = rd.StringView(flexible, false)
	}
	n := rd.ArrayLen(flexible, false, minOf(flexible, 6, 8))
	t.Partitions = resize(rd, t.Partitions, n)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		p.PartitionIndex = rd.Int32()
		p.Records = rd.BytesView(flexible, true)
		if flexible {
			rd.SkipTags()
		}
		if rd.Failed() {
			return
		}
	}
	if flexible {
		rd.SkipTags()
	}
}

func (r *ProduceRequest) append(dst []byte, version int16) []byte {
	flexible := KeyProduce.flexible(version)
	dst = prim.AppendNullableStringView(dst, r.TransactionalID, flexible)
	dst = prim.AppendInt16(dst, r.Acks)
	dst = prim.AppendInt32(dst, r.TimeoutMs)
	dst = prim.AppendLen(dst, len(r.Topics), flexible)
	for i := range r.Topics {
		t := &r.Topics[i]
		if version >= 13 {
			dst = append(dst, t.TopicID[:]...)
		} else {
			dst = prim.AppendString(dst, t.Name, flexible)
		}
		dst = prim.AppendLen(dst, len(t.Partitions), flexible)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			dst = prim.AppendInt32(dst, p.PartitionIndex)
			dst = prim.AppendNullableBytes(dst, p.Records, flexible)
			dst = appendNoTags(dst, flexible)
		}
		dst = appendNoTags(dst, flexible)
	}
	return appendNoTags(dst, flexible)
}

// ProduceResponse is the response to a ProduceRequest; with Acks 0 there is none. Kafka calls Topics Responses and
// Partitions PartitionResponses.
type ProduceResponse struct {
	Topics         []ProduceResponseTopic
	ThrottleTimeMs int32
	NodeEndpoints  []NodeEndpoint // 10+, tag 0 (KIP-951)

	held held
}

// ProduceResponseTopic is one topic of a ProduceResponse. Name may be a view of the request.
type ProduceResponseTopic struct {
	Name       []byte // 3 to 12
	TopicID    UUID   // 13+
	Partitions []ProduceResponsePartition
}

// ProduceResponsePartition is the result for one partition.
type ProduceResponsePartition struct {
	PartitionIndex  int32 // Kafka's Index
	ErrorCode       ErrorCode
	BaseOffset      int64                        // -1 on error
	LogAppendTimeMs int64                        // -1 unless the topic uses LogAppendTime
	LogStartOffset  int64                        // 5+; -1 unknown
	RecordErrors    []ProduceResponseRecordError // 8+ (KIP-467)
	ErrorMessage    *string                      // 8+
	CurrentLeader   *LeaderIDAndEpoch            // 10+, tag 0; nil is not sent
}

// ProduceResponseRecordError identifies a record that caused its batch to be rejected.
type ProduceResponseRecordError struct {
	BatchIndex             int32
	BatchIndexErrorMessage *string
}

// Key returns KeyProduce.
func (*ProduceResponse) Key() Key { return KeyProduce }

// Default sets Kafka's defaults, keeping capacity like Reset.
func (r *ProduceResponse) Default() { r.Reset() }

// Reset empties the response and keeps the slices' capacity.
func (r *ProduceResponse) Reset() {
	if r.held.over() {
		*r = ProduceResponse{}
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		clear(t.Partitions)
		*t = ProduceResponseTopic{Partitions: kept(t.Partitions)}
	}
	*r = ProduceResponse{Topics: kept(r.Topics), held: r.held}
}

// Default sets Kafka's defaults.
func (p *ProduceResponsePartition) Default() {
	*p = ProduceResponsePartition{LogAppendTimeMs: -1, LogStartOffset: -1}
}

// Append is like the package's Append but avoids the visitor pool, for the produce path.
func (r *ProduceResponse) Append(dst []byte, version int16) []byte {
	mustSupport(KeyProduce, version)
	flexible := KeyProduce.flexible(version)
	dst = prim.AppendLen(dst, len(r.Topics), flexible)
	for i := range r.Topics {
		t := &r.Topics[i]
		if version >= 13 {
			dst = append(dst, t.TopicID[:]...)
		} else {
			dst = prim.AppendString(dst, t.Name, flexible)
		}
		dst = prim.AppendLen(dst, len(t.Partitions), flexible)
		for j := range t.Partitions {
			dst = t.Partitions[j].append(dst, version, flexible)
		}
		dst = appendNoTags(dst, flexible)
	}
	dst = prim.AppendInt32(dst, r.ThrottleTimeMs)
	if version < 10 {
		return appendNoTags(dst, flexible)
	}
	return appendEndpointsTags(dst, r.NodeEndpoints)
}

func (p *ProduceResponsePartition) append(dst []byte, version int16, flexible bool) []byte {
	dst = prim.AppendInt32(dst, p.PartitionIndex)
	dst = prim.AppendInt16(dst, int16(p.ErrorCode))
	dst = prim.AppendInt64(dst, p.BaseOffset)
	dst = prim.AppendInt64(dst, p.LogAppendTimeMs)
	if version >= 5 {
		dst = prim.AppendInt64(dst, p.LogStartOffset)
	}
	if version >= 8 {
		dst = prim.AppendLen(dst, len(p.RecordErrors), flexible)
		for i := range p.RecordErrors {
			e := &p.RecordErrors[i]
			dst = prim.AppendInt32(dst, e.BatchIndex)
			dst = prim.AppendNullableString(dst, e.BatchIndexErrorMessage, flexible)
			dst = appendNoTags(dst, flexible)
		}
		dst = prim.AppendNullableString(dst, p.ErrorMessage, flexible)
	}
	if version < 10 || p.CurrentLeader == nil {
		return appendNoTags(dst, flexible)
	}
	dst = append(dst, 1) // one tag
	return appendLeader(dst, 0, p.CurrentLeader)
}

func (r *ProduceResponse) visit(v *visitor) {
	if v.decoding {
		r.read(&v.r, v.version)
		return
	}
	v.dst = r.Append(v.dst, v.version)
}

// read fills r, which has been Reset.
func (r *ProduceResponse) read(rd *prim.Reader, version int16) {
	r.readBody(rd, version)
	r.held += held(rd.Charged())
}

func (r *ProduceResponse) readBody(rd *prim.Reader, version int16) {
	flexible := KeyProduce.flexible(version)
	r.Topics = resize(rd, r.Topics, rd.ArrayLen(flexible, false, minOf(flexible, 3, 6)))
	for i := range r.Topics {
		r.Topics[i].read(rd, version, flexible)
		if rd.Failed() {
			return
		}
	}
	r.ThrottleTimeMs = rd.Int32()
	r.NodeEndpoints = nil
	if flexible {
		r.NodeEndpoints = readEndpointsTags(rd, version >= 10)
	}
}

func (t *ProduceResponseTopic) read(rd *prim.Reader, version int16, flexible bool) {
	if version >= 13 {
		t.TopicID = rd.UUID()
	} else {
		t.Name = rd.StringView(flexible, false)
	}
	// The smallest partition is version 3's, with 22 bytes. Later versions add fields.
	t.Partitions = resize(rd, t.Partitions, rd.ArrayLen(flexible, false, 22))
	for i := range t.Partitions {
		t.Partitions[i].read(rd, version, flexible)
		if rd.Failed() {
			return
		}
	}
	if flexible {
		rd.SkipTags()
	}
}

func (p *ProduceResponsePartition) read(rd *prim.Reader, version int16, flexible bool) {
	errs := p.RecordErrors
	p.Default()
	p.PartitionIndex = rd.Int32()
	p.ErrorCode = ErrorCode(rd.Int16())
	p.BaseOffset = rd.Int64()
	p.LogAppendTimeMs = rd.Int64()
	if version >= 5 {
		p.LogStartOffset = rd.Int64()
	}
	if version >= 8 {
		p.RecordErrors = resize(rd, errs, rd.ArrayLen(flexible, false, 6))
		for i := range p.RecordErrors {
			e := &p.RecordErrors[i]
			e.BatchIndex = rd.Int32()
			e.BatchIndexErrorMessage = rd.NullableString(flexible)
			if flexible {
				rd.SkipTags()
			}
		}
		p.ErrorMessage = rd.NullableString(flexible)
	}
	if flexible {
		p.readTags(rd, version >= 10)
	}
}

// readTags reads the partition's tag section. known reports whether the version has the CurrentLeader tag.
func (p *ProduceResponsePartition) readTags(rd *prim.Reader, known bool) {
	for n := rd.TagCount(); n > 0; n-- {
		tag, size := rd.Tag()
		outer := rd.Enter(size)
		if tag == 0 && known {
			p.CurrentLeader = readLeader(rd)
		} else {
			rd.Span(size)
		}
		rd.Leave(outer)
	}
}
