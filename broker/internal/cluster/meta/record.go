package meta

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/engine/batch"
)

// kind is the type of a metadata record. Each is stored as the value of one Kafka record with a null key:
//
//	 0  1  kind
//	 1  1  version of that kind, 0
//	 2  …  the body of the kind
//
//	 1 clusterCreated   id 16
//	 2 brokerStarted    (nothing)
//	 3 topicCreated     id 16 | name s | partitions u32 | settings m
//	 4 topicDeleted     id 16                       its logs are not dropped yet
//	 5 topicDropped     id 16                       its logs are dropped
//	 6 producerIDs      next u64                    all IDs below are allocated
//	 7 topicChanged     id 16 | settings m          replaces all overrides
//	 8 partitionsSet    id 16 | partitions u32      the new count; lower only to roll back a failed growth
//	 9 brokerSettings   node u32 | settings m       replaces all overrides; node 2^32-1 is the cluster-wide default,
//	                                                2^32-2 has the emptied brokers, 2^32-3 the claims (reserve.go),
//	                                                2^32-4 the dates of producer IDs (producer_dates.go), and the
//	                                                1,024 IDs from 2^32-1000 down have the losses (losses.go)
//	10 groupSettings    name s | settings m         replaces all overrides
//	11 clientQuotas     entity 3 × p | quotas m     user, client ID and IP address; values as decimal text
//	12 featureLevel     name s | level u16
//	13 scramSet         user s | mechanism u8 | iterations u32 | salt s | storedKey s | serverKey s
//	14 scramRemoved     user s | mechanism u8
//
// A snapshot is a sequence of batches that holds the whole state (snapshot.go):
//
//	15 snapshotPart     index u32 | last u8         the first record of each of its batches
//	16 clusterState     id 16 | starts u32 | next u64 | featuresEpoch u64
//	17 topicState       id 16 | name s | partitions u32 | settings m | createdAtStart u32 | deleted u8
//
// ACLs and authentication:
//
//	18 aclsCreated      u16 × rule                  existing rules are ignored
//	19 aclsDeleted      u16 × rule                  missing rules are ignored
//	20 loginSecret      id 16                       Image.LoginSecret
//
// In a cluster a change is a Raft log entry. Each broker's log holds its persistent Raft state and its local state,
// which follow the Image in a snapshot:
//
//	21 quorumPart       …                           Raft state (package quorum); an entry's data is a sequence of
//	                                                { length u32 | record }
//	22 directory        id 16                       the ID of this data directory
//	23 topicHosted      id 16 | name s              this broker may have logs of the topic, under this name
//	24 topicReleased    id 16                       it no longer has any
//	25 clusterFormed    index u64                   in snapshots: the metadata is a cluster's, as of this entry
//	26 brokerRegistered node u32 | directory 16 | incarnation 16 | epoch u64 | peerListener s | rack s | state u8 |
//	                    endpoints | features
//	27 brokerChanged    node u32 | state u8         bit 0: fenced, bit 1: in controlled shutdown
//	28 brokerRemoved    node u32
//	29 replicasSet      id 16 | u16 × { partition u32 | leader u32 | leaderEpoch u32 | partitionEpoch u32 |
//	                    replicas b | ISR b | eligible b | adding b | removing b }
//
// Tiered storage (tiers.go), only at remote.storage.version 1:
//
//	30 pointerSet       id 16 | partition u32 | epoch u32 | sequence u64 | nonce u64 | start u64 | end u64 |
//	                    lastEpoch u32 | bytes u64 | maxTimestamp u64 | disabled u8
//	31 tombstoneSet     id 16 | name s              in snapshots; topicDeleted implies it
//	32 tombstoneRemoved id 16
//	33 backupSet        number u64 | nonce u64 | first u64 | time u64 | detached u8
//
// Endpoints are u16 × { listener s | host s | port u16 | protocol s }, features are u16 × { name s | min u16 | max u16
// }, and b is u8 × node u32.
//
// A rule is type u8 | pattern u8 | name s | principal s | host s | operation u8 | permission u8, with Kafka's numbers.
//
// s is a u16 length and that many bytes; m is u16 × { key s | value s }; p is a u8 (0: absent, 1: the default, 2:
// named), followed by a name s if it is 2. Integers are big-endian. Nothing may follow the body. An unknown kind or
// version fails the start: an older broker must not guess at a newer one's metadata.
type kind uint8

