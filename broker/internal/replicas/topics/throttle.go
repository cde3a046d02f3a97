package topics

import (
	"fmt"
	"math"
	"strconv"
	"strings"

	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/config"
)

// ThrottleRate returns a follower's replication limit for a partition in bytes per second, or -1 if it is not
// throttled. It is called often and the list may name thousands of replicas, so it scans the list instead of parsing
// it.
func ThrottleRate(v *config.View, t *meta.Topic, node, partition int32) int64 {
	return listedRate(v.Long(throttledRateKey), t, node, partition)
}

const throttledRateKey = "follower.replication.throttled.rate"

// CopyRate returns verify.Options.CopyRate. A throttle is often set only on the broker that receives a replica, so that
// broker's dynamic rate comes first. If it has none, this broker's rate applies.
func CopyRate(live *config.Live) func(*meta.Image, int32, decisions.Partition) int64 {
	return func(i *meta.Image, node int32, p decisions.Partition) int64 {
		rate, err := strconv.ParseInt(strings.TrimSpace(i.BrokerSettings[node][throttledRateKey]), 10, 64)
		if err != nil {
			rate = live.View().Long(throttledRateKey)
		}
		rate = listedRate(rate, i.ByID.Get(p.Topic), node, p.Index)
		if rate >= 0 {
			return rate
		}
		return ElectionPolicy(live).MoveRate(i, node, p)
	}
}

// listedRate is ThrottleRate, given the follower's rate.
func listedRate(rate int64, t *meta.Topic, node, partition int32) int64 {
	if t == nil || rate == math.MaxInt64 {
		return -1
	}
	one := fmt.Sprintf("%d:%d", partition, node)
	for item := range strings.SplitSeq(t.Settings["follower.replication.throttled.replicas"], ",") {
		item = strings.TrimSpace(item)
		if item == one || item == "*" {
			return rate
		}
	}
	return -1
}
