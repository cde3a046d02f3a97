package group

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/broker/internal/base/clock"
	"github.com/streambus/streambus/broker/internal/base/memory"
	"github.com/streambus/streambus/engine/batch"
)

// offsetCache holds the committed offsets of all groups. Offsets.mu guards it.
type offsetCache struct {
	byGroup  map[string]*groupOffsets
	byTopic  map[string]map[string]bool           // the groups that have offsets for a topic
	openTxns map[batch.ProducerID]map[string]bool // the groups for which each open transaction has pending offsets
	lastSeq  int64                                // the latest stored.seq
	budget   *memory.State                        // nil before Start and after Close
}

// groupOffsets holds one group's offsets. Its maps are nil while they are empty.
type groupOffsets struct {
	offsets      offsetTable
	pending      map[batch.ProducerID]map[TopicPartition]stored // offsets of open transactions
	inFlight     map[TopicPartition][]Committed                 // appended but not yet durable
	charge       memory.Charge                                  // of the group and its committed offsets
	pendingBytes int64                                          // what the holder of charge is charged for pending
}

// stored is a committed offset with its expiration times.
type stored struct {
	Committed
	committedMs int64
	changedMs   int64 // of the commit that last changed the offset, as far as the log still tells
	expireMs    int64 // 0 means the broker's retention
	seq         int64 // increases in log order
}

func newOffsetCache() offsetCache {
	return offsetCache{byGroup: map[string]*groupOffsets{}, byTopic: map[string]map[string]bool{}, openTxns: map[batch.ProducerID]map[string]bool{}}
}

// put applies committed offsets.
func (a *offsetCache) put(group string, all ...stored) {
	g := a.getOrCreate(group)
	a.index(group, all)
	for _, s := range all {
		a.lastSeq++
		s.seq = a.lastSeq
		a.set(g, s)
	}
}

// set makes s the committed offset of its partition.
func (a *offsetCache) set(g *groupOffsets, s stored) {
	s.changedMs = s.committedMs
	grown := bytesOfOffset(s.Committed) - g.indexBytes()
	if old, ok := g.offsets.get(s.TopicPartition); ok {
		grown -= bytesOfOffset(old.Committed)
		if old.Offset == s.Offset {
			s.changedMs = old.changedMs
		}
	}
	g.offsets.set(s)
	a.charge(g, grown+g.indexBytes())
}

// get returns a group's offsets for reading; an unknown group has none.
func (a *offsetCache) get(group string) *groupOffsets {
	if g := a.byGroup[group]; g != nil {
		return g
	}
	return new(groupOffsets)
}

// getOrCreate returns a group's offsets for writing.
func (a *offsetCache) getOrCreate(group string) *groupOffsets {
	g := a.byGroup[group]
	if g == nil {
		g = new(groupOffsets)
		a.byGroup[group] = g
		a.charge(g, int64(groupOffsetsBytes+len(group)))
	}
	return g
}

// remove deletes offsets, including pending transactional ones: as in Kafka, a tombstone covers both.
func (a *offsetCache) remove(group string, all ...TopicPartition) {
	g := a.byGroup[group]
	if g == nil {
		return
	}
	for _, tp := range all {
		if old, ok := g.offsets.get(tp); ok {
			before := bytesOfOffset(old.Committed) + g.indexBytes()
			g.offsets.delete(tp)
			a.charge(g, g.indexBytes()-before)
		}
		for producer, pending := range g.pending {
			if old, ok := pending[tp]; ok {
				a.chargePending(g, -bytesOfPending(old.Committed))
			}
			delete(pending, tp)
			if len(pending) == 0 {
				delete(g.pending, producer)
			}
		}
	}
	a.unindex(group, g, slices.Values(all))
	a.removeIfEmpty(group, g)
}

// index records in byTopic that the group has these offsets.
func (a *offsetCache) index(group string, all []stored) {
	for i, s := range all {
		if i > 0 && s.Topic == all[i-1].Topic || a.byTopic[s.Topic][group] {
			continue
		}
		if a.byTopic[s.Topic] == nil {
			a.byTopic[s.Topic] = map[string]bool{}
		}
		a.byTopic[s.Topic][group] = true
		a.charge(a.byGroup[group], groupTopicBytes)
	}
}