const (
	clusterCreated kind = iota + 1
	brokerStarted
	topicCreated
	topicDeleted
	topicDropped
	producerIDs
	topicChanged
	partitionsSet
	brokerSettings
	groupSettings
	clientQuotas
	featureLevel
	scramSet
	scramRemoved
	snapshotPart
	clusterState
	topicState
	aclsCreated
	aclsDeleted
	loginSecret
	quorumPart
	directory
	topicHosted
	topicReleased
	clusterFormed
	brokerRegistered
	brokerChanged
	brokerRemoved
	replicasSet
	pointerSet
	tombstoneSet
	tombstoneRemoved
	backupSet
)

// framesSnapshot reports whether records of this kind occur only in snapshots.
func (k kind) framesSnapshot() bool { return k >= snapshotPart && k <= topicState }

const recordVersion = 0

// maxRecord limits one record, so that it fits in a batch with a margin.
const maxRecord = 256 << 10

// UUID identifies a topic, a cluster, a data directory or a broker incarnation. The zero UUID means none.
type UUID [16]byte

// String returns Kafka's form: URL-safe base64 without padding.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// MarshalText implements encoding.TextMarshaler.
func (u UUID) MarshalText() ([]byte, error) { return []byte(u.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (u *UUID) UnmarshalText(text []byte) error {
	if n, err := base64.RawURLEncoding.Decode(make([]byte, base64.RawURLEncoding.DecodedLen(len(text))), text); err != nil || n != len(u) {
		return fmt.Errorf("invalid UUID %q", text)
	}
	_, err := base64.RawURLEncoding.Decode(u[:], text)
	return err
}

// record is one metadata record. The kind determines which fields are used.
type record struct {
	kind       kind
	id         UUID
	name       string // of a topic, group, feature or user
	partitions uint32
	settings   map[string]string
	next       uint64
	node       int32
	entity     quota.Entity
	level      uint16
	scram      Scram
	index      uint32 // of a snapshot's part
	last       bool
	starts     uint32
	epoch      uint64
	deleted    bool
	acls       []acl.Rule
	part       []byte // quorum state
	broker     *Broker
	placed     []Placement
	tier       *tierRecord
}

// errRecord reports a stored record that is malformed or inconsistent.
var errRecord = errors.New("invalid metadata record")

// encode is append with the size limits checked. Errors: ErrTooLong.
func (r record) encode(dst []byte) ([]byte, error) {
	longest := 0
	for _, s := range [...]string{r.name, r.entity.User.Name, r.entity.ClientID.Name, r.entity.IP.Name, r.scram.Salt,
		r.scram.StoredKey, r.scram.ServerKey} {
		longest = max(longest, len(s))
	}
	for k, v := range r.settings {
		longest = max(longest, len(k), len(v))
	}
	if longest > math.MaxUint16 {
		return nil, fmt.Errorf("%w: a string of %d bytes, the limit is %d", ErrTooLong, longest, math.MaxUint16)
	}
	begin := len(dst)
	dst = r.append(dst)
	size := len(dst) - begin
	// a snapshot's form of a record is slightly longer
	if size > maxRecord && !r.kind.framesSnapshot() && r.kind != quorumPart || len(r.settings) > math.MaxUint16 {
		return nil, fmt.Errorf("%w: %d bytes of settings, the limit is %d", ErrTooLong, size, maxRecord)
	}
	return dst, nil
}

func (r record) append(dst []byte) []byte {
	dst = append(dst, byte(r.kind), recordVersion)
	switch r.kind {
	case clusterCreated, topicDeleted, topicDropped, topicChanged, topicCreated, partitionsSet, clusterState, topicState,
		loginSecret, directory, topicHosted, topicReleased, replicasSet, pointerSet, tombstoneSet, tombstoneRemoved:
		dst = append(dst, r.id[:]...)
	case groupSettings, featureLevel, scramSet, scramRemoved:
		dst = appendString(dst, r.name)
	}
	switch r.kind {
	case topicCreated, topicState:
		dst = appendString(dst, r.name)
		dst = binary.BigEndian.AppendUint32(dst, r.partitions)
		dst = appendMap(dst, r.settings)
	case topicChanged, groupSettings:
		dst = appendMap(dst, r.settings)
	case partitionsSet:
		dst = binary.BigEndian.AppendUint32(dst, r.partitions)
	case producerIDs:
		dst = binary.BigEndian.AppendUint64(dst, r.next)
	case brokerSettings:
		dst = appendMap(binary.BigEndian.AppendUint32(dst, uint32(r.node)), r.settings)
	case clientQuotas:
		for _, p := range []quota.Part{r.entity.User, r.entity.ClientID, r.entity.IP} {
			dst = appendPart(dst, p)
		}
		dst = appendMap(dst, r.settings)
	case featureLevel:
		dst = binary.BigEndian.AppendUint16(dst, r.level)
	case scramRemoved:
		dst = append(dst, byte(r.scram.Mechanism))
	case scramSet:
		dst = append(dst, byte(r.scram.Mechanism))
		dst = binary.BigEndian.AppendUint32(dst, uint32(r.scram.Iterations))
		dst = appendString(appendString(appendString(dst, r.scram.Salt), r.scram.StoredKey), r.scram.ServerKey)
	case snapshotPart:
		dst = append(binary.BigEndian.AppendUint32(dst, r.index), bit(r.last))
	case clusterState:
		dst = binary.BigEndian.AppendUint32(dst, r.starts)
		dst = binary.BigEndian.AppendUint64(dst, r.next)
		dst = binary.BigEndian.AppendUint64(dst, r.epoch)
	case aclsCreated, aclsDeleted:
		dst = appendACLs(dst, r.acls)
	case quorumPart:
		dst = append(dst, r.part...)
	case topicHosted, tombstoneSet:
		dst = appendString(dst, r.name)
	case clusterFormed:
		dst = binary.BigEndian.AppendUint64(dst, r.next)
	case brokerRegistered, brokerChanged, brokerRemoved:
		dst = appendBroker(dst, r.kind, r.broker)
	case replicasSet:
		dst = appendPlaced(dst, r.placed)
	case pointerSet:
		dst = appendPointer(binary.BigEndian.AppendUint32(dst, r.partitions), r.tier.pointer)
	case backupSet:
		dst = appendBackup(dst, r.tier.backup)
	}
	if r.kind == topicState {
		dst = append(binary.BigEndian.AppendUint32(dst, r.starts), bit(r.deleted))
	}
	return dst
}

func bit(b bool) byte {
	if b {
		return 1
	}
	return 0
}

// sortedKeys returns a map's keys in order.
func sortedKeys[K cmp.Ordered, V any](m map[K]V) []K {
	if len(m) == 0 {
		return nil
	}
	keys := slices.AppendSeq(make([]K, 0, len(m)), maps.Keys(m))
	slices.Sort(keys)
	return keys
}

func appendMap(dst []byte, m map[string]string) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(m)))
	for _, k := range sortedKeys(m) {
		dst = appendString(appendString(dst, k), m[k])
	}
	return dst
}

