package controller

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/transport/rpc"
)

// verificationLifetime spans several of a leader's repetitions, which follow each other every second.
const verificationLifetime = 5 * time.Second

// verifications holds the leaders' word that the replicas which reassignments keep are verified. It is in memory only,
// because a leader repeats it until the reassignment completes.
type verifications struct {
	mu     sync.Mutex
	latest map[decisions.Leadership]verification
}

type verification struct {
	at      time.Time
	brokers []int32
}

func (v *verifications) add(all rpc.Verifications, now time.Time) {
	v.mu.Lock()
	defer v.mu.Unlock()
	maps.DeleteFunc(v.latest, func(_ decisions.Leadership, x verification) bool { return now.Sub(x.at) >= verificationLifetime })
	if v.latest == nil {
		v.latest = map[decisions.Leadership]verification{}
	}
	for _, x := range all {
		term := decisions.Leadership{Partition: decisions.Partition{Topic: x.Topic, Index: x.Index}, Epoch: x.Epoch}
		v.latest[term] = verification{now, x.Brokers}
	}
}

// has is decisions.Policy.Verified.
func (v *verifications) has(term decisions.Leadership, brokers []int32) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	x := v.latest[term]
	return time.Since(x.at) < verificationLifetime && slices.Equal(x.brokers, brokers)
}
