package client

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The last versions of requests that identify topics by name.
const (
	lastFetchByName        = 12
	lastOffsetCommitByName = 9

	// LastProduceByName is for a client whose acks ByName would bypass.
	LastProduceByName = 12
)

// ByName limits a request to the versions with topic names if one of its topics has no ID. A broker may offer later
// versions and yet report no IDs, as Kafka does with inter.broker.protocol.version below 2.8.
//
// franz-go does not recognize a limited request: the caller must choose the broker, and set the acks to 1 or -1.
func ByName(req kmsg.Request) kmsg.Request {
	var none [16]byte
	switch r := req.(type) {
	case *kmsg.FetchRequest:
		if slices.ContainsFunc(r.Topics, func(t kmsg.FetchRequestTopic) bool { return t.TopicID == none }) {
			return limited{r, lastFetchByName}
		}
	case *kmsg.ProduceRequest:
		if slices.ContainsFunc(r.Topics, func(t kmsg.ProduceRequestTopic) bool { return t.TopicID == none }) {
			return limited{r, LastProduceByName}
		}
	case *kmsg.OffsetCommitRequest:
		if slices.ContainsFunc(r.Topics, func(t kmsg.OffsetCommitRequestTopic) bool { return t.TopicID == none }) {
			return limited{r, lastOffsetCommitByName}
		}
	}
	return req
}

type limited struct {
	kmsg.Request
	highest int16
}

// MaxVersion implements kmsg.Request.
func (l limited) MaxVersion() int16 { return l.highest }