func appendPart(dst []byte, p quota.Part) []byte {
	switch {
	case !p.Given:
		return append(dst, 0)
	case p.Default:
		return append(dst, 1)
	}
	return appendString(append(dst, 2), p.Name)
}

func appendString(dst []byte, s string) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
	return append(dst, s...)
}

func decodeRecord(b []byte) (record, error) {
	d := decoder{b: b}
	r := record{kind: kind(d.u8())}
	if v := d.u8(); v != recordVersion {
		return r, fmt.Errorf("%w: kind %d has version %d, but this broker supports %d: a newer release wrote it, so run that release or a later one",
			errRecord, r.kind, v, recordVersion)
	}
	switch r.kind {
	case clusterCreated, topicDeleted, topicDropped, topicChanged, topicCreated, partitionsSet, clusterState, topicState,
		loginSecret, directory, topicHosted, topicReleased, replicasSet, pointerSet, tombstoneSet, tombstoneRemoved:
		r.id = d.uuid()
	case groupSettings, featureLevel, scramSet, scramRemoved:
		r.name = d.string()
	case brokerStarted, producerIDs, brokerSettings, clientQuotas, snapshotPart, aclsCreated, aclsDeleted,
		quorumPart, clusterFormed, brokerRegistered, brokerChanged, brokerRemoved, backupSet:
	default:
		return r, fmt.Errorf("%w: unknown kind %d: a newer release wrote it, so run that release or a later one", errRecord, r.kind)
	}
	d.body(&r)
	if d.short || d.bad || len(d.b) > 0 {
		return r, fmt.Errorf("%w: kind %d: %d trailing bytes, truncated: %t", errRecord, r.kind, len(d.b), d.short)
	}
	return r, nil
}

