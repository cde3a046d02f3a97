package meta

import (
	"fmt"
	"math"

	"github.com/streambus/streambus/broker/internal/base/immutable"
	"github.com/streambus/streambus/engine/batch"
)

// DecodeState is the inverse of Image.State.
func DecodeState(state []byte) (*Image, error) {
	recs, err := decodeRecords(state)
	if err != nil {
		return nil, err
	}
	d := &draft{unshared: true}
	for _, r := range recs {
		if err := d.restore(r); err != nil {
			return nil, err
		}
	}
	return &d.Image, nil
}

// GenerationEpochs is the least that a restore adds to the leader epochs, and so to the start count.
const GenerationEpochs = 100_000

// Generation tells a restored cluster from the one that wrote the backup, which has the same ID. It begins at 1, and every
// restore raises it. It follows from the start count, which does not change in a cluster.
func (i *Image) Generation() int32 { return int32(i.starts/GenerationEpochs) + 1 }

// Restored describes how a restore changes the Image of a backup.
type Restored struct {
	Epoch   int64  // the leader epoch of all partitions, before the first start
	Without string // the name of a topic to omit
	Changes []Change
}

// AsStandalone converts the Image of a cluster or a standalone broker into that of a new standalone broker.
func (i *Image) AsStandalone(r Restored) (*Image, error) {
	if r.Epoch < 0 || r.Epoch > math.MaxInt32-1<<20 {
		return nil, fmt.Errorf("leader epoch %d is too close to the largest, %d", r.Epoch, batch.Epoch(math.MaxInt32))
	}
	n := *i
	n.clustered, n.index, n.starts, n.features = false, 0, int(r.Epoch), i.initialLevels()
	n.Registered, n.ReplicaCounts, n.Deleted = nil, nil, nil
	n.reassigning = immutable.Map[PartitionID, struct{}]{}
	n.Topics, n.ByID = immutable.Map[string, *Topic]{}, immutable.Map[UUID, *Topic]{}
	for t := range i.Topics.Values() {
		if t.Name != r.Without {
			n.setTopic(&Topic{ID: t.ID, Name: t.Name, Partitions: t.Partitions, Settings: t.Settings})
		}
	}
	return n.applyAll(recordsOf(r.Changes))
}

// SetClusterSettings replaces the cluster-wide dynamic settings.
func SetClusterSettings(settings map[string]string) Change {
	return Change{record{kind: brokerSettings, node: EveryBroker, settings: settings}}
}

// SetTopicSettings replaces a topic's overrides.
func SetTopicSettings(topic UUID, settings map[string]string) Change {
	return Change{record{kind: topicChanged, id: topic, settings: settings}}
}

// Install writes the Image of a standalone broker to an empty journal. Errors: the journal's.
func Install(j Journal, i *Image) error { return (&log{journal: j}).rewrite(i.records()) }

// Load returns the Image in a journal, and changes nothing. Errors: the journal's.
func Load(j Journal) (*Image, error) {
	p := newReplay()
	if err := j.Replay(p.batch); err != nil {
		return nil, fmt.Errorf("metadata: %w", err)
	}
	return &p.image.Image, nil
}
