package metrics

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/coordination/group"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/lag"
)

// maxSeries bounds the committed offsets that are emitted (ST2), because any client that may commit can create more.
const maxSeries = 50_000

// leaderTimeout is how long a scrape waits for partition leaders. Prometheus's default scrape timeout is 10 s.
const leaderTimeout = time.Second

// groupLag is a group's committed offset for a partition, with the partition's high watermark.
type groupLag struct {
	group string
	group.TopicPartition
	committed batch.Offset
	end       batch.Offset // batch.NoOffset if unknown
}

// behind returns the lag, if the high watermark is known.
func (l *groupLag) behind() float64 {
	return float64(lag.Position{Committed: int64(l.committed), End: int64(l.end)}.Offsets())
}

// commits passes each committed offset to f, by group and topic, and counts those omitted. It skips deleted topics.
func commits(r *Sources, f func(groupLag)) (omitted int) {
	listed := 0
	for _, local := range r.Groups.Loaded() {
		for _, g := range local.Offsets.Names() {
			committed := local.Offsets.All(g)
			if !utf8.ValidString(g) || listed+len(committed) > maxSeries {
				omitted += len(committed)
				continue
			}
			for _, c := range committed {
				if t := r.Topics.Topic(c.Topic); t == nil || int(c.Partition) >= t.Partitions {
					continue
				} else if _, offline := t.Local(int(c.Partition)); offline && r.Cluster == nil {
					continue
				}
				listed++
				f(groupLag{g, c.TopicPartition, c.Offset, batch.NoOffset})
			}
		}
	}
	return omitted
}

// lags returns the committed offsets with the high watermarks, which it requests from the leaders. It reads the commits
// first, so that a high watermark can only be too new.
func lags(r *Sources) []groupLag {
	var all []groupLag
	commits(r, func(l groupLag) {
		if len(all) == cap(all) { // append grows by a quarter, which leaves four times the result as garbage
			all = slices.Grow(all, min(len(all), maxSeries-len(all)))
		}
		all = append(all, l)
	})
	return withHighWatermarks(r, all)
}

func withHighWatermarks(r *Sources, all []groupLag) []groupLag {
	remote := map[int32][]*groupLag{} // by leader
	for i := range all {
		end, leader := localHighWatermark(r, all[i].TopicPartition)
		all[i].end = end
		if leader != meta.NoBroker {
			remote[leader] = append(remote[leader], &all[i])
		}
	}
	askLeaders(r.Cluster, remote)
	return all
}

// localHighWatermark returns the high watermark of a partition that this broker leads. Otherwise it returns the leader
// to ask, or meta.NoBroker if there is none.
func localHighWatermark(r *Sources, at group.TopicPartition) (end batch.Offset, leader int32) {
	t := r.Topics.Topic(at.Topic)
	if t == nil {
		return batch.NoOffset, meta.NoBroker
	}
	if p, _ := t.Local(int(at.Partition)); p != nil && p.Role().Leads() {
		if r.Cluster != nil && !(partition.Leader{Partition: p}).Settled() { // a new leader's high watermark may be stale
			return batch.NoOffset, meta.NoBroker
		}
		return p.HighWatermark(), meta.NoBroker
	}
	if int(at.Partition) >= t.Replicas.Len() || t.Replicas.At(int(at.Partition)).Leader == r.NodeID {
		return batch.NoOffset, meta.NoBroker
	}
	return batch.NoOffset, t.Replicas.At(int(at.Partition)).Leader
}

// askLeaders sends one request to each leader concurrently and waits at most leaderTimeout.
func askLeaders(c *Cluster, remote map[int32][]*groupLag) {
	if len(remote) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()
	var wg sync.WaitGroup
	for leader, all := range remote {
		wg.Go(func() { askLeader(ctx, c, leader, all) })
	}
	wg.Wait()
}

// askLeader requests each partition once, however many groups consume it.
func askLeader(ctx context.Context, c *Cluster, leader int32, all []*groupLag) {
	slices.SortFunc(all, func(a, b *groupLag) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var of []group.TopicPartition
	for i, l := range all {
		if i == 0 || l.TopicPartition != all[i-1].TopicPartition {
			of = append(of, l.TopicPartition)
		}
	}
	ends := c.HighWatermarks(ctx, leader, of)
	if len(ends) != len(of) {
		return
	}
	at := 0
	for _, l := range all {
		if l.TopicPartition != of[at] {
			at++
		}
		l.end = ends[at]
	}
}

// lag emits the groups' offsets and lag. If a high watermark is unknown, it omits that lag and the topic's sum, which
// would be wrong.
func (e *emitter) lag(all []groupLag) {
	for i := 0; i < len(all); {
		first, known := all[i], true
		var committed, behind float64
		for ; i < len(all) && all[i].group == first.group && all[i].Topic == first.Topic; i++ {
			l := &all[i]
			e.num("kafka_consumergroup_current_offset", float64(l.committed), l.group, l.Topic, itoa(l.Partition))
			committed += float64(l.committed)
			if l.end == batch.NoOffset {
				known = false
				continue
			}
			e.num("kafka_consumergroup_lag", l.behind(), l.group, l.Topic, itoa(l.Partition))
			behind += l.behind()
		}
		e.num("kafka_consumergroup_current_offset_sum", committed, first.group, first.Topic)
		if known {
			e.num("kafka_consumergroup_lag_sum", behind, first.group, first.Topic)
		}
	}
}
