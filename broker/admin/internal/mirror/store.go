package mirror

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/sleep"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// stateSettings do not depend on the cluster's defaults. The compaction lag exceeds claimOverlap, and the broker's clock
// dates the claims of all processes.
var stateSettings = map[string]string{
	"cleanup.policy": "compact", "min.compaction.lag.ms": "600000", "segment.bytes": "16777216", "flush.messages": "1",
	"max.message.bytes": "8388608", "message.timestamp.type": "LogAppendTime", "unclean.leader.election.enable": "false",
}

// stateReplicas is the least replication factor of the state, if there are enough brokers. A failover depends on it.
const stateReplicas = 3

// stateBatchBytes is the size at which a write is split.
const stateBatchBytes = 512 << 10

// store follows StateTopic. It creates the topic with the first write, so reading changes nothing.
type store struct {
	*state
	cluster  *Cluster
	replicas int
	log      *partitionLog // nil while the topic does not exist
	next     int64

	// intendedAtStart has the intents that the first complete read found.
	intendedAtStart map[stateKey]string
}

// refresh reads what any process has written since the last call.
func (s *store) refresh(ctx context.Context) error {
	err := retry(ctx, s.cluster.Timeout, func() error { return s.read(ctx) })
	if err == nil && s.intendedAtStart == nil {
		s.intendedAtStart = maps.Clone(s.intended)
	}
	return err
}

func (s *store) read(ctx context.Context) error {
	m, err := s.cluster.metadata(ctx, StateTopic)
	if err != nil {
		return err
	}
	t := m.topics[StateTopic]
	switch {
	case t == nil:
		s.state, s.log, s.next = newState(), nil, 0
		return nil
	case denied(t.err):
		return s.cluster.wrap(t.err, "read the mirror's state", "READ on topic "+StateTopic)
	case t.err != nil:
		return t.err
	case len(t.logs) == 0:
		return s.cluster.wrap(kerr.LeaderNotAvailable, StateTopic, "")
	case s.log == nil || s.log.topicID != t.id:
		s.state, s.next = newState(), 0
	}
	s.log = &t.logs[0]
	s.cluster.listOffsets(ctx, []*partitionLog{s.log})
	if s.log.err != nil {
		return s.log.err
	}
	for s.next = max(s.next, s.log.start); s.next < s.log.end; {
		f := s.cluster.fetch(ctx, s.log.leader, []cursor{{s.log.route, s.next}}, partitionFetchBytes, fetchWait)[s.log.partitionID]
		if f.err != nil {
			return f.err
		}
		if f.next <= s.next {
			return s.cluster.wrap(kafka.ErrOmitted, "fetch "+StateTopic, "")
		}
		if err := s.applyBatches(f.batches); err != nil {
			return permanentf("%s: topic %s is corrupt: %w; delete it, and the mirror rebuilds it without its knowledge of "+
				"moved groups and revoked ACLs", s.cluster.Name, StateTopic, err)
		}
		s.next = f.next
	}
	return nil
}

func (s *store) applyBatches(batches []byte) error {
	p, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Topic: StateTopic, Offset: s.next},
		&kmsg.FetchResponseTopicPartition{RecordBatches: batches}, kgo.DefaultDecompressor(), nil)
	for _, r := range p.Records {
		if err := s.apply(r.Key, r.Value, r.Timestamp); err != nil {
			return fmt.Errorf("offset %d: %w", r.Offset, err)
		}
	}
	return p.Err
}

// write appends entries durably, and reads them back.
func (s *store) write(ctx context.Context, entries []entry) error {
	if len(entries) == 0 {
		return nil
	}
	var b batch.Builder
	size := 0
	for i, e := range entries {
		key, err := json.Marshal(e.key)
		var value []byte
		if err == nil && e.value != nil {
			value, err = json.Marshal(e.value)
		}
		if err != nil {
			return err
		}
		b.Add(time.Now(), key, value)
		if size += len(key) + len(value); size < stateBatchBytes && i < len(entries)-1 {
			continue
		}
		records := b.Batch()
		if err := retry(ctx, s.cluster.Timeout, func() error { return s.append(ctx, records) }); err != nil {
			return err
		}
		size = 0
	}
	return s.refresh(ctx)
}

func (s *store) append(ctx context.Context, records batch.Batch) error {
	if s.log == nil {
		m, err := s.cluster.metadata(ctx, StateTopic)
		if err != nil {
			return err
		}
		replicas := cmp.Or(s.replicas, s.cluster.replicasFor(ctx, len(m.brokers), StateTopic)(stateReplicas))
		err = s.cluster.createTopics(ctx, map[string]int{StateTopic: 1}, replicas, stateSettings)[StateTopic]
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	if s.log == nil || s.log.err != nil {
		if err := s.read(ctx); err != nil {
			return err
		}
	}
	if s.log == nil {
		return s.cluster.wrap(kerr.LeaderNotAvailable, StateTopic, "")
	}
	s.log.err = s.cluster.produce(ctx, []payload{{s.log.route, records}}, false)[s.log.partitionID].err
	return s.log.err
}

// retry calls f until it succeeds or fails permanently, for about as long as timeout.
func retry(ctx context.Context, timeout time.Duration, f func() error) error {
	for deadline := time.Now().Add(timeout); ; {
		err := f()
		if err == nil || permanent(err) || time.Now().After(deadline) || sleep.For(ctx, 200*time.Millisecond) != nil {
			return err
		}
	}
}