// unindex updates byTopic after the group's offsets for these partitions were removed.
func (a *offsetCache) unindex(group string, g *groupOffsets, removed iter.Seq[TopicPartition]) {
	unused := map[string]bool{}
	for tp := range removed {
		unused[tp.Topic] = true
	}
	for tp := range g.unsorted {
		delete(unused, tp.Topic)
		if len(unused) == 0 {
			return
		}
	}
	for topic := range unused {
		if a.byTopic[topic][group] {
			a.charge(g, -groupTopicBytes)
		}
		delete(a.byTopic[topic], group)
		if len(a.byTopic[topic]) == 0 {
			delete(a.byTopic, topic)
		}
	}
}

// removeIfEmpty releases a group's empty maps, and the group if it has no offsets.
func (a *offsetCache) removeIfEmpty(group string, g *groupOffsets) {
	if len(g.pending) == 0 {
		g.pending = nil
	}
	if len(g.inFlight) == 0 {
		g.inFlight = nil
	}
	if g.offsets.len() == 0 && len(g.pending) == 0 && len(g.inFlight) == 0 {
		delete(a.byGroup, group)
		a.charge(g, -g.charge.Bytes)
	}
}

// putPending records offsets that take effect when the producer's transaction commits.
func (a *offsetCache) putPending(group string, producer batch.ProducerID, all ...stored) {
	g := a.getOrCreate(group)
	a.index(group, all)
	if g.pending == nil {
		g.pending = map[batch.ProducerID]map[TopicPartition]stored{}
	}
	if g.pending[producer] == nil {
		g.pending[producer] = map[TopicPartition]stored{}
	}
	for _, s := range all {
		a.lastSeq++
		s.seq = a.lastSeq
		grown := bytesOfPending(s.Committed)
		if old, ok := g.pending[producer][s.TopicPartition]; ok {
			grown -= bytesOfPending(old.Committed)
		}
		a.chargePending(g, grown)
		g.pending[producer][s.TopicPartition] = s
	}
	if a.openTxns[producer] == nil {
		a.openTxns[producer] = map[string]bool{}
	}
	a.openTxns[producer][group] = true
}

// completeTxn applies a marker. Of two offsets for one partition, the later record wins regardless of when its
// transaction ended, because compaction keeps only that record (KAFKA-5247).
func (a *offsetCache) completeTxn(producer batch.ProducerID, commit bool) {
	for group := range a.openTxns[producer] {
		g := a.byGroup[group]
		if g == nil {
			continue
		}
		for tp, s := range g.pending[producer] {
			a.chargePending(g, -bytesOfPending(s.Committed))
			if old, _ := g.offsets.get(tp); commit && old.seq < s.seq {
				a.set(g, s)
			}
		}
		ended := g.pending[producer]
		delete(g.pending, producer)
		if !commit {
			a.unindex(group, g, maps.Keys(ended))
		}
		a.removeIfEmpty(group, g)
	}
	delete(a.openTxns, producer)
}

// fetch implements Offsets.Fetch for the group.
func (g *groupOffsets) fetch(requested []TopicPartition, stable bool) []Fetched {
	if requested == nil {
		requested = g.partitions(stable)
	}
	out := make([]Fetched, len(requested))
	for i, tp := range requested {
		s, ok := g.offsets.get(tp)
		f := Fetched{Committed: s.Committed}
		if stable && g.hasPending(tp) {
			f.Err, ok = ErrUnstable, false
		}
		if !ok {
			f.Committed = noOffset(tp)
		}
		out[i] = f
	}
	return out
}

// noOffset is the result for a partition without a committed offset.
func noOffset(tp TopicPartition) Committed {
	return Committed{TopicPartition: tp, Offset: -1, Epoch: batch.NoEpoch}
}

