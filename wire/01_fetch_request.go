package wire

import (
	"math"

	"github.com/streambus/streambus/wire/prim"
)

// FetchRequest reads record batches from given offsets. Its codec is hand-written: names are views of the body, and
// decoding into a reused struct allocates nothing.
//
// Versions 13+ identify topics by ID. Kafka calls ForgottenTopics ForgottenTopicsData, and Name Topic. Its ReplicaState
// (15+, tag 1) maps to ReplicaID and ReplicaEpoch, so that one field identifies the sender in all versions.
type FetchRequest struct {
	ClusterID       []byte // 12+, tag 0; a view; nil is null
	ReplicaID       int32  // -1 for a consumer, else the follower's node ID
	ReplicaEpoch    int64  // 15+; the follower's broker epoch, -1 unknown (KIP-903)
	MaxWaitMs       int32
	MinBytes        int32
	MaxBytes        int32
	IsolationLevel  int8  // 0 read uncommitted, 1 read committed
	SessionID       int32 // 7+ (KIP-227)
	SessionEpoch    int32 // 7+; -1 no session
	Topics          []FetchRequestTopic
	ForgottenTopics []FetchRequestForgottenTopic // 7+
	RackID          []byte                       // 11+; a view

	held held
}

// FetchRequestTopic is one topic of a FetchRequest.
type FetchRequestTopic struct {
	Name       []byte // 4 to 12; a view
	TopicID    UUID   // 13+ (KIP-516)
	Partitions []FetchRequestPartition
}

// FetchRequestPartition is one partition of a FetchRequest.
type FetchRequestPartition struct {
	PartitionIndex     int32 // Kafka's Partition
	CurrentLeaderEpoch int32 // 9+; -1 unknown (KIP-320)
	FetchOffset        int64
	LastFetchedEpoch   int32 // 12+; -1 none (KIP-595)
	PartitionMaxBytes  int32
	LogStartOffset     int64 // 5+; a follower's, -1 for a consumer
	ReplicaDirectoryID UUID  // 17+, tag 0; set by a quorum voter (KIP-853)
	HighWatermark      int64 // 18+, tag 1; as known to the follower; MaxInt64 unknown (KIP-1166)

	// WindowBytes (17+, tagPipelining) is how many bytes of records the leader may have in flight to a follower beyond
	// FetchOffset. With 0 the leader responds once, from FetchOffset.
	WindowBytes int32

	// HasConsumers (17+, tagConsumers) says that consumers fetch the partition from this follower, so that the leader should
	// send its high watermark without waiting for further records.
	HasConsumers bool

	// HeldOffset (17+, tagHeld) is a follower's receipt: the end of the records that it holds in memory, but has not flushed. It
	// is 0 if the follower sends none.
	HeldOffset int64
}

// tagPipelining is the tag of StreamBus's own partition fields in Fetch requests and responses, which only brokers
// send. It is far above Kafka's tags, and a broker that does not know it skips it.
const tagPipelining = 10000

// tagProducers is the tag of FetchResponseTags.Producers, another StreamBus extension.
const tagProducers = 10001

// tagErased is the tag of FetchResponseTags.Erased, another StreamBus extension.
const tagErased = 10002

// tagReplicated is the tag of FetchResponseTags.Replicated, another StreamBus extension.
const tagReplicated = 10003

// tagConsumers is the tag of FetchRequestPartition.HasConsumers, another StreamBus extension. It has no content.
const tagConsumers = 10004

// tagHeld is the tag of FetchRequestPartition.HeldOffset, another StreamBus extension.
const tagHeld = 10005

// FetchRequestForgottenTopic lists partitions to remove from the fetch session.
type FetchRequestForgottenTopic struct {
	Name       []byte // 7 to 12; a view
	TopicID    UUID   // 13+
	Partitions []int32
}

// Key returns KeyFetch.
func (*FetchRequest) Key() Key { return KeyFetch }

// Default sets Kafka's defaults, keeping capacity like Reset.
func (r *FetchRequest) Default() { r.Reset() }

// Reset sets Kafka's defaults and drops the request's views. It keeps the slices' capacity for the next Decode.
func (r *FetchRequest) Reset() {
	if r.held.over() {
		*r = FetchRequest{}
	}
	for i := range r.Topics {
		t := &r.Topics[i]
		*t = FetchRequestTopic{Partitions: kept(t.Partitions)}
	}
	for i := range r.ForgottenTopics {
		t := &r.ForgottenTopics[i]
		*t = FetchRequestForgottenTopic{Partitions: kept(t.Partitions)}
	}
	*r = FetchRequest{
		ReplicaID:       -1,
		ReplicaEpoch:    -1,
		MaxBytes:        math.MaxInt32,
		SessionEpoch:    -1,
		Topics:          kept(r.Topics),
		ForgottenTopics: kept(r.ForgottenTopics),
		held:            r.held,
	}
}

// Default sets Kafka's defaults.
func (p *FetchRequestPartition) Default() {
	*p = FetchRequestPartition{CurrentLeaderEpoch: -1, LastFetchedEpoch: -1, LogStartOffset: -1, HighWatermark: math.MaxInt64}
}