// body decodes what follows the ID or name.
func (d *decoder) body(r *record) {
	switch r.kind {
	case topicCreated, topicState:
		r.name, r.partitions, r.settings = d.string(), d.u32(), d.settings()
		if r.kind == topicState {
			r.starts, r.deleted = d.u32(), d.bit()
		}
	case topicChanged, groupSettings:
		r.settings = d.settings()
	case partitionsSet:
		r.partitions = d.u32()
	case producerIDs:
		r.next = d.u64()
	case brokerSettings:
		r.node, r.settings = int32(d.u32()), d.settings()
	case clientQuotas:
		r.entity = quota.Entity{User: d.part(), ClientID: d.part(), IP: d.part()}
		r.settings = d.settings()
	case featureLevel:
		r.level = d.u16()
	case scramRemoved:
		r.scram.Mechanism = Mechanism(d.u8())
	case scramSet:
		r.scram = Scram{Mechanism: Mechanism(d.u8()), Iterations: int32(d.u32()), Salt: d.string(),
			StoredKey: d.string(), ServerKey: d.string()}
	case snapshotPart:
		r.index, r.last = d.u32(), d.bit()
	case clusterState:
		r.starts, r.next, r.epoch = d.u32(), d.u64(), d.u64()
	case aclsCreated, aclsDeleted:
		r.acls = d.acls()
	case quorumPart:
		r.part = d.take(len(d.b))
	case topicHosted, tombstoneSet:
		r.name = d.string()
	case clusterFormed:
		r.next = d.u64()
	case brokerRegistered, brokerChanged, brokerRemoved:
		r.broker = d.broker(r.kind)
	case replicasSet:
		r.placed = d.placed()
	case pointerSet:
		r.partitions, r.tier = d.u32(), &tierRecord{pointer: d.pointer()}
	case backupSet:
		r.tier = &tierRecord{backup: d.backup()}
	}
}

// decoder reads fields from b. Once b is too short, all fields are zero.
type decoder struct {
	b     []byte
	short bool
	bad   bool // a field had a value that no writer produces
}

func (d *decoder) take(n int) []byte {
	if d.short || n > len(d.b) {
		d.short = true
		return make([]byte, min(n, 16))
	}
	p := d.b[:n]
	d.b = d.b[n:]
	return p
}

func (d *decoder) u8() uint8      { return d.take(1)[0] }
func (d *decoder) u16() uint16    { return binary.BigEndian.Uint16(d.take(2)) }
func (d *decoder) u32() uint32    { return binary.BigEndian.Uint32(d.take(4)) }
func (d *decoder) u64() uint64    { return binary.BigEndian.Uint64(d.take(8)) }
func (d *decoder) uuid() UUID     { return UUID(d.take(16)) }
func (d *decoder) string() string { return string(d.take(int(d.u16()))) }

func (d *decoder) bit() bool {
	v := d.u8()
	d.bad = d.bad || v > 1
	return v == 1
}

func (d *decoder) part() quota.Part {
	switch d.u8() {
	case 0:
		return quota.Part{}
	case 1:
		return quota.DefaultPart
	case 2:
		return quota.Named(d.string())
	}
	d.bad = true
	return quota.Part{}
}

func (d *decoder) settings() map[string]string {
	m := map[string]string{}
	for range d.u16() {
		if d.short {
			break
		}
		k := d.string()
		m[k] = d.string()
	}
	return m
}

// Encoding of the records about brokers and replicas.

const (
	bitFenced = 1 << iota
	bitShuttingDown
)

