package kclient

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/streambus/streambus/wire/client"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// ErrRejected wraps a broker's final refusal of a record. The cluster was reached, but the load cannot be measured.
var ErrRejected = errors.New("the cluster rejected a record")

// IsRejection reports whether a produce failed with an error code that no retry can change.
func IsRejection(err error) bool {
	code, ok := errors.AsType[*kerr.Error](err)
	return ok && !code.Retriable
}

// Rejection describes why a broker rejected a record with err. franz-go drops the broker's message, so for a record
// that failed validation, Rejection sends it once more in a request of its own and reads the response.
func Rejection(ctx context.Context, c *kgo.Client, r *kgo.Record, err error) error {
	if !errors.Is(err, kerr.InvalidRecord) && !errors.Is(err, kerr.InvalidTimestamp) && !errors.Is(err, kerr.PolicyViolation) {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if reason := askAgain(ctx, c, r); reason != "" {
		return fmt.Errorf("%w The broker says: %.500q", err, reason)
	}
	return err
}

// askAgain produces a record, and returns the error message of the response, if it gets one.
func askAgain(ctx context.Context, c *kgo.Client, r *kgo.Record) string {
	metadata, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &r.Topic}}}).RequestWith(ctx, c)
	if err != nil || len(metadata.Topics) != 1 {
		return ""
	}
	topic := metadata.Topics[0]
	for _, p := range topic.Partitions {
		if p.Partition != r.Partition {
			continue
		}
		request := &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{{Topic: r.Topic, TopicID: topic.TopicID,
			Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: r.Partition, Records: batchOf(r)}}}}}
		answer, err := c.Broker(int(p.Leader)).Request(ctx, client.ByName(request))
		response, _ := answer.(*kmsg.ProduceResponse)
		if err != nil || len(response.Topics) != 1 || len(response.Topics[0].Partitions) != 1 {
			return ""
		}
		result := response.Topics[0].Partitions[0]
		if len(result.ErrorRecords) > 0 && result.ErrorRecords[0].ErrorMessage != nil { // Kafka's other message is a summary
			return *result.ErrorRecords[0].ErrorMessage
		} else if result.ErrorMessage != nil {
			return *result.ErrorMessage
		}
	}
	return ""
}

// batchOf encodes a batch of one record, without a producer ID.
func batchOf(r *kgo.Record) []byte {
	const lengthAt, epochAt, crcAt, attributesAt = 8, 12, 17, 21
	record := kmsg.Record{Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kmsg.Header{Key: h.Key, Value: h.Value})
	}
	record.Length = int32(len(record.AppendTo(nil)) - 1) // a length of 0 takes one byte
	ms := r.Timestamp.UnixMilli()
	b := (&kmsg.RecordBatch{PartitionLeaderEpoch: -1, Magic: 2, FirstTimestamp: ms, MaxTimestamp: ms, ProducerID: -1, ProducerEpoch: -1,
		FirstSequence: -1, NumRecords: 1, Records: record.AppendTo(nil)}).AppendTo(nil)
	binary.BigEndian.PutUint32(b[lengthAt:], uint32(len(b)-epochAt))
	binary.BigEndian.PutUint32(b[crcAt:], crc32.Checksum(b[attributesAt:], crc32.MakeTable(crc32.Castagnoli)))
	return b
}
