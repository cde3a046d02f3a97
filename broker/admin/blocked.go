package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// completionTime is more than the controller needs to complete a reassignment that is in sync.
const completionTime = 15 * time.Second

// blockedReason explains what blocks the reassignments, of which none has ended for some time, with advice. It returns ""
// if it finds no cause.
func blockedReason(ctx context.Context, c *Client, running map[partitionKey]reassignment, stalled time.Duration) string {
	ctx, done := c.withTimeout(ctx)
	defer done()
	nodes, _, err := c.nodes(ctx)
	if err != nil {
		return "" // the caller retries
	}
	topics, err := c.allTopics(ctx)
	if err != nil {
		return ""
	}
	out := []string{describeBlocked(nodes, topics, running)}
	if stalled >= completionTime {
		out = append(out, describeStalled(topics, running, out[0] != "")...)
	}
	receives := map[int32]bool{}
	for _, r := range running {
		for _, id := range r.adding {
			receives[id] = true
		}
	}
	for _, n := range nodes {
		if !receives[n.ID] || n.State != "here" {
			continue
		}
		if d, _ := describeDisk(ctx, c.kgo.Broker(int(n.ID)), noReplicas); d.full {
			out = append(out, fmt.Sprintf("The reassignment waits for broker %d, whose disk is full. Free or add disk space, or run `streambus cluster reassign --cancel`.", n.ID))
		}
	}
	return strings.TrimSpace(strings.Join(out, "\n"))
}

// describeStalled names the reassignments that corruption may block, which the metadata does not show. explained says that
// there is another reason for replicas that do not catch up.
func describeStalled(topics []kmsg.MetadataResponseTopic, running map[partitionKey]reassignment, explained bool) (out []string) {
	var inSync, oneSource nameList
	for _, t := range topics {
		for _, p := range t.Partitions {
			r := running[partitionKey{deref(t.Topic, ""), p.Partition}]
			name := fmt.Sprintf("%s-%d", deref(t.Topic, ""), p.Partition)
			switch {
			case len(r.removing) > 0 && len(except(except(p.Replicas, r.removing), p.ISR)) == 0:
				inSync = append(inSync, name)
			case len(r.adding) > 0 && len(p.ISR) == 1 && !explained:
				oneSource = append(oneSource, name)
			}
		}
	}
	const advice = "The brokers' logs report corrupt records and their repair; `streambus topic trim` gives up those that cannot be repaired, " +
		"and all earlier ones. Restore a compacted topic from a backup instead."
	if len(inSync) > 0 {
		out = append(out, inSync.have("partition")+" all new replicas in sync, but the old ones stay until the new ones are verified. "+
			"That takes time if the log is large, and does not end while they are corrupt or differ: `streambus cluster verify` shows that. "+advice)
	}
	if len(oneSource) > 0 {
		out = append(out, oneSource.have("partition")+" only one replica to copy from. That takes time if it is large or throttled, "+
			"and does not end if it is corrupt. "+advice)
	}
	return out
}

// describeBlocked computes blockedReason from the cluster's metadata; running are the reassignments in progress.
func describeBlocked(nodes []Node, topics []kmsg.MetadataResponseTopic, running map[partitionKey]reassignment) string {
	var leaderless nameList // partitions without a leader
	var of, away []string
	catchingUp := map[int32]bool{} // brokers whose replicas must still catch up
	for _, t := range topics {
		topic := deref(t.Topic, "")
		for _, p := range t.Partitions {
			r, moves := running[partitionKey{topic, p.Partition}]
			if !moves {
				continue
			}
			if p.Leader < 0 {
				leaderless = append(leaderless, fmt.Sprintf("%s-%d", topic, p.Partition))
				if !slices.Contains(of, topic) {
					of = append(of, topic)
				}
				continue
			}
			for _, b := range p.Replicas {
				catchingUp[b] = catchingUp[b] || !slices.Contains(p.ISR, b) && !slices.Contains(r.removing, b)
			}
		}
	}
	for _, b := range nodes {
		if b.State == "away" && catchingUp[b.ID] {
			away = append(away, fmt.Sprint(b.ID))
		}
	}
	var out []string
	if len(leaderless) > 0 {
		out = append(out, fmt.Sprintf("%s cannot be replicated: no in-sync replica is online. Restart those brokers; if they are permanently lost, `streambus cluster elect --unclean %s` continues with data loss.",
			leaderless.of("partition"), strings.Join(of, " ")))
	}
	for _, id := range away {
		out = append(out, fmt.Sprintf("The reassignment waits for broker %s, which is down and must receive replicas. Restart it; if it is permanently lost, run `streambus cluster drain %[1]s`.", id))
	}
	return strings.Join(out, "\n")
}
