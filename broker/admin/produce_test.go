package admin

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceResponder starts a cluster with topic t. respond returns the error code and message for each batch, or 0 to
// accept it.
func produceResponder(t *testing.T, timeout time.Duration, respond func(try int, records []byte) (code int16, message string)) *Client {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	try := 0
	cluster.ControlKey(0, func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		r := req.(*kmsg.ProduceRequest)
		part := r.Topics[0].Partitions[0]
		try++
		code, message := respond(try, part.Records)
		if code == 0 {
			return nil, nil, false
		}
		resp := r.ResponseKind().(*kmsg.ProduceResponse)
		p := kmsg.NewProduceResponseTopicPartition()
		p.Partition, p.ErrorCode, p.ErrorMessage = part.Partition, code, &message
		resp.Topics = []kmsg.ProduceResponseTopic{{Topic: r.Topics[0].Topic, TopicID: r.Topics[0].TopicID,
			Partitions: []kmsg.ProduceResponseTopicPartition{p}}}
		return resp, nil, true
	})
	return connect(t, Options{Brokers: cluster.ListenAddrs(), Timeout: timeout})
}

// TestProduceSaysWhy checks that a persistent retriable error is reported with the broker's message, not as a timeout.
func TestProduceSaysWhy(t *testing.T) {
	t.Parallel()
	c := produceResponder(t, 3*time.Second, func(int, []byte) (int16, string) { return kerr.KafkaStorageError.Code, "disk is full" })
	rows, err := c.Produce(t.Context(), ProduceOptions{Topic: "t", Partition: -1, Layout: "%v\n"}, strings.NewReader("a\n"))
	if len(rows) != 0 || !errors.Is(err, kerr.KafkaStorageError) || err.Error() != "produce to t: KAFKA_STORAGE_ERROR: disk is full" {
		t.Errorf("%+v, %v", rows, err)
	}
}

// TestProduceRetries checks that a transient error loses nothing, and that oversized batches are split.
func TestProduceRetries(t *testing.T) {
	t.Parallel()
	c := produceResponder(t, time.Minute, func(try int, records []byte) (int16, string) {
		switch {
		case try == 1:
			return kerr.NotLeaderForPartition.Code, ""
		case len(records) > 2000:
			return kerr.MessageTooLarge.Code, "too large"
		}
		return 0, ""
	})
	in := strings.Repeat(strings.Repeat("x", 99)+"\n", 1000)
	rows, err := c.Produce(t.Context(), ProduceOptions{Topic: "t", Partition: -1, Layout: "%v\n"}, strings.NewReader(in))
	if err != nil || len(rows) != 1 || rows[0] != (Produced{Topic: "t", Records: 1000, Last: 999}) {
		t.Errorf("%+v, %v", rows, err)
	}
	rows, err = c.Produce(t.Context(), ProduceOptions{Topic: "t", Partition: -1, Layout: "%v\n"},
		strings.NewReader("a\n"+strings.Repeat("x", 3000)))
	if !errors.Is(err, kerr.MessageTooLarge) || len(rows) != 1 || rows[0].Records != 1 {
		t.Errorf("one record that is too large: %+v, %v", rows, err)
	}
}

// TestProduceCountsTheOthers checks that acknowledged records are reported although another partition fails.
func TestProduceCountsTheOthers(t *testing.T) {
	t.Parallel()
	s := &sender{c: connect(t, Options{}), topic: "t", by: map[int32]*Produced{}}
	req, resp := make([]kafka.Payload, 3), kafka.Produced{}
	for p := range int32(3) {
		s.queues = append(s.queues, partitionQueue{records: []*Record{{}}, count: 1, sealed: []byte{}, since: time.Now()})
		req[p].Index = p
		resp[req[p].Partition] = &kmsg.ProduceResponseTopicPartition{Partition: p, BaseOffset: 7}
	}
	resp[req[1].Partition].ErrorCode = kerr.InvalidRecord.Code
	err := s.handleResponse(req, resp, nil)
	if rows := s.rows(); !errors.Is(err, kerr.InvalidRecord) || len(rows) != 2 || rows[1] != (Produced{"t", 2, 1, 7, 7}) {
		t.Errorf("%+v, %v", rows, err)
	}
}
