package measure

import (
	"sync/atomic"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// Partition collects what happens in one partition during the current second. Workers may call Written and Delivered
// concurrently; only the sampler's goroutine may use the exported fields.
type Partition struct {
	// Leader is the last known leader, or -1.
	Leader int32
	// Lag is the highest lag of any consumer, and LagTime that of any watched group.
	Lag     int64
	LagTime time.Duration

	written, serviceNs, delivered, endToEndNs atomic.Int64
}

// Written counts a record for which the leader responded after the given time.
func (p *Partition) Written(serviceTime time.Duration) {
	p.written.Add(1)
	p.serviceNs.Add(int64(serviceTime))
}

// Delivered counts a record's end-to-end latency.
func (p *Partition) Delivered(latency time.Duration) {
	p.delivered.Add(1)
	p.endToEndNs.Add(int64(max(latency, 0)))
}

// take ends the current second.
func (p *Partition) take() Cell {
	c := Cell{Written: float32(p.written.Swap(0)), ServiceNs: float32(p.serviceNs.Swap(0)),
		Delivered: float32(p.delivered.Swap(0)), EndToEndNs: float32(p.endToEndNs.Swap(0)), Lag: float32(p.Lag),
		LagNs: float32(p.LagTime)}
	p.Lag, p.LagTime = 0, 0
	return c
}

// topicPartitions holds the partitions of one topic.
type topicPartitions struct {
	name       string
	partitions []Partition
}

// AddTopic returns the counters of a topic's partitions. Call it before the first sample.
func (m *Metrics) AddTopic(name string, partitions int32) []Partition {
	list := make([]Partition, partitions)
	for i := range list {
		list[i].Leader = -1
	}
	m.topics = append(m.topics, topicPartitions{name, list})
	return list
}

// SamplePartitions moves the partitions' counts into the breakdown, as those of the given row. A broker gets the counts
// of the partitions that it leads now.
func (m *Metrics) SamplePartitions(row report.Second) {
	b := &m.Breakdown
	if b.Width == 0 {
		b.Width = time.Second
		for _, t := range m.topics {
			for i := range t.partitions {
				b.Partitions = append(b.Partitions, Row{Topic: t.name, ID: int32(i)})
			}
		}
	}
	b.End = time.Duration(row.TNs)
	middle, limit := b.End-time.Duration(row.WidthNs/2), b.columnLimit()
	for int(middle/b.Width) >= limit {
		b.coarsen()
	}
	column, next := int(max(middle, 0)/b.Width), 0
	brokers := map[int32]Cell{}
	for _, t := range m.topics {
		for i := range t.partitions {
			leader, c := t.partitions[i].Leader, t.partitions[i].take()
			b.Partitions[next].Leader = leader
			b.Partitions[next].add(column, limit, c)
			brokers[leader] = brokers[leader].Plus(c)
			next++
		}
	}
	delete(brokers, -1)
	for id, c := range brokers {
		b.broker(id).add(column, limit, c)
	}
}