// Decode is like the package's Decode but avoids the visitor pool, for the fetch path.
func (r *FetchRequest) Decode(version int16, body []byte) error {
	_, err := r.DecodeCounted(version, body, math.MaxInt)
	return err
}

// DecodeCounted is like Decode but returns the total number of array elements, or ErrBudget if that exceeds
// maxElements.
func (r *FetchRequest) DecodeCounted(version int16, body []byte, maxElements int) (elements int, err error) {
	if !KeyFetch.hasCodec(version) {
		return 0, unsupportedError(KeyFetch, version)
	}
	rd := prim.NewBoundedReader(body, maxElements)
	r.Reset()
	r.read(&rd, version)
	if err := rd.End(); err != nil {
		return 0, decodeError(KeyFetch, version, err)
	}
	return rd.Steps(), nil
}

func (r *FetchRequest) visit(v *visitor) {
	if v.decoding {
		r.read(&v.r, v.version)
		return
	}
	v.dst = r.append(v.dst, v.version)
}

// read fills r, which has been Reset.
func (r *FetchRequest) read(rd *prim.Reader, version int16) {
	r.readBody(rd, version)
	r.held += held(rd.Charged())
}

func (r *FetchRequest) readBody(rd *prim.Reader, version int16) {
	flexible := KeyFetch.flexible(version)
	if version < 15 {
		r.ReplicaID = rd.Int32()
	}
	r.MaxWaitMs = rd.Int32()
	r.MinBytes = rd.Int32()
	r.MaxBytes = rd.Int32()
	r.IsolationLevel = rd.Int8()
	if version >= 7 {
		r.SessionID = rd.Int32()
		r.SessionEpoch = rd.Int32()
	}
	r.readTopics(rd, version, flexible)
	if version >= 7 {
		r.readForgotten(rd, version, flexible)
	}
	if version >= 11 {
		r.RackID = rd.StringView(flexible, false)
	}
	if flexible {
		r.readTags(rd, version >= 15)
	}
}

func (r *FetchRequest) readTopics(rd *prim.Reader, version int16, flexible bool) {
	r.Topics = resize(rd, r.Topics, rd.ArrayLen(flexible, false, minOf(flexible, 3, 6)))
	for i := range r.Topics {
		t := &r.Topics[i]
		if version >= 13 {
			t.TopicID = rd.UUID()
		} else {
			t.Name = rd.StringView(flexible, false)
		}
		t.Partitions = resize(rd, t.Partitions, rd.ArrayLen(flexible, false, 16))
		for j := range t.Partitions {
			t.Partitions[j].read(rd, version)
		}
		if flexible {
			rd.SkipTags()
		}
		if rd.Failed() {
			return
		}
	}
}

func (p *FetchRequestPartition) read(rd *prim.Reader, version int16) {
	p.Default()
	p.PartitionIndex = rd.Int32()
	if version >= 9 {
		p.CurrentLeaderEpoch = rd.Int32()
	}
	p.FetchOffset = rd.Int64()
	if version >= 12 {
		p.LastFetchedEpoch = rd.Int32()
	}
	if version >= 5 {
		p.LogStartOffset = rd.Int64()
	}
	p.PartitionMaxBytes = rd.Int32()
	switch {
	case version >= 17:
		p.readTags(rd, version)
	case version >= 12:
		rd.SkipTags()
	}
}

// readTags reads the partition's tag section, which is nearly always empty.
func (p *FetchRequestPartition) readTags(rd *prim.Reader, version int16) {
	for n := rd.TagCount(); n > 0; n-- {
		tag, size := rd.Tag()
		outer := rd.Enter(size)
		switch {
		case tag == 0:
			p.ReplicaDirectoryID = rd.UUID()
		case tag == 1 && version >= 18:
			p.HighWatermark = rd.Int64()
		case tag == tagPipelining:
			p.WindowBytes = rd.Int32()
		case tag == tagConsumers && size == 0:
			p.HasConsumers = true
		case tag == tagHeld:
			p.HeldOffset = rd.Int64()
		default:
			rd.Span(size)
		}
		rd.Leave(outer)
	}
}

func (r *FetchRequest) readForgotten(rd *prim.Reader, version int16, flexible bool) {
	r.ForgottenTopics = resize(rd, r.ForgottenTopics, rd.ArrayLen(flexible, false, minOf(flexible, 3, 6)))
	for i := range r.ForgottenTopics {
		t := &r.ForgottenTopics[i]
		if version >= 13 {
			t.TopicID = rd.UUID()
		} else {
			t.Name = rd.StringView(flexible, false)
		}
		t.Partitions = resize(rd, t.Partitions, rd.ArrayLen(flexible, false, 4))
		for j := range t.Partitions {
			t.Partitions[j] = rd.Int32()
		}
		if flexible {
			rd.SkipTags()
		}
		if rd.Failed() {
			return
		}
	}
}

