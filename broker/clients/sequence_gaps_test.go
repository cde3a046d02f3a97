//go:build clients

package clients

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/engine/batch"
)

// sequenceGaps finds out from the traffic whether the client or the broker is the cause of each OUT_OF_ORDER_SEQUENCE_NUMBER.
type sequenceGaps struct {
	mu       sync.Mutex
	previous map[batchStream]answeredBatch
	// skipped has the clients that sent a batch without its predecessor before it on the same connection.
	skipped map[string]bool
	// unjustified describes the batches that got the error although they directly followed their predecessor, and that did not get it.
	unjustified []string
}

// batchStream is what one producer sends to one partition on one connection.
type batchStream struct {
	conn      net.Conn
	topic     string
	topicID   [16]byte
	partition int32
	producer  batch.ProducerID
	epoch     batch.ProducerEpoch
}

type answeredBatch struct {
	last batch.Sequence
	code int16
}

// observe must see a connection's exchanges in order.
func (g *sequenceGaps) observe(conn net.Conn, client string, request *kmsg.ProduceRequest, response *kmsg.ProduceResponse) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.previous == nil {
		g.previous, g.skipped = map[batchStream]answeredBatch{}, map[string]bool{}
	}
	codes := map[batchStream]int16{}
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			codes[batchStream{topic: topic.Topic, topicID: topic.TopicID, partition: p.Partition}] = p.ErrorCode
		}
	}
	outOfOrder := kerr.OutOfOrderSequenceNumber.Code
	for _, topic := range request.Topics {
		for _, p := range topic.Partitions {
			b, err := batch.First(p.Records)
			if err != nil || b.ProducerID() == batch.NoProducerID {
				continue
			}
			stream := batchStream{topic: topic.Topic, topicID: topic.TopicID, partition: p.Partition}
			code := codes[stream]
			stream.conn, stream.producer, stream.epoch = conn, b.ProducerID(), b.ProducerEpoch()
			before, seen := g.previous[stream]
			g.previous[stream] = answeredBatch{b.LastSequence(), code}
			switch {
			case code != outOfOrder:
			case !seen || before.last.Add(1) != b.BaseSequence():
				g.skipped[client] = true
			case before.code != outOfOrder:
				g.unjustified = append(g.unjustified, fmt.Sprintf("%s: sequence %d in partition %d, whose predecessor got code %d",
					client, b.BaseSequence(), p.Partition, before.code))
			}
		}
	}
}

// verdict returns copies of the fields of the same names.
func (g *sequenceGaps) verdict() (skipped map[string]bool, unjustified []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	return maps.Clone(g.skipped), slices.Clone(g.unjustified)
}