// partitions returns the partitions with a committed offset and, if withPending is set, those with a pending one.
func (g *groupOffsets) partitions(withPending bool) []TopicPartition {
	set := map[TopicPartition]bool{}
	for tp := range g.offsets.all() {
		set[tp] = true
	}
	if withPending {
		for _, pending := range g.pending {
			for tp := range pending {
				set[tp] = true
			}
		}
	}
	return sortedPartitions(set)
}

// all returns the partitions with a committed, pending or in-flight offset.
func (g *groupOffsets) all() []TopicPartition {
	set := map[TopicPartition]bool{}
	for tp := range g.unsorted {
		set[tp] = true
	}
	return sortedPartitions(set)
}

// unsorted yields the partitions of all in no particular order, some of them more than once.
func (g *groupOffsets) unsorted(yield func(TopicPartition) bool) {
	for i := range g.offsets.rows {
		if !yield(g.offsets.rows[i].key()) {
			return
		}
	}
	g.uncommitted(yield)
}

// uncommitted yields the partitions with a pending or in-flight offset, some of them more than once.
func (g *groupOffsets) uncommitted(yield func(TopicPartition) bool) {
	for _, pending := range g.pending {
		for tp := range pending {
			if !yield(tp) {
				return
			}
		}
	}
	for tp := range g.inFlight {
		if !yield(tp) {
			return
		}
	}
}

// existing returns those of the given partitions that have a committed, pending or in-flight offset.
func (g *groupOffsets) existing(all []TopicPartition) []TopicPartition {
	set := map[TopicPartition]bool{}
	for _, tp := range all {
		if _, ok := g.offsets.get(tp); ok || g.hasPending(tp) || len(g.inFlight[tp]) > 0 {
			set[tp] = true
		}
	}
	return sortedPartitions(set)
}

// obsolete returns the partitions whose offsets all belong to deleted topics.
func (g *groupOffsets) obsolete(is func(Committed) bool) []TopicPartition {
	candidates := map[TopicPartition]bool{} // usually few of the group's partitions; only they are sorted
	for tp, s := range g.offsets.all() {
		if is(s.Committed) {
			candidates[tp] = true
		}
	}
	for tp := range g.uncommitted {
		candidates[tp] = true
	}
	return slices.DeleteFunc(sortedPartitions(candidates), func(tp TopicPartition) bool {
		all := slices.Clone(g.inFlight[tp])
		if s, ok := g.offsets.get(tp); ok {
			all = append(all, s.Committed)
		}
		for _, pending := range g.pending {
			if s, ok := pending[tp]; ok {
				all = append(all, s.Committed)
			}
		}
		return slices.ContainsFunc(all, func(c Committed) bool { return !is(c) })
	})
}

// expired returns the expired offsets. remaining reports whether the group has others.
func (g *groupOffsets) expired(now clock.Clock, retention time.Duration, since time.Time,
	subscribed func(string) bool) (due []TopicPartition, remaining bool) {
	set := map[TopicPartition]bool{}
	for tp, s := range g.offsets.all() {
		if g.hasPending(tp) || len(g.inFlight[tp]) > 0 || subscribed != nil && subscribed(tp.Topic) || !s.expired(now, retention, since) {
			continue
		}
		set[tp] = true
	}
	return sortedPartitions(set), len(set) < g.offsets.len() || len(g.pending) > 0 || len(g.inFlight) > 0
}

func sortedPartitions(set map[TopicPartition]bool) []TopicPartition {
	return slices.SortedFunc(maps.Keys(set), func(a, b TopicPartition) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
}

func (g *groupOffsets) hasPending(tp TopicPartition) bool {
	for _, pending := range g.pending {
		if _, ok := pending[tp]; ok {
			return true
		}
	}
	return false
}

func (s stored) expired(now clock.Clock, retention time.Duration, since time.Time) bool {
	from := time.UnixMilli(s.committedMs)
	if s.expireMs > 0 {
		return now.Age(from) >= time.UnixMilli(s.expireMs).Sub(from)
	}
	if retention < 0 {
		return false
	}
	return now.Age(from) >= retention && now.Age(since) >= retention
}