// readTags reads the request's tag section. state reports whether the version has the ReplicaState tag.
func (r *FetchRequest) readTags(rd *prim.Reader, state bool) {
	for n := rd.TagCount(); n > 0; n-- {
		tag, size := rd.Tag()
		outer := rd.Enter(size)
		switch {
		case tag == 0:
			r.ClusterID = rd.StringView(true, true)
		case tag == 1 && state:
			r.ReplicaID, r.ReplicaEpoch = rd.Int32(), rd.Int64()
			rd.SkipTags()
		default:
			rd.Span(size)
		}
		rd.Leave(outer)
	}
}

func (r *FetchRequest) append(dst []byte, version int16) []byte {
	flexible := KeyFetch.flexible(version)
	if version < 15 {
		dst = prim.AppendInt32(dst, r.ReplicaID)
	}
	dst = prim.AppendInt32(dst, r.MaxWaitMs)
	dst = prim.AppendInt32(dst, r.MinBytes)
	dst = prim.AppendInt32(dst, r.MaxBytes)
	dst = append(dst, byte(r.IsolationLevel))
	if version >= 7 {
		dst = prim.AppendInt32(dst, r.SessionID)
		dst = prim.AppendInt32(dst, r.SessionEpoch)
	}
	dst = prim.AppendLen(dst, len(r.Topics), flexible)
	for i := range r.Topics {
		dst = r.Topics[i].append(dst, version, flexible)
	}
	if version >= 7 {
		dst = prim.AppendLen(dst, len(r.ForgottenTopics), flexible)
		for i := range r.ForgottenTopics {
			dst = r.ForgottenTopics[i].append(dst, version, flexible)
		}
	}
	if version >= 11 {
		dst = prim.AppendString(dst, r.RackID, flexible)
	}
	if !flexible {
		return dst
	}
	return r.appendTags(dst, version)
}

func (r *FetchRequest) appendTags(dst []byte, version int16) []byte {
	at := len(dst)
	dst = append(dst, 0) // tag count, incremented below
	if r.ClusterID != nil {
		dst[at]++
		dst = append(dst, 0)
		dst = insertSize(prim.AppendString(dst, r.ClusterID, true), len(dst))
	}
	if version >= 15 && (r.ReplicaID != -1 || r.ReplicaEpoch != -1) {
		dst[at]++
		dst = append(dst, 1, 4+8+1)
		dst = prim.AppendInt32(dst, r.ReplicaID)
		dst = append(prim.AppendInt64(dst, r.ReplicaEpoch), 0)
	}
	return dst
}

func (t *FetchRequestTopic) append(dst []byte, version int16, flexible bool) []byte {
	if version >= 13 {
		dst = append(dst, t.TopicID[:]...)
	} else {
		dst = prim.AppendString(dst, t.Name, flexible)
	}
	dst = prim.AppendLen(dst, len(t.Partitions), flexible)
	for i := range t.Partitions {
		p := &t.Partitions[i]
		dst = prim.AppendInt32(dst, p.PartitionIndex)
		if version >= 9 {
			dst = prim.AppendInt32(dst, p.CurrentLeaderEpoch)
		}
		dst = prim.AppendInt64(dst, p.FetchOffset)
		if version >= 12 {
			dst = prim.AppendInt32(dst, p.LastFetchedEpoch)
		}
		if version >= 5 {
			dst = prim.AppendInt64(dst, p.LogStartOffset)
		}
		dst = prim.AppendInt32(dst, p.PartitionMaxBytes)
		dst = p.appendTags(dst, version, flexible)
	}
	return appendNoTags(dst, flexible)
}

func (p *FetchRequestPartition) appendTags(dst []byte, version int16, flexible bool) []byte {
	if !flexible {
		return dst
	}
	at := len(dst)
	dst = append(dst, 0) // tag count, incremented below
	if version >= 17 && p.ReplicaDirectoryID != (UUID{}) {
		dst[at]++
		dst = append(dst, 0, 16)
		dst = append(dst, p.ReplicaDirectoryID[:]...)
	}
	if version >= 18 && p.HighWatermark != math.MaxInt64 {
		dst[at]++
		dst = append(dst, 1, 8)
		dst = prim.AppendInt64(dst, p.HighWatermark)
	}
	if version >= 17 && p.WindowBytes != 0 {
		dst[at]++
		dst = append(prim.AppendUvarint(dst, tagPipelining), 4)
		dst = prim.AppendInt32(dst, p.WindowBytes)
	}
	if version >= 17 && p.HasConsumers {
		dst[at]++
		dst = append(prim.AppendUvarint(dst, tagConsumers), 0)
	}
	if version >= 17 && p.HeldOffset != 0 {
		dst[at]++
		dst = append(prim.AppendUvarint(dst, tagHeld), 8)
		dst = prim.AppendInt64(dst, p.HeldOffset)
	}
	return dst
}

func (t *FetchRequestForgottenTopic) append(dst []byte, version int16, flexible bool) []byte {
	if version >= 13 {
		dst = append(dst, t.TopicID[:]...)
	} else {
		dst = prim.AppendString(dst, t.Name, flexible)
	}
	dst = prim.AppendLen(dst, len(t.Partitions), flexible)
	for _, p := range t.Partitions {
		dst = prim.AppendInt32(dst, p)
	}
	return appendNoTags(dst, flexible)
}