func appendBroker(dst []byte, k kind, b *Broker) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(b.ID))
	if k == brokerRemoved {
		return dst
	}
	state := bit(b.Fenced)*bitFenced | bit(b.ShuttingDown)*bitShuttingDown
	if k == brokerChanged {
		return append(dst, state)
	}
	dst = append(append(dst, b.Directory[:]...), b.Incarnation[:]...)
	dst = binary.BigEndian.AppendUint64(dst, uint64(b.Epoch))
	dst = append(appendString(appendString(dst, b.PeerListener), b.Rack), state)
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(b.Endpoints)))
	for _, e := range b.Endpoints {
		dst = appendString(appendString(dst, e.Listener), e.Host)
		dst = appendString(binary.BigEndian.AppendUint16(dst, e.Port), e.Protocol)
	}
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(b.Features)))
	for _, name := range sortedKeys(b.Features) {
		r := b.Features[name]
		dst = binary.BigEndian.AppendUint16(appendString(dst, name), uint16(r.Min))
		dst = binary.BigEndian.AppendUint16(dst, uint16(r.Max))
	}
	return dst
}

func (d *decoder) broker(k kind) *Broker {
	b := &Broker{ID: int32(d.u32())}
	if k == brokerRemoved {
		return b
	}
	if k == brokerRegistered {
		b.Directory, b.Incarnation, b.Epoch, b.PeerListener, b.Rack = d.uuid(), d.uuid(), int64(d.u64()), d.string(), d.string()
	}
	state := d.u8()
	b.Fenced, b.ShuttingDown = state&bitFenced != 0, state&bitShuttingDown != 0
	d.bad = d.bad || state > bitFenced|bitShuttingDown || b.Epoch < 0 || b.ID < 0
	if k == brokerChanged {
		return b
	}
	for range d.u16() {
		if d.short {
			break
		}
		b.Endpoints = append(b.Endpoints, Endpoint{Listener: d.string(), Host: d.string(), Port: d.u16(), Protocol: d.string()})
	}
	for range d.u16() {
		if d.short {
			break
		}
		if b.Features == nil {
			b.Features = map[string]Range{}
		}
		b.Features[d.string()] = Range{int16(d.u16()), int16(d.u16())}
	}
	return b
}

func appendPlaced(dst []byte, placed []Placement) []byte {
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(placed)))
	for _, p := range placed {
		for _, v := range []int32{p.Partition, p.Leader, int32(p.Epoch), p.PartitionEpoch} {
			dst = binary.BigEndian.AppendUint32(dst, uint32(v))
		}
		for _, list := range [][]int32{p.Brokers, p.ISR, p.Eligible, p.Adding, p.Removing} {
			dst = append(dst, byte(len(list)))
			for _, b := range list {
				dst = binary.BigEndian.AppendUint32(dst, uint32(b))
			}
		}
	}
	return dst
}

// MaxReplicas limits the replicas of one partition.
const MaxReplicas = 255

func (d *decoder) placed() (out []Placement) {
	brokers := func() (list []int32) {
		for range d.u8() {
			list = append(list, int32(d.u32()))
		}
		return list
	}
	for range d.u16() {
		if d.short {
			break
		}
		p := Placement{Partition: int32(d.u32())}
		p.Leader, p.Epoch, p.PartitionEpoch = int32(d.u32()), batch.Epoch(d.u32()), int32(d.u32())
		p.Brokers, p.ISR, p.Eligible, p.Adding, p.Removing = brokers(), brokers(), brokers(), brokers(), brokers()
		d.bad = d.bad || p.Leader < NoBroker || p.Epoch < 0 || p.PartitionEpoch < 0
		out = append(out, p)
	}
	return out
}

// appendRecords encodes a sequence of length-prefixed records: the data of an entry, or a whole state.
func appendRecords(dst []byte, recs []record) ([]byte, error) {
	for n := range recs {
		begin := len(dst)
		var err error
		if dst, err = recs[n].encode(append(dst, 0, 0, 0, 0)); err != nil {
			return nil, err
		}
		binary.BigEndian.PutUint32(dst[begin:], uint32(len(dst)-begin-4))
	}
	return dst, nil
}

// decodeRecords is the inverse of appendRecords. Errors: errRecord.
func decodeRecords(b []byte) (recs []record, err error) {
	for len(b) > 0 {
		if len(b) < 4 || uint64(binary.BigEndian.Uint32(b)) > uint64(len(b)-4) {
			return nil, fmt.Errorf("%w: truncated record of %d bytes", errRecord, len(b))
		}
		end := 4 + int(binary.BigEndian.Uint32(b))
		r, err := decodeRecord(b[4:end])
		if err != nil {
			return nil, err
		}
		recs, b = append(recs, r), b[end:]
	}
	return recs, nil
}
