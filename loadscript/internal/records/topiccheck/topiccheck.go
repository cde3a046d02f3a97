// Package topiccheck decides whether a flow's records fit a topic, in their format and in the partitions of their keys.
// It compares samples of both, and objects only on evidence, so a topic of opaque bytes accepts any format.
package topiccheck

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/capture"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

// Format is the encoding of a key or value, as far as its bytes show it.
type Format int

// The formats.
const (
	Opaque Format = iota
	JSON
	Registered
	formats
)

func (f Format) String() string {
	return [...]string{"plain bytes or text", "JSON without a schema ID", "data with a schema ID"}[f]
}

// A Profile keeps maxKeys keys of up to maxKeyBytes. It takes minKeys to show a partitioner.
const (
	maxKeys     = 1000
	maxKeyBytes = 1024
	minKeys     = 8
)

// Profile summarizes sampled records. The zero value is empty.
type Profile struct {
	counts [capture.Parts][formats]int
	// ids holds the schema IDs of the values.
	ids map[string]bool
	// partitions holds the partition of each key. scattered says that a key was seen in two.
	partitions map[string]int32
	scattered  bool
}

// Add samples a record, and keeps no reference to it.
func (p *Profile) Add(r *capture.Record) {
	if p.ids == nil {
		p.ids, p.partitions = map[string]bool{}, map[string]int32{}
	}
	for part := range capture.Parts {
		data, header := *r.Data(part), r.SchemaHeader(part)
		id, trimmed := capture.SchemaID(data, header), bytes.TrimSpace(data)
		switch {
		case len(trimmed) == 0:
		case capture.LikelySchemaID(data, header):
			p.counts[part][Registered]++
			if part == capture.Value && len(p.ids) < maxKeys {
				p.ids[string(id)] = true
			}
		case id != nil:
			// It may or may not have a schema, so it is no evidence of a format.
		case (trimmed[0] == '{' || trimmed[0] == '[') && json.Valid(trimmed):
			p.counts[part][JSON]++
		default:
			p.counts[part][Opaque]++
		}
	}
	if earlier, seen := p.partitions[string(r.Key)]; seen {
		p.scattered = p.scattered || earlier != r.Partition
	} else if len(r.Key) > 0 && len(r.Key) <= maxKeyBytes && len(p.partitions) < maxKeys {
		p.partitions[string(r.Key)] = r.Partition
	}
}

// Format returns the most frequent format of the keys or values. ok is false if there were none.
func (p *Profile) Format(part capture.Part) (f Format, ok bool) {
	most := slices.Max(p.counts[part][:])
	return Format(slices.Index(p.counts[part][:], most)), most > 0
}

// CheckFormat compares the most frequent formats, so that a flow can send some malformed records on purpose.
func CheckFormat(flow, topic *Profile) error {
	for _, part := range []capture.Part{capture.Value, capture.Key} {
		sent, sends := flow.Format(part)
		held, _ := topic.Format(part)
		// A format that a quarter of the topic has is in use, and no accident.
		if !sends || held == Opaque || 3*topic.counts[part][sent] >= topic.counts[part][held] {
			continue
		}
		advice := "generate them with gen.json"
		if held == Registered {
			advice = "generate them with gen.schema and --schema-registry"
		}
		return fmt.Errorf("its %ss are %s, but the flow sends %s: %s", part, held, sent, advice)
	}
	return nil
}

// DisjointIDs reports whether the values of both have schema IDs, but none in common.
func DisjointIDs(a, b *Profile) bool {
	for id := range a.ids {
		if b.ids[id] {
			return false
		}
	}
	return len(a.ids) > 0 && len(b.ids) > 0
}

func (p *Profile) allKeys(placed func(key []byte, partition int32) bool) bool {
	for key, partition := range p.partitions {
		if !placed([]byte(key), partition) {
			return false
		}
	}
	return true
}

// clients holds the default hashes of the common clients.
var clients = []struct {
	name string
	hash plan.Hash
}{{"the Java client", plan.Murmur2}, {"librdkafka", plan.CRC32}, {"Sarama", plan.FNV1a}}

// hashedBy reports whether each key is where a hash puts it with one of two partition counts.
func (p *Profile) hashedBy(hash plan.Hash, n, m int32) bool {
	return p.allKeys(func(key []byte, at int32) bool {
		return at == gen.PartitionBy(hash, key, n) || at == gen.PartitionBy(hash, key, m)
	})
}

// everHashedBy is hashedBy for a topic that may have had fewer partitions when some of its records were written.
func (p *Profile) everHashedBy(hash plan.Hash, partitions int32) bool {
	for earlier := range partitions {
		if p.hashedBy(hash, partitions, earlier+1) {
			return true
		}
	}
	return false
}

// Hashed reports whether the keys are where one of the common clients puts them among that many partitions.
func (p *Profile) Hashed(partitions int32) bool {
	for _, c := range clients {
		if p.hashedBy(c.hash, partitions, partitions) {
			return true
		}
	}
	return false
}

// CheckPlacement refuses a flow that puts keys into other partitions than the topic's producers do. That breaks the
// order of a key, compaction and joins. byKey says that the flow hashes its keys over the topic's partitions.
func CheckPlacement(flow, topic *Profile, partitions int32, byKey bool) error {
	if topic.scattered {
		return nil
	}
	advice := "use other keys"
	for _, c := range clients {
		if !topic.everHashedBy(c.hash, partitions) {
			continue
		}
		if flow.hashedBy(c.hash, partitions, partitions) {
			return nil
		}
		if len(topic.partitions) < minKeys {
			continue
		}
		if !byKey && c.hash == plan.Murmur2 && topic.hashedBy(c.hash, partitions, partitions) {
			return fmt.Errorf("its keys are hashed over %d partitions as by the Java client, but the flow's are not: "+
				`omit partition, or use replay(…, partitioner = "key")`, partitions)
		}
		advice = fmt.Sprintf("they hash keys as %s does, so write partitioner = %q", c.name, c.hash)
	}
	moved := 0
	for key, to := range flow.partitions {
		if at, ok := topic.partitions[key]; ok && at != to {
			moved++
		}
	}
	if moved > 0 {
		return fmt.Errorf("its producers have put %d of the flow's keys into other partitions than the flow would: %s", moved, advice)
	}
	return nil
}
