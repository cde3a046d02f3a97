package group

import (
	"fmt"
	"reflect"
	"runtime"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/group/record"
	"github.com/streambus/streambus/engine/batch"
	"pgregory.net/rapid"
)

// offsetBatch returns a batch with one offset record. A nil value makes it a tombstone.
func offsetBatch(b batch.Builder, group string, tp TopicPartition, v *record.OffsetValue) batch.Batch {
	key, _ := offsetKey(group, tp).Append(nil)
	var value []byte
	if v != nil {
		value, _ = record.Append(nil, v)
	}
	b.Add(time.UnixMilli(1), key, value)
	return b.Batch()
}

// The cost of an offset's tombstone must not grow with the number of the group's other offsets.
func TestLoadOfDeletedOffsets(t *testing.T) {
	bytesFor := func(offsets int) uint64 {
		log := new(memLog)
		for _, v := range []*record.OffsetValue{{Offset: 1}, nil} {
			for i := range offsets {
				log.batches = append(log.batches, offsetBatch(batch.Builder{}, "g", TopicPartition{fmt.Sprint("t", i), 0}, v))
			}
		}
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		o, err := OpenOffsets(log, nil)
		runtime.ReadMemStats(&after)
		if err != nil || len(o.cache.byGroup) != 0 || len(o.cache.byTopic) != 0 {
			t.Fatalf("offsets remain, or %v", err)
		}
		return after.TotalAlloc - before.TotalAlloc
	}
	if small, large := bytesFor(200), bytesFor(2000); large > 30*small {
		t.Errorf("allocated %d bytes for 200 offsets, and %d for 2,000", small, large)
	}
}

// The loader collects tombstones, and must get the same state as from applying each record at once.
func TestLoadKeepsOrderOfTombstones(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		log, want := new(memLog), newOffsetCache()
		for i := range rapid.Int64Range(0, 30).Draw(t, "records") {
			group := rapid.SampledFrom([]string{"g", "h"}).Draw(t, "group")
			tp := TopicPartition{rapid.SampledFrom([]string{"t", "u"}).Draw(t, "topic"), rapid.Int32Range(0, 1).Draw(t, "partition")}
			s, v := stored{Committed: Committed{TopicPartition: tp, Offset: batch.Offset(i)}}, &record.OffsetValue{Offset: i}
			var b batch.Batch
			switch rapid.IntRange(0, 4).Draw(t, "operation") {
			case 0:
				b = offsetBatch(batch.Builder{}, group, tp, v)
				want.put(group, s)
			case 1:
				b = offsetBatch(batch.Builder{ProducerID: 1, Sequenced: true, Transactional: true}, group, tp, v)
				want.putPending(group, 1, s)
			case 2:
				b = batch.NumberedMarker(batch.Commit, 1, 0, 0, 0, time.UnixMilli(1))
				want.completeTxn(1, true)
			default:
				b = offsetBatch(batch.Builder{}, group, tp, nil)
				want.remove(group, tp)
			}
			log.batches = append(log.batches, b)
		}
		o, err := OpenOffsets(log, nil)
		if err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(o.cache.byTopic, want.byTopic) || len(o.cache.byGroup) != len(want.byGroup) {
			t.Fatalf("indexed %v, want %v", o.cache.byTopic, want.byTopic)
		}
		for id, g := range want.byGroup {
			for _, stable := range []bool{false, true} {
				if got, want := o.cache.get(id).fetch(nil, stable), g.fetch(nil, stable); !reflect.DeepEqual(got, want) {
					t.Fatalf("group %s has %v, want %v", id, got, want)
				}
			}
		}
	})
}
