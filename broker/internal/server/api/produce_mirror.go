package api

import (
	"errors"
	"fmt"

	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/security/acl"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/wire"
)

// MirrorID is the transactional ID with which `streambus mirror` marks batches that keep another cluster's offsets.
// WRITE on it is the permission to fill mirror topics.
const MirrorID = "__streambus_mirror"

var errMirrored = errors.New("cannot produce to a mirror topic before `streambus mirror cutover`")

// appendAllMirrored appends a mirror's batches. Unlike a producer, a mirror may send many per partition, including
// control batches.
func appendAllMirrored(r *request, req *wire.ProduceRequest, p *pendingProduce) (failed error) {
	denied := r.authorize(acl.Write, acl.TransactionalID, MirrorID)
	n := 0
	for i := range req.Topics {
		t := &req.Topics[i]
		err := denied
		if err == nil {
			err = r.authorizeTopic(acl.Write, t.Name, t.TopicID, r.version >= 13)
		}
		for j := range t.Partitions {
			a := &p.acks[n]
			n++
			a.p, a.part = p, &p.resp.Topics[i].Partitions[j]
			err := err
			if err == nil {
				err = appendMirrored(r, t, &t.Partitions[j], a)
			}
			if err != nil {
				r.refuseBatch(a.part, err)
				failed = err
			}
		}
	}
	return failed
}

// appendMirrored appends one partition's batches. After an error, a is not pending.
func appendMirrored(r *request, t *wire.ProduceRequestTopic, part *wire.ProduceRequestPartition, a *ack) error {
	topic, to, err := produceTarget(r, t, part.PartitionIndex)
	if err != nil {
		return err
	}
	if !topic.Mirror {
		return partition.ErrNoMirror
	}

	for rest := part.Records; len(rest) > 0; {
		b, err := batch.First(rest)
		if err == nil {
			err = b.Check()
		}
		if err != nil {
			return fmt.Errorf("%w: %w", errCRC, err)
		}
		rest = rest[len(b):]
	}

	// Count the batches before the append, because the partition may report their commit before the append returns.
	a.p.remaining.Add(1)
	a.to = to
	mirrors := func() bool { return r.s.Topics.Mirrors(topic.ID) }
	if err := (partition.Leader{Partition: to}).AppendMirrored(part.Records, mirrors, a); err != nil {
		a.to = nil
		a.p.remaining.Add(-1)
		return err
	}
	a.part.BaseOffset, a.part.LogStartOffset = int64(to.Log().EndOffset()), int64(to.LogStart())
	return nil
}
