package plan

import (
	"slices"
	"strings"
)

// The partitioners of records without a key.
const (
	// Sticky stays on a partition for batch.size bytes, as Kafka's Java client does.
	Sticky = "sticky"
	// Rotate takes the next partition after each batch, so that even a light load keeps all of them busy.
	Rotate = "rotate"
)

// Hash says how keys choose their partitions, by the name of librdkafka's partitioner. The empty one is Murmur2.
type Hash string

// The default hashes of Kafka's Java client, librdkafka and Sarama. Each leaves records without a key to Sticky or Rotate.
const (
	Murmur2 Hash = "murmur2_random"
	CRC32   Hash = "consistent_random"
	FNV1a   Hash = "fnv1a_random"
)

// HashChoices are the names of all hashes.
var HashChoices = []string{string(Murmur2), string(CRC32), string(FNV1a), "murmur2", "consistent", "fnv1a"}

// HashesNullKeys reports whether the flow's records without a key all go to the partition of the empty key.
func (p *Produce) HashesNullKeys() bool {
	return p.Hash != "" && p.Partitioner == "" && !strings.HasSuffix(string(p.Hash), "_random")
}

// UsesHash reports whether a record's key chooses its partition.
func (p *Produce) UsesHash() bool { return !p.Pinned && (p.Replay == nil || p.Replay.ByKey) }

// JavaBatchSize is the Java client's default batch.size.
const JavaBatchSize = 16 << 10

// Keyless reports whether the partitioner places all the flow's records.
func (p *Produce) Keyless() bool {
	return p.UsesPartitioner() && (p.Key.Kind == "" || p.Key.Kind == "none")
}

// UsesPartitioner reports whether the partitioner may place some of the flow's records. A field or a generator can yield
// a null key.
func (p *Produce) UsesPartitioner() bool {
	return !p.Pinned && p.Replay == nil && !p.HashesNullKeys() &&
		slices.Contains([]string{"", "none", "field", "generated"}, p.Key.Kind)
}

// WithPartitioners returns a copy of the plan in which each flow that needs a partitioner has one. That is Sticky, unless
// an idle partition would falsify the verdict. drill says that commands disrupt the cluster during the run.
func (p *Plan) WithPartitioners(drill bool) *Plan {
	run := *p
	run.Scenarios = slices.Clone(p.Scenarios)
	// Members that take time for each record reach their capacity only if all have work.
	parallel := map[string]bool{}
	for _, s := range p.Scenarios {
		for _, c := range s.Consume {
			parallel[c.Topic.Name] = parallel[c.Topic.Name] || (c.Members > 1 && c.ThinkTime > 0)
		}
	}
	for _, round := range p.Rounds() {
		all := drill || slices.ContainsFunc(round, func(i int) bool { return p.Scenarios[i].needsEveryPartition() })
		for _, i := range round {
			flows := slices.Clone(p.Scenarios[i].Produce)
			for j := range flows {
				switch f := &flows[j]; {
				case f.Partitioner != "" || !f.UsesPartitioner():
				case all || parallel[f.Topic.Name]:
					f.Partitioner = Rotate
				default:
					f.Partitioner = Sticky
				}
			}
			run.Scenarios[i].Produce = flows
		}
	}
	return &run
}

// needsEveryPartition reports whether the scenario looks for an outage or a stuck member, which an idle partition hides.
func (s *Scenario) needsEveryPartition() bool {
	return len(s.Faults) > 0 || s.TestsApplication() || s.LimitsRecovery() ||
		slices.ContainsFunc(s.Thresholds, func(t Threshold) bool { return t.Metric == "produce.unavailable" })
}
