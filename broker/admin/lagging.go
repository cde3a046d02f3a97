package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/internal/sleep"
)

// progressWindow is how long Overview watches out-of-sync replicas to see whether they are being replicated.
const progressWindow = time.Second

// laggard is a replica that is out of sync although its partition has a live leader. A replica that a reassignment is
// still adding is not one.
type laggard struct {
	partitionKey
	broker, leader int32
	offline        bool // its broker cannot open it
	throttled      bool
	progress       progress
}

type progress uint8

const (
	unknown progress = iota
	advancing
	stalled
)

// measureProgress finds out which laggards on responsive brokers are being replicated, from the sizes of their logs.
func (c *Client) measureProgress(ctx context.Context, all []laggard, responsive func(broker int32) bool) {
	byBroker := map[int32][]*laggard{}
	for i, l := range all {
		if responsive(l.broker) && !l.offline {
			byBroker[l.broker] = append(byBroker[l.broker], &all[i])
		}
	}
	ctx, cancel := context.WithTimeout(ctx, progressWindow+probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for broker, some := range byBroker {
		wg.Go(func() {
			before := c.logSizes(ctx, broker, some)
			if len(before) == 0 {
				return
			}
			_ = sleep.For(ctx, progressWindow)
			after := c.logSizes(ctx, broker, some)
			for _, l := range some {
				if size, known := after[l.partitionKey]; known && size != before[l.partitionKey] {
					l.progress = advancing
				} else if known {
					l.progress = stalled
				}
			}
		})
	}
	wg.Wait()
}

// logSizes returns the sizes of a broker's replicas, as far as it reports them.
func (c *Client) logSizes(ctx context.Context, broker int32, of []*laggard) map[partitionKey]int64 {
	partitions := map[string][]int32{}
	for _, l := range of {
		partitions[l.topic] = append(partitions[l.topic], l.partition)
	}
	var topics []kmsg.DescribeLogDirsRequestTopic
	for topic, some := range partitions {
		topics = append(topics, kmsg.DescribeLogDirsRequestTopic{Topic: topic, Partitions: some})
	}
	d, _ := describeDisk(ctx, retrying{c.kgo.Broker(int(broker))}, topics)
	return d.sizes
}

// lagWarnings says for each broker what is known about why its replicas are out of sync. Brokers that are down are
// reported elsewhere.
func (f findings) lagWarnings() (out []string) {
	type link struct{ follower, leader int32 }
	active := map[link]bool{} // one fetcher serves all partitions of a link, so some of them may just be waiting their turn
	for _, l := range f.laggards {
		if l.progress == advancing {
			active[link{l.broker, l.leader}] = true
		}
	}
	byBroker := map[int32]map[string]nameList{} // partitions by explanation
	for _, l := range f.laggards {
		var why string
		switch id := fmt.Sprint(l.broker); {
		case slices.Contains(f.fenced, id):
			continue
		case slices.Contains(f.full, id):
			why = "it cannot replicate until its disk has free space."
		case f.isSilent(l.broker):
			why = "it does not respond, so its progress is unknown."
		case l.offline:
			why = "its replica is offline. Its log gives the reason."
		case f.problems.standsBy(l.broker):
			why = "it is demoted."
		case f.problems.demoted(l.broker):
			why = "it is demoted, and has not caught up, so it cannot stand in for another broker yet."
		case l.throttled:
			why = fmt.Sprintf("replication is throttled. To lift that: `streambus config unset --topic TOPIC %s`.", throttledReplicas)
		case active[link{l.broker, l.leader}]:
			why = "it is catching up."
		case l.progress == stalled:
			why = fmt.Sprintf("it replicated nothing from the leader, broker %d, in %v. If that lasts, check the network between the two and the log of broker %d.",
				l.leader, progressWindow, l.broker)
		default:
			why = "it did not report its progress. If that lasts, check its log."
		}
		if byBroker[l.broker] == nil {
			byBroker[l.broker] = map[string]nameList{}
		}
		byBroker[l.broker][why] = append(byBroker[l.broker][why], fmt.Sprintf("%s-%d", l.topic, l.partition))
	}
	for _, broker := range slices.Sorted(maps.Keys(byBroker)) {
		for _, why := range slices.Sorted(maps.Keys(byBroker[broker])) {
			list, _ := byBroker[broker][why].list("partition")
			out = append(out, fmt.Sprintf("Broker %d is out of the ISR of %s: %s", broker, list, why))
		}
	}
	return out
}

func (h probeResult) isSilent(broker int32) bool {
	return slices.ContainsFunc(h.silent, func(b Node) bool { return b.ID == broker })
}
