package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// held says for which brokers partitions wait on their way, and what to do; "" if it is for none that is away.
func held(ctx context.Context, c *Client, under map[place]reassignment) string {
	ctx, done := c.within(ctx)
	defer done()
	nodes, _, err := c.nodes(ctx)
	if err != nil {
		return "" // who waits asks again
	}
	topics, err := c.topicsNow(ctx)
	if err != nil {
		return ""
	}
	return heldBy(nodes, topics, under)
}

// heldBy is held, of a cluster as it is; under are the reassignments in progress.
func heldBy(nodes []Node, topics []kmsg.MetadataResponseTopic, under map[place]reassignment) string {
	var cut named // partitions that nobody here has all of
	var of, away []string
	late := map[int32]bool{} // brokers that are to have a copy
	for _, t := range topics {
		topic := deref(t.Topic, "")
		for _, p := range t.Partitions {
			r, moves := under[place{topic, p.Partition}]
			if !moves {
				continue
			}
			if p.Leader < 0 {
				if cut = append(cut, fmt.Sprintf("%s-%d", topic, p.Partition)); !slices.Contains(of, topic) {
					of = append(of, topic)
				}
				continue
			}
			for _, b := range p.Replicas {
				late[b] = late[b] || !slices.Contains(p.ISR, b) && !slices.Contains(r.removing, b)
			}
		}
	}
	for _, b := range nodes {
		if b.State == "away" && late[b.ID] {
			away = append(away, fmt.Sprint(b.ID))
		}
	}
	var out []string
	if len(cut) > 0 {
		out = append(out, fmt.Sprintf("%s cannot be copied: none of the brokers that have all of it is here. Start them again; if they are gone for good, `streambus cluster elect --unclean %s` goes on without what only they have.",
			cut.of("partition"), strings.Join(of, " ")))
	}
	for _, id := range away {
		out = append(out, fmt.Sprintf("This waits for broker %s, which is away and is to have copies. Start it again; if it is gone for good, `streambus cluster drain %[1]s` does without it.", id))
	}
	return strings.Join(out, "\n")
}
