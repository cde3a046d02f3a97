package meta

import (
	"cmp"
	"hash/crc32"
	"maps"
	"strconv"
	"strings"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A new leader that does not know a producer has evidence that its first batch is still to come (package inflight), if the log has
// kept that producer's batches and state. The metadata supplies two facts for that:
//
//   - A floor is the first ID that was allocated after the last event that may have parted producers from their batches. For a topic,
//     that is its deletion, an unclean election, a Loss, and the start or end of its mirroring. For the cluster, it is an allocation
//     without a date, as by a restore or an earlier release, which discards all floors and dates.
//   - The latest blocks have dates. No log can have expired or evicted a producer whose ID is only minutes old.
//
// A highest forgotten ID in each log was rejected. Brokers assign from different blocks at once, so it would soon exceed the IDs of
// most new producers, and one ID of another cluster could exceed them all. Nor would it help a producer that is older than any
// forgotten one. Only the set of all forgotten IDs would, and expiration exists to bound that set.

// datesNode is the broker ID whose settings record holds Image.producerDates. As with autopilotNode, earlier releases keep the
// record without reading it. A key is a producer ID, and its value is the Unix time since which it and all higher IDs were allocated.
// A key that begins with floorKey has a floor instead.
const datesNode int32 = -4

const (
	// floorKey has the cluster's floor.
	floorKey = "floor"
	// topicFloors is how many floors the topics share. They outlive their topics, so their number needs a bound.
	topicFloors = 128
)

// UncleanEpochs divides the leader epoch of each unclean election (decisions.LastUnclean).
const UncleanEpochs = 100_000

// MirrorSetting makes a topic the mirror of another cluster's.
const MirrorSetting = "mirror.enable"

const (
	// dateTolerance is how far the clocks of two brokers may differ.
	dateTolerance = time.Minute
	// newProducerAge is how long the IDs of a block count as new.
	newProducerAge = engine.MinProducerExpiration - dateTolerance
	// blockAge is when a broker replaces its block, so that each producer counts as new for the rest of newProducerAge.
	blockAge = time.Minute
	// dateInterval is how long further blocks share a date, which bounds the number of dates.
	dateInterval = blockAge / 2
)

// KeepsBatchesOf reports whether this cluster has allocated an ID, and the topic's logs have had every batch committed with it.
func (i *Image) KeepsBatchesOf(topic string, id batch.ProducerID) bool {
	return i.producerDates[floorKey] != "" && int64(id) < i.NextProducerID && id >= max(i.floor(floorKey), i.floor(floorKeyOf(topic)))
}

func floorKeyOf(topic string) string {
	return floorKey + strconv.Itoa(int(crc32.ChecksumIEEE([]byte(topic))%topicFloors))
}

func (i *Image) floor(key string) batch.ProducerID {
	id, _ := strconv.ParseInt(cmp.Or(i.producerDates[key], "0"), 10, 64) // Only this file writes the values.
	return batch.ProducerID(id)
}

// raiseFloor notes that a topic may lack the batches of any producer so far.
func (d *draft) raiseFloor(topic string) {
	if key := floorKeyOf(topic); d.producerDates != nil && int64(d.floor(key)) < d.NextProducerID {
		d.producerDates = maps.Clone(d.producerDates)
		d.producerDates[key] = strconv.FormatInt(d.NextProducerID, 10)
	}
}

// isStaleID reports whether a producer that starts now would be safer with an ID of a new block.
func (i *Image) isStaleID(id batch.ProducerID, now time.Time) bool {
	for key := range i.producerDates {
		if strings.HasPrefix(key, floorKey) && id < i.floor(key) {
			return true
		}
	}
	return !i.datedWithin(id, now, blockAge)
}

// IsNewProducer reports whether this cluster has allocated an ID so recently that no log has expired or evicted it. That assumes a
// producer expiration of at least engine.MinProducerExpiration.
func (i *Image) IsNewProducer(id batch.ProducerID, now time.Time) bool {
	return int64(id) < i.NextProducerID && i.datedWithin(id, now, newProducerAge)
}

// datedWithin reports whether a date younger than age applies to an ID.
func (i *Image) datedWithin(id batch.ProducerID, now time.Time, age time.Duration) bool {
	for key, date := range i.producerDates {
		if strings.HasPrefix(key, floorKey) {
			continue
		}
		if first, err := strconv.ParseInt(key, 10, 64); err == nil && first <= int64(id) && isYounger(date, now, age) {
			return true
		}
	}
	return false
}

func isYounger(date string, now time.Time, age time.Duration) bool {
	seconds, err := strconv.ParseInt(date, 10, 64)
	since := now.Sub(time.Unix(seconds, 0))
	return err == nil && since > -dateTolerance && since < age
}

// dateBlock returns the record that follows the allocation of the block that begins with first.
func (i *Image) dateBlock(first batch.ProducerID, now time.Time) record {
	dates := map[string]string{floorKey: strconv.FormatInt(int64(first), 10)}
	for key, date := range i.producerDates {
		if strings.HasPrefix(key, floorKey) || isYounger(date, now, newProducerAge) {
			dates[key] = date
		}
	}
	if !i.datedWithin(first, now, dateInterval) {
		dates[strconv.FormatInt(int64(first), 10)] = strconv.FormatInt(now.Unix(), 10)
	}
	return record{kind: brokerSettings, node: datesNode, settings: dates}
}
