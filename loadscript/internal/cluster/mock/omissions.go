package mock

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Bugs of omission: missing responses, a truncated log, unreadable partitions and withheld records.

// eachTenth passes every tenth produce request from Options.At on to respond. A nil response sends nothing.
func (b *Broker) eachTenth(respond func(*kmsg.ProduceRequest) (kmsg.Response, error)) {
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if n := b.requests.Add(1); n < int64(b.opts.At) || n%10 != 0 {
			return nil, nil, false
		}
		b.injected.Add(1)
		resp, err := respond(r.(*kmsg.ProduceRequest))
		return resp, err, true
	})
}

// tail is how many records Truncate removes from the end of each partition.
const tail = 10

// truncate reports end offsets that are too low, once the logs are long enough.
func (b *Broker) truncate() {
	ends := map[int32]int64{} // by partition of the load's only topic; kfake calls control functions serially
	b.ControlKey(int16(kmsg.Produce), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		for _, t := range r.(*kmsg.ProduceRequest).Topics {
			for _, p := range t.Partitions {
				ends[p.Partition] += int64(binary.BigEndian.Uint32(p.Records[57:])) // the batch's number of records
			}
		}
		return nil, nil, false
	})
	b.ControlKey(int16(kmsg.ListOffsets), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		req := r.(*kmsg.ListOffsetsRequest)
		resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
		for _, t := range req.Topics {
			rt := kmsg.NewListOffsetsResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				if p.Timestamp != -1 || ends[p.Partition] < 20*tail {
					return nil, nil, false // respond correctly
				}
				rp := kmsg.NewListOffsetsResponseTopicPartition()
				rp.Partition, rp.Timestamp, rp.Offset, rp.LeaderEpoch = p.Partition, -1, ends[p.Partition]-tail, 0
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		b.injected.Add(1)
		return resp, nil, true
	})
}

// failStorage responds to fetches with a storage error once the load is under way.
func (b *Broker) failStorage() {
	b.atProduce(func(*kmsg.ProduceRequest) kmsg.Response { b.injected.Add(1); return nil })
	b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if b.injected.Load() == 0 {
			return nil, nil, false
		}
		req := r.(*kmsg.FetchRequest)
		resp := req.ResponseKind().(*kmsg.FetchResponse)
		for _, t := range req.Topics {
			rt := kmsg.NewFetchResponseTopic()
			rt.Topic, rt.TopicID = t.Topic, t.TopicID
			for _, p := range t.Partitions {
				rp := kmsg.NewFetchResponseTopicPartition()
				rp.Partition, rp.ErrorCode = p.Partition, kerr.KafkaStorageError.Code
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, true
	})
}

// withhold returns empty fetch responses for Options.Pause.
func (b *Broker) withhold() {
	var until time.Time
	b.atProduce(func(*kmsg.ProduceRequest) kmsg.Response {
		until = time.Now().Add(b.opts.Pause)
		b.injected.Add(1)
		return nil
	})
	b.ControlKey(int16(kmsg.Fetch), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if b.injected.Load() == 0 || time.Now().After(until) {
			return nil, nil, false
		}
		return r.(*kmsg.FetchRequest).ResponseKind(), nil, true
	})
}
