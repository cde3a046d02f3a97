package api

import "github.com/streambus/streambus/engine/batch"

// The broker protects clients with two retriable errors that Kafka does not send. KafkaJS needs neither, and both harm it, because
// it fails a whole request for one partition's error. So it gets Kafka's responses.
//
// KafkaJS does not send its name, so the broker recognizes it by these request versions. It sends ApiVersions only to its seed
// broker, whereas librdkafka, which needs both errors, begins each connection with another version of that.
const (
	kafkaJSAPIVersions = 2
	kafkaJSProduce     = 7
	kafkaJSFetch       = 11
)

// isKafkaJSProduce reports whether a batch, as the client sent it, is exempt from the refusal of an unknown sequence. KafkaJS has one
// request in flight, and takes no response for another batch's. After a refusal it would rewind the sequences of the accepted
// batches too, and partition the records again, which leaves duplicates and a producer that stays out of sequence.
//
// Older Java clients use the same versions, but set no leader epoch in a batch.
func (r *request) isKafkaJSProduce(b batch.Batch) bool {
	return !r.session.notKafkaJS && r.version == kafkaJSProduce && b.LeaderEpoch() == 0
}

// isKafkaJSFetch reports whether a fetch is exempt from errFetchUnsettled. KafkaJS has no event for the end of a partition. It would
// rejoin its group after each error, for as long as the partition is below min ISR.
func (r *request) isKafkaJSFetch() bool { return !r.session.notKafkaJS && r.version == kafkaJSFetch }
