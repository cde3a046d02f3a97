package clients

import (
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"hash/crc32"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// irregularResponses has Apache Kafka's error code for each irregular batch. TestIrregularBatchesOfKafka writes it.
const irregularResponses = "testdata/irregular_batches.txt"

var flips = flag.Int("flips", 100, "batches with a flipped bit for each codec, in TestIrregularBatchesOfKafka")

// TestIrregularBatches compares StreamBus's responses to irregular batches with Apache Kafka's recorded ones.
func TestIrregularBatches(t *testing.T) {
	text, err := os.ReadFile(irregularResponses)
	if err != nil {
		t.Fatal(err)
	}
	kafka := map[string]string{}
	for line := range strings.Lines(string(text)) {
		key, code, _ := strings.Cut(strings.TrimSpace(line), "\t")
		kafka[key] = code
	}
	compareIrregular(t, kafka)
}

// compareIrregular sends each batch to StreamBus. It must accept the same ones as Kafka, and store them so that a
// consumer with other decoders reads them.
func compareIrregular(t *testing.T, kafka map[string]string) {
	p := newRawProducer(t, startStreamBus(t))
	for _, b := range irregularBatches() {
		want, ok := kafka[b.key()]
		if !ok {
			t.Fatalf("%s lacks %q: run go test -tags e2e,clients ./broker/clients -run TestIrregularBatchesOfKafka -record",
				irregularResponses, b.key())
		}
		// Kafka has no error code for an exception in a decoder (clearError).
		if want == wire.CodeUnknownServerError.String() || b.malformed {
			want = wire.CodeInvalidRecord.String()
		}

		got := p.produce(b)
		if code := wire.ErrorCode(got.ErrorCode).String(); code != want {
			t.Errorf("%s: %s (%s), but Kafka returns %s", b.name, code, *cmp.Or(got.ErrorMessage, new("")), kafka[b.key()])
		} else if got.ErrorCode == 0 {
			p.checkReadable(b, got.BaseOffset)
		}
	}
}

// key identifies a batch and its bytes, which can change with a compressor's version.
func (b irregular) key() string {
	return fmt.Sprintf("%s (%08x)", b.name, crc32.ChecksumIEEE(b.records))
}

// rawProducer sends batches, byte for byte, to a new topic.
type rawProducer struct {
	t     *testing.T
	conn  *caseRunner
	topic string
}

func newRawProducer(t *testing.T, to *target) *rawProducer {
	p := &rawProducer{t, &caseRunner{target: to}, "irregular-" + to.run}
	t.Cleanup(p.conn.disconnect)
	p.roundTrip(&kmsg.CreateTopicsRequest{Version: 4, TimeoutMillis: int32(hangTimeout.Milliseconds()),
		Topics: []kmsg.CreateTopicsRequestTopic{{Topic: p.topic, NumPartitions: 1, ReplicationFactor: 1}}})

	// Kafka leads the partition a moment after it has created the topic.
	for until := time.Now().Add(hangTimeout); p.produce(irregular{count: 2, records: bothPlain}).ErrorCode != 0; {
		if time.Now().After(until) {
			t.Fatal("the topic accepts no regular batch")
		}
		time.Sleep(20 * time.Millisecond)
	}
	return p
}

func (p *rawProducer) roundTrip(req kmsg.Request) kmsg.Response {
	resp, err := p.conn.roundTrip(req)
	if err != nil {
		p.t.Fatal(err)
	}
	return resp
}

func (p *rawProducer) produce(b irregular) kmsg.ProduceResponseTopicPartition {
	now := time.Now().UnixMilli()
	raw := (&kmsg.RecordBatch{
		Length: int32(batch.HeaderSize - 12 + len(b.records)), PartitionLeaderEpoch: -1, Magic: 2, Attributes: int16(b.codec),
		LastOffsetDelta: b.count - 1, FirstTimestamp: now, MaxTimestamp: now, ProducerID: -1, ProducerEpoch: -1,
		FirstSequence: -1, NumRecords: b.count, Records: b.records,
	}).AppendTo(nil)
	binary.BigEndian.PutUint32(raw[17:], batch.Batch(raw).ComputeCRC())

	resp := p.roundTrip(&kmsg.ProduceRequest{Version: 8, Acks: 1, TimeoutMillis: int32(hangTimeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{{Topic: p.topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: raw}}}}})
	return resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0]
}

// checkReadable fetches an accepted batch, and decodes it with franz-go.
func (p *rawProducer) checkReadable(b irregular, offset int64) {
	resp := p.roundTrip(&kmsg.FetchRequest{Version: 11, ReplicaID: -1, MaxBytes: 1 << 20, SessionEpoch: -1,
		Topics: []kmsg.FetchRequestTopic{{Topic: p.topic, Partitions: []kmsg.FetchRequestTopicPartition{
			{FetchOffset: offset, CurrentLeaderEpoch: -1, PartitionMaxBytes: 1 << 20},
		}}}})
	read, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset},
		&resp.(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	if read.Err != nil || len(read.Records) != int(b.count) {
		p.t.Errorf("%s: a consumer reads %d of %d records: %v", b.name, len(read.Records), b.count, read.Err)
	}
}
