package produce

import (
	"bytes"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// A sample has this many records or bytes of a flow, whichever comes first.
const (
	checkedRecords = 500
	checkedBytes   = 4 << 20
)

// Sample returns the first records of produce flow source, whose topic has the given number of partitions. value
// replaces their values, unless it is nil.
func Sample(s *plan.Scenario, source int, value *plan.Value, partitions int32) (samples []capture.Record, err error) {
	flow := &s.Produce[source]
	g, err := gen.NewRecords(flow, s.RecordSeed(), source, 0, 1)
	var output *gen.Values
	if err == nil && value != nil {
		output, err = gen.NewValues(*value, gen.SampleSeed, 0, 1)
	}
	if err != nil {
		return nil, err
	}

	replay := newReplayer(flow, g)
	place := newPlacement(flow, replay, partitions)
	for size := 0; len(samples) < checkedRecords && size < checkedBytes && (replay == nil || replay.cursor.Pass() == 0); {
		g.Begin(gen.SampleTime)
		key, keyed := g.Keys.Append([]byte{}, gen.SampleTime)
		r := capture.Record{Value: g.Values.Append(nil, gen.SampleTime)}
		if keyed {
			r.Key, r.Partition = key, gen.PartitionBy(flow.Hash, key, partitions)
		}
		if partition, ok := place(r.Key); ok {
			r.Partition = partition
		}
		if output != nil {
			r.Value = output.Append(nil, gen.SampleTime)
		}
		if replay != nil {
			for _, h := range replay.cursor.Record().Headers {
				if gen.KeepsHeader(flow, h.Name) {
					r.Headers = append(r.Headers, capture.Header{Name: bytes.Clone(h.Name), Value: bytes.Clone(h.Value)})
				}
			}
			replay.cursor.Advance()
		}
		for i, h := range g.Headers {
			r.Headers = append(r.Headers, capture.Header{Name: []byte(flow.Headers[i].Key), Value: h.Append(nil, gen.SampleTime)})
		}
		samples, size = append(samples, r), size+r.Size()
	}
	return samples, nil
}
