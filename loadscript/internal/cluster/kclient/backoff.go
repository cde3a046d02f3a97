package kclient

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// FetchBackoff is how long a partition is paused after a fetch error. It is short because it adds to the measured
// recovery time.
const FetchBackoff = 20 * time.Millisecond

// BackOff pauses the partitions that returned errors. A client that keeps retriable fetch errors would otherwise retry
// them at once.
func BackOff(client *kgo.Client, fetches kgo.Fetches) {
	failed := map[string][]int32{}
	fetches.EachError(func(topic string, p int32, _ error) {
		if topic != "" && p >= 0 {
			failed[topic] = append(failed[topic], p)
		}
	})
	if len(failed) == 0 {
		return
	}
	client.PauseFetchPartitions(failed)
	time.AfterFunc(FetchBackoff, func() { client.ResumeFetchPartitions(failed) })
}

// Bounds of the backoff between polls of the cluster's state.
const (
	MinBackoff = 50 * time.Millisecond
	MaxBackoff = time.Second
)

// NextBackoff returns the backoff that follows pause.
func NextBackoff(pause time.Duration) time.Duration { return min(pause*3/2, MaxBackoff) }
