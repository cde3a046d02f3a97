package meta

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/security/quota"
	"github.com/streambus/streambus/engine/batch"
)

// A snapshot keeps the log short. It is a sequence of batches with the state that all earlier records result in, and
// once it is complete those are trimmed.
//
//	… changes … │ part 0 │ part 1 │ … │ part n, the last │ changes …
//	            └ when the last part is durable, the log is trimmed to here
//
// Each of its batches starts with a snapshotPart. Replay ignores a snapshot without a last part (after a crash or a
// full disk): the records before it are still there, and any record that follows abandons it.
const (
	snapshotEvery = 1000      // minimum number of records between snapshots
	snapshotBytes = 256 << 10 // approximate size of a batch
)

// records returns the whole Image as records, in a deterministic order.
func (i *Image) records() []record {
	out := append(make([]record, 0, i.size()+3), record{ // plus clusterFormed and loginSecret
		kind: clusterState, id: i.ClusterID, starts: uint32(i.starts), next: uint64(i.NextProducerID), epoch: uint64(i.FeaturesEpoch),
	})
	if i.clustered {
		out = append(out, record{kind: clusterFormed, next: i.index})
	}
	topic := func(t *Topic, deleted bool) {
		out = append(out, record{
			kind: topicState, id: t.ID, name: t.Name, partitions: uint32(t.Partitions), settings: t.Settings,
			starts: uint32(t.createdAtStart), deleted: deleted,
		})
		placed := make([]Placement, t.Replicas.Len())
		for p, r := range t.Replicas.All() {
			placed[p] = Placement{int32(p), r}
		}
		out = append(out, placedRecords(t.ID, placed)...)
	}
	for _, id := range sortedKeys(i.Registered) {
		out = append(out, record{kind: brokerRegistered, broker: i.Registered[id]})
	}
	for _, name := range slices.Sorted(i.Topics.Keys()) {
		topic(i.Topics.Get(name), false)
	}
	for _, t := range slices.SortedFunc(maps.Values(i.Deleted),
		func(a, b *Topic) int { return strings.Compare(string(a.ID[:]), string(b.ID[:])) }) {
		topic(t, true)
	}
	if len(i.claimed) > 0 {
		out = append(out, record{kind: brokerSettings, node: claimsNode, settings: i.claimed})
	}
	for _, node := range sortedKeys(i.BrokerSettings) {
		out = append(out, record{kind: brokerSettings, node: node, settings: i.BrokerSettings[node]})
	}
	// The floors follow the elections and losses, which would raise them again.
	if len(i.producerDates) > 0 {
		out = append(out, record{kind: brokerSettings, node: datesNode, settings: i.producerDates})
	}
	for _, g := range slices.Sorted(i.GroupSettings.Keys()) {
		out = append(out, record{kind: groupSettings, name: g, settings: i.GroupSettings.Get(g)})
	}
	for _, e := range slices.SortedFunc(i.Quotas.Keys(), quota.Compare) {
		out = append(out, record{kind: clientQuotas, entity: e, settings: quotaTexts(i.Quotas.Get(e))})
	}
	for _, name := range sortedKeys(i.features) {
		out = append(out, record{kind: featureLevel, name: name, level: uint16(i.features[name])})
	}
	for _, k := range slices.SortedFunc(i.Scram.Keys(), func(a, b ScramKey) int {
		return cmp.Or(strings.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	}) {
		out = append(out, record{kind: scramSet, name: k.User, scram: i.Scram.Get(k)})
	}
	if i.LoginSecret != (UUID{}) {
		out = append(out, record{kind: loginSecret, id: i.LoginSecret})
	}
	return append(i.Tiers.appendRecords(out), aclRecords(aclsCreated, i.ACLs.all())...)
}

// size estimates len(i.records()) without building them.
func (i *Image) size() int {
	const aclsPerRecord = 256 // fewer than fit, so that snapshots get rarer as the rules grow
	topics := i.Topics.Len()
	if i.clustered {
		topics *= 2 // plus their replicas
	}
	return topics + len(i.Deleted) + len(i.BrokerSettings) + i.GroupSettings.Len() + i.Quotas.Len() + i.Scram.Len() +
		len(i.features) + len(i.Registered) + i.Tiers.Pointers.Len() + i.Tiers.Tombstones.Len() +
		i.ACLs.Index().Len()/aclsPerRecord
}

// State encodes the whole Image for Machine.Restore.
func (i *Image) State() []byte {
	b, err := appendRecords(nil, i.records())
	if err != nil {
		panic(fmt.Sprintf("meta: cannot encode the image: %v", err)) // each record has been encoded before
	}
	return b
}

func quotaTexts(q map[string]float64) map[string]string {
	out := make(map[string]string, len(q))
	for k, v := range q {
		out[k] = strconv.FormatFloat(v, 'g', -1, 64)
	}
	return out
}

// snapshotBatches splits the records of a snapshot, which are never empty, into batches.
func snapshotBatches(recs []record) [][]record {
	out := split(recs, snapshotBytes)
	for n, part := range out {
		out[n] = append([]record{{kind: snapshotPart, index: uint32(n), last: n == len(out)-1}}, part...)
	}
	return out
}

// split groups records into chunks of at most about maxBytes.
func split(recs []record, maxBytes int) (out [][]record) {
	var buf []byte
	begin, bytes := 0, 0
	for n := range recs {
		buf = recs[n].append(buf[:0])
		if n > begin && bytes+len(buf) > maxBytes {
			out, begin, bytes = append(out, recs[begin:n:n]), n, 0
		}
		bytes += len(buf)
	}
	if len(recs) > 0 {
		out = append(out, recs[begin:])
	}
	return out
}

// replay reconstructs the state from the log.
type replay struct {
	contents           // from all complete snapshots and changes
	partial  *contents // from an incomplete snapshot, or nil
	next     uint32    // the index of its next part
	since    int       // records since the last complete snapshot
}

// contents is the state that a log holds.
type contents struct {
	image       *draft
	local       local
	quorumState [][]byte
}

func newReplay() *replay { return &replay{contents: newContents()} }

func newContents() contents {
	return contents{image: &draft{unshared: true}}
}

// applyLocal applies a record about the local state or the quorum state. It returns false for any other record.
func (c *contents) applyLocal(r record) bool {
	switch r.kind {
	case quorumPart:
		c.quorumState = append(c.quorumState, bytes.Clone(r.part)) // the batch is valid only during this call
	case directory:
		c.local.directory = r.id
	case topicHosted:
		c.local.hosted = c.local.hosted.With(r.id, r.name)
	case topicReleased:
		c.local.hosted = c.local.hosted.Without(r.id)
	default:
		return false
	}
	return true
}

// batch applies the next batch of the log. Errors: errRecord, batch.ErrCorrupt.
func (p *replay) batch(b batch.Batch) error {
	var failed error
	var part *record
	n := 0
	err := b.Each(func(r batch.Record) bool {
		rec, err := decodeRecord(r.Value)
		switch {
		case err != nil:
		case n == 0 && rec.kind == snapshotPart:
			part = &rec
			err = p.beginPart(rec)
		case part != nil:
			if !p.partial.applyLocal(rec) {
				err = p.partial.image.restore(rec)
			}
		default:
			p.partial = nil // abandon an incomplete snapshot
			p.since++
			if !p.applyLocal(rec) {
				err = p.image.apply(rec)
			}
		}
		n++
		if err != nil {
			failed = fmt.Errorf("offset %d: %w", r.Offset, err)
		}
		return err == nil
	})
	switch {
	case err != nil:
		return fmt.Errorf("%w: %w", errRecord, err)
	case failed != nil:
		return failed
	case part != nil && part.last:
		p.contents, p.partial, p.since = *p.partial, nil, 0
	}
	return nil
}

// beginPart applies a snapshotPart record.
func (p *replay) beginPart(r record) error {
	if r.index == 0 {
		partial := newContents()
		p.partial, p.next = &partial, 0
	}
	if p.partial == nil || r.index != p.next {
		return fmt.Errorf("%w: snapshot part %d, expected %d", errRecord, r.index, p.next)
	}
	p.next++
	return nil
}
