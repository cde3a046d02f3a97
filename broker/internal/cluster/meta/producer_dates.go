package meta

import (
	"strconv"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A cluster dates its latest blocks of producer IDs. No log can have expired or evicted a producer whose ID is only minutes old, so a
// new leader that does not know such a producer has evidence that its first batch is still to come (package inflight).
//
// Discarding the dates is always safe. An Image does so after each record that may part a producer from its batches: a topic's
// deletion, the start or end of its mirroring, and an allocation without a date, as by a restore or an earlier release.
//
// A highest forgotten ID in each log was rejected. Brokers assign from different blocks at once, so it would soon exceed the IDs of
// most new producers, and one ID of another cluster could exceed them all.

// datesNode is the broker ID whose settings record holds Image.producerDates. As with autopilotNode, earlier releases keep the
// record without reading it. A key is a producer ID, and its value is the Unix time since which it and all higher IDs were allocated.
const datesNode int32 = -4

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

// IsNewProducer reports whether this cluster has allocated an ID so recently that every log to which it has written still knows it.
// That assumes a producer expiration of at least engine.MinProducerExpiration.
func (i *Image) IsNewProducer(id batch.ProducerID, now time.Time) bool {
	return int64(id) < i.NextProducerID && i.datedWithin(id, now, newProducerAge)
}

// datedWithin reports whether a date younger than age applies to an ID.
func (i *Image) datedWithin(id batch.ProducerID, now time.Time, age time.Duration) bool {
	for key, date := range i.producerDates {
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
	dates := map[string]string{}
	for key, date := range i.producerDates {
		if isYounger(date, now, newProducerAge) {
			dates[key] = date
		}
	}
	if !i.datedWithin(first, now, dateInterval) {
		dates[strconv.FormatInt(int64(first), 10)] = strconv.FormatInt(now.Unix(), 10)
	}
	return record{kind: brokerSettings, node: datesNode, settings: dates}
}
