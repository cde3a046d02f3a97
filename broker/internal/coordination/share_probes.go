package coordination

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/broker/internal/cluster/transport"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	groupshare "github.com/streambus/streambus/broker/internal/coordination/group/share"
	"github.com/streambus/streambus/broker/internal/coordination/share"
	"github.com/streambus/streambus/broker/internal/coordination/share/state"
)

const (
	// probeInterval is how often a coordinator probes the share partitions of a group whose assignments follow the
	// backlog. It probes the other groups in one round out of quietRounds.
	probeInterval = 250 * time.Millisecond
	quietRounds   = 8

	// probeTimeout bounds a round. A leader stops reading timestamps after half of it, and continues in the next.
	probeTimeout = 2 * time.Second
	// probesPerCall keeps a call far below the size limit of a request.
	probesPerCall = 2000
)

// shareProber brings what the partition leaders know to the share groups that this broker coordinates: the backlog for
// their assignments, and the age of their oldest records. It sends nothing without share groups.
type shareProber struct {
	*Coordinators
	rounds int
}

// probed is one group's part of a round.
type probed struct {
	shares   group.Shares
	id       string
	observed []groupshare.Observation
}

// round probes the groups that are due.
func (p *shareProber) round(ctx context.Context) {
	p.rounds++
	var groups []probed
	probes, results := map[int32][]state.Probe{}, map[int32][]*state.Status{} // by leader
	for _, local := range p.Groups.Loaded() {
		for _, id := range local.Shares.Names() {
			all := local.Shares.Probes(id, p.rounds%quietRounds == 0)
			if len(all) == 0 {
				continue
			}
			g := probed{local.Shares, id, make([]groupshare.Observation, len(all))}
			for i, q := range all {
				g.observed[i] = groupshare.Observation{TopicPartition: consumer.TopicPartition{Topic: q.Topic, Partition: q.Partition},
					Start: q.Start}
				leader := p.leaders.LeaderOf(p.Topics.Store().Image().ByID.Get(q.Topic), q.Partition)
				probes[leader], results[leader] = append(probes[leader], q), append(results[leader], &g.observed[i].Status)
			}
			groups = append(groups, g)
		}
	}
	if len(groups) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for leader, all := range probes {
		wg.Go(func() {
			for i, status := range p.ask(ctx, leader, all) {
				*results[leader][i] = status
			}
		})
	}
	wg.Wait()
	for _, g := range groups {
		g.shares.Observe(g.id, g.observed)
	}
}

// ask returns the statuses of the first probes. The others stay unknown: the leader has failed.
func (p *shareProber) ask(ctx context.Context, leader int32, all []state.Probe) (out []state.Status) {
	if leader == p.leaders.Node {
		return p.answerProbes(ctx, all)
	}
	broker := p.Topics.Store().Image().Registered[leader]
	if broker == nil {
		return nil
	}
	for some := range slices.Chunk(all, probesPerCall) {
		statuses, err := p.shareState.Probe(ctx, transport.TargetOf(broker), some)
		if err != nil {
			break
		}
		out = append(out, statuses...)
	}
	return out
}

// answerProbes implements remote.Server.Probe.
func (c *Coordinators) answerProbes(ctx context.Context, all []state.Probe) []state.Status {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout/2)
	defer cancel()
	out, v := make([]state.Status, len(all)), c.Topics.Live().View()
	for i, q := range all {
		t := c.Topics.ByID(q.Topic)
		if t == nil {
			continue
		}
		keep := share.Retention{Mirrored: t.Mirror}
		if slices.Contains(v.Topic(t.Settings, "cleanup.policy").Items, "delete") {
			const century = 100 * 365 * 24 * time.Hour
			keep.Time = time.Duration(min(v.Topic(t.Settings, "retention.ms").Num, century.Milliseconds())) * time.Millisecond
			keep.Bytes = v.Topic(t.Settings, "retention.bytes").Num
		}
		if p, err := t.Partition(q.Partition); err == nil {
			out[i] = c.Shares.Probe(ctx, q, share.Source{Topic: t.Name, Rules: &t.Rules, Partition: p}, keep)
		}
	}
	return out
}
