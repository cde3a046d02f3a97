package api

import "github.com/streambus/streambus/engine/batch"

// The broker protects clients with two retriable errors that Kafka does not send. This file exempts the clients that do not need
// them and mishandle them, which then get Kafka's responses.

// library is what a connection's ApiVersions request reveals about its client.
type library uint8

const (
	// libraryUnnamed has sent version 2 or no request. KafkaJS does that, and so does Sarama if it is configured for an old Kafka.
	libraryUnnamed library = iota
	librarySarama
	// libraryOther includes librdkafka, which needs both errors, and begins each connection with another version.
	libraryOther
)

// These are the request versions that KafkaJS uses.
const (
	kafkaJSAPIVersions = 2
	kafkaJSProduce     = 7
	kafkaJSFetch       = 11
)

// libraryOf classifies a client by the version and the software name of its ApiVersions request.
func libraryOf(version int16, software []byte) library {
	switch {
	case version == kafkaJSAPIVersions:
		return libraryUnnamed
	case string(software) == "sarama":
		return librarySarama
	}
	return libraryOther
}

// mayRebuildBatches reports whether a produce request may come from KafkaJS or Sarama. They build a new batch for a retry, with new
// timestamps.
func (r *request) mayRebuildBatches() bool {
	return r.session.library == librarySarama || (r.session.library == libraryUnnamed && r.version <= kafkaJSProduce)
}

// mishandlesRefusals reports whether the sender of a batch should be spared the retry after an unknown sequence. After a refusal,
// KafkaJS rewinds the sequences of the request's accepted batches too, and stays out of sequence. Sarama 1.45 reorders the records
// that it has queued, and fails them.
//
// Older Java clients are unnamed too, but set no leader epoch in a batch. An old librdkafka behind a proxy that answers ApiVersions
// does match, and inflight.Arrivals keeps its batches in order.
func (r *request) mishandlesRefusals(b batch.Batch) bool {
	return r.mayRebuildBatches() && b.LeaderEpoch() == 0
}

// isKafkaJSFetch reports whether a fetch is exempt from errFetchUnsettled. KafkaJS has no event for the end of a partition. It would
// rejoin its group after each error, for as long as the partition is below min ISR.
func (r *request) isKafkaJSFetch() bool {
	return r.session.library == libraryUnnamed && r.version == kafkaJSFetch
}
