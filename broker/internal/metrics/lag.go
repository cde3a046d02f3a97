package metrics

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/streambus/streambus/broker/internal/group"
	"github.com/streambus/streambus/broker/internal/meta"
	"github.com/streambus/streambus/broker/internal/partition"
	"github.com/streambus/streambus/engine/batch"
)

// maxSeries bounds the offsets of groups that are shown (ST2): whoever may commit makes as many as they like.
const maxSeries = 50_000

// askTime is how long a scrape waits for the leaders of partitions. Prometheus gives it 10 s by default.
const askTime = time.Second

// lag is what a group has committed for a partition, and where that ends.
type lag struct {
	group string
	group.TopicPartition
	committed batch.Offset
	end       batch.Offset // batch.NoOffset: it is not known
}

// behind is what the group has still to read. The end may be older than the commit.
func (l *lag) behind() float64 { return float64(max(l.end-l.committed, 0)) }

// commits lists what is committed, in the order of groups and topics, and counts what is left out. A topic deleted since is nothing to catch up with.
func commits(r *Sources) (all []lag, left int) {
	for _, here := range r.Groups.Loaded() {
		for _, g := range here.Offsets.Names() {
			committed := here.Offsets.All(g)
			if !utf8.ValidString(g) || len(all)+len(committed) > maxSeries {
				left += len(committed)
				continue
			}
			for _, c := range committed {
				if t := r.Topics.Topic(c.Topic); t == nil || int(c.Partition) >= t.Partitions {
					continue
				} else if _, offline := t.Here(int(c.Partition)); offline && r.Cluster == nil {
					continue
				}
				all = append(all, lag{g, c.TopicPartition, c.Offset, batch.NoOffset})
			}
		}
	}
	return all, left
}

// lags is commits with the ends of the partitions, as far as they can be known: a partition's leader alone knows how far it is committed, and is asked.
// That comes after the commits were read, since an end may only be too new.
func lags(r *Sources) []lag {
	all, _ := commits(r)
	afar := map[int32][]*lag{} // by leader
	for i := range all {
		end, leader := endHere(r, all[i].TopicPartition)
		if all[i].end = end; leader != meta.NoBroker {
			afar[leader] = append(afar[leader], &all[i])
		}
	}
	askLeaders(r.Cluster, afar)
	return all
}

// endHere gives the end of a partition that this broker leads, or else says who does; meta.NoBroker: nobody is to be asked.
func endHere(r *Sources, at group.TopicPartition) (end batch.Offset, leader int32) {
	t := r.Topics.Topic(at.Topic)
	if t == nil {
		return batch.NoOffset, meta.NoBroker
	}
	if p, _ := t.Here(int(at.Partition)); p != nil && p.Role().Leads() {
		if r.Cluster != nil && !(partition.Leader{Partition: p}).Settled() { // it has just begun to lead
			return batch.NoOffset, meta.NoBroker
		}
		return p.HighWatermark(), meta.NoBroker
	}
	if int(at.Partition) >= len(t.Replicas) || t.Replicas[at.Partition].Leader == r.NodeID {
		return batch.NoOffset, meta.NoBroker
	}
	return batch.NoOffset, t.Replicas[at.Partition].Leader
}

// askLeaders asks all at once, one question each, and waits no longer than askTime.
func askLeaders(c *Cluster, afar map[int32][]*lag) {
	if len(afar) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), askTime)
	defer cancel()
	var wg sync.WaitGroup
	for leader, all := range afar {
		wg.Go(func() { askLeader(ctx, c, leader, all) })
	}
	wg.Wait()
}

// askLeader asks once for a partition, however many groups read it.
func askLeader(ctx context.Context, c *Cluster, leader int32, all []*lag) {
	slices.SortFunc(all, func(a, b *lag) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	var of []group.TopicPartition
	for i, l := range all {
		if i == 0 || l.TopicPartition != all[i-1].TopicPartition {
			of = append(of, l.TopicPartition)
		}
	}
	ends := c.Ends(ctx, leader, of)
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

// lag shows the offsets of groups. Where an end is not known there is no lag, and no sum of it: part of one would be a wrong number.
func (e *emitter) lag(all []lag) {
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
