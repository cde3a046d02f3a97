package restore

import (
	"context"
	"fmt"
	"hash/crc32"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/broker/internal/tier/format"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// A log is a partition to restore, and then what was written to it.
type log struct {
	topic     *meta.Topic
	index     int32
	pointer   meta.Pointer
	compacted bool

	replica *engine.Log
	end     batch.Offset
	crc     uint32 // of all batch headers, which include the batches' own CRCs
	lowered int    // consumer positions
}

// logs returns the partitions that have had records. The broker creates the others.
func (p *Plan) logs() (all []*log) {
	for at, pointer := range p.Backup.Image.Tiers.Pointers.All() {
		if t := p.Image.ByID.Get(at.Topic); pointer.End > 0 {
			all = append(all, &log{topic: t, index: at.Partition, pointer: pointer, compacted: p.compacted(t)})
		}
	}
	return all
}

func (l *log) name() string { return fmt.Sprintf("%s-%d", l.topic.Name, l.index) }

// options keep retention and compaction from touching the log.
func (l *log) options(p *Plan) engine.LogOptions {
	return engine.LogOptions{Tiered: true, SegmentBytes: max(p.settings.Topic(l.topic.Settings, "segment.bytes").Num, 1<<20)}
}

// write creates the log. downloaded is told the size of each batch from the bucket.
func (l *log) write(ctx context.Context, o *Options, p *Plan, e *engine.Engine, downloaded func(int)) error {
	opened, err := e.OpenLog(l.name(), l.options(p))
	if err != nil {
		return err
	}
	l.replica = opened
	open, groups := openTxns{}, positions{p.Backup.Image, o.Now(), map[string]correction{}}
	contents, err := backup.ReadContents(ctx, o.Store, p.Backup.Image, meta.TierKey{Topic: l.topic.ID, Partition: l.index})
	if err != nil {
		contents = new(backup.Contents)
		if p.tolerate(err) != nil {
			return p.tolerate(err)
		}
	}
	if !l.compacted {
		for _, t := range contents.Open {
			open[t.ProducerID] = t
		}
	} else {
		end := l.pointer.End // the bucket does not record what compaction had removed before the upload
		if err := l.replica.Inherit(engine.ErasedOffsets{Compacted: end, Deletes: end, Producers: end}, engine.ErasedSource{}); err != nil {
			return err
		}
		err := download(ctx, o, p, contents, func(b batch.Batch, aborted []format.Aborted) error {
			downloaded(len(b))
			if b.NextOffset() <= l.pointer.Start {
				return nil
			}
			if open.add(b, aborted) && l.topic.Name == topics.OffsetsTopic {
				if err := groups.add(b); err != nil {
					return err
				}
			}
			return l.append(b)
		})
		if err != nil {
			return err
		}
	}
	if err := l.reachEnd(); err != nil {
		return err
	}
	epoch := p.Image.Epoch(l.topic)
	for _, b := range append(open.markers(int32(epoch), o.Now()), groups.corrections()...) {
		b.Stamp(l.end, epoch)
		if err := l.append(b); err != nil {
			return err
		}
	}
	l.lowered = len(groups.lowered)
	return nil
}

func download(ctx context.Context, o *Options, p *Plan, contents *backup.Contents, f func(batch.Batch, []format.Aborted) error) error {
	for _, d := range contents.Defects {
		if err := p.tolerate(d); err != nil {
			return err
		}
	}
	for _, object := range contents.Objects {
		if err := p.tolerate(contents.Scan(ctx, o.Store, object, f)); err != nil {
			return err
		}
	}
	return nil
}

func (l *log) append(b batch.Batch) error {
	if start := min(l.pointer.Start, b.BaseOffset()); l.end == 0 && start > 0 {
		if err := l.replica.Restart(start); err != nil {
			return err
		}
	}
	l.end, l.crc = b.NextOffset(), crc32.Update(l.crc, crc32.IEEETable, b[:batch.HeaderSize])
	return l.replica.Receive(b, nil)
}

// reachEnd makes the log end where the remote log does.
func (l *log) reachEnd() error {
	switch end := l.pointer.End; {
	case l.end >= end:
		return nil
	case l.end == 0 && (!l.compacted || l.pointer.Start == end):
		l.end = end
		return l.replica.Restart(end)
	default: // the last batches were compacted, or are missing
		b := batch.Placeholder(end - 1)
		b.Stamp(end-1, max(l.pointer.LastEpoch, 0))
		return l.append(b)
	}
}

// verify reads the log back from a reopened engine.
func (l *log) verify(p *Plan, e *engine.Engine) error {
	opened, err := partition.Open(e, l.name(), p.Image.Epoch(l.topic), l.options(p))
	if err != nil {
		return err
	}
	defer opened.Close()
	var crc uint32
	if err := opened.Replay(func(b batch.Batch) error {
		crc = crc32.Update(crc, crc32.IEEETable, b[:batch.HeaderSize])
		return nil
	}); err != nil {
		return err
	}
	if high, stable := opened.Ends(); high != l.end || stable != l.end || crc != l.crc {
		return fmt.Errorf("the log differs from what was written: it ends at %d and is stable to %d, expected %d", high, stable, l.end)
	}
	return nil
}
