package share

import (
	"context"
	"errors"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/internal/share/state"
	"github.com/streambus/streambus/broker/internal/share/window"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// DeadLetterSink writes to dead-letter topics, on any broker.
type DeadLetterSink interface {
	// Prepare checks that a topic may receive dead letters, and returns its max.message.bytes.
	Prepare(ctx context.Context, topic string) (maxBytes int, err error)
	// Write produces a batch with acks=all, to the partition that serves a source partition.
	Write(ctx context.Context, topic string, source int32, b batch.Batch) error
}

// Limits of one batch of dead letters.
const (
	maxLetters     = 500
	maxLetterBytes = 1 << 20 // unless its first letter is larger
)

// causes are the texts of Kafka's header __dlq.errors.message.
var causes = map[window.State]string{
	window.Rejected:  "Offset rejected by client.",
	window.Exhausted: "Offset delivery count exceeded the threshold.",
}

// ResumeDeadLetters opens a share partition whose saved state has dead letters, unless it is open. They would otherwise
// wait for a consumer after a restart or a leader change. It does not block. Errors: ErrPartitionLimit,
// partition.ErrNotLeader, partition.ErrClosed.
func (m *Manager) ResumeDeadLetters(key state.Key, from Source) error {
	if m.find(key) != nil {
		return nil
	}
	p, _, err := m.attach(key, from)
	if err == nil {
		time.AfterFunc(SaveTimeout, func() { p.detach() }) // once it is open, its dead letters keep it open
	}
	return err
}

// writeDeadLetters runs until no offset is Dead. It never gives up (S10): Dead offsets count as unfinished, so a broken
// dead-letter topic eventually pauses the share partition.
func (p *sharePartition) writeDeadLetters() {
	pause, failing := minRetry, false
	for {
		p.mu.Lock()
		dead := p.w.DeadLetters(maxLetters)
		if len(dead) == 0 || p.err != nil {
			p.writing = false
			p.mu.Unlock()
			return
		}
		c := p.commit()
		if pause == maxRetry { // the group may have been deleted
			c = p.forceCommit()
		}
		p.mu.Unlock()
		if c != nil { // otherwise a failover could deliver a record that has a dead letter
			if <-c.done; c.err != nil {
				return
			}
		}
		s := p.m.settings(p.key.Group)
		written, err := p.writeBatch(&s, dead)
		if err != nil {
			p.m.counters.deadLetterErrors.Add(1)
			if !failing && pause >= time.Second && !p.dropped() {
				failing = true
				p.m.o.Logger.Warn("cannot write dead letters; retrying, and keeping the records until it succeeds",
					p.logArgs("dead_letter_topic", s.DeadLetterTopic, "err", err)...)
			}
			p.sleep(pause, nil)
			pause = min(2*pause, maxRetry)
			continue
		}
		if failing && s.policy.DeadLetters {
			p.m.o.Logger.Info("writing dead letters again", p.logArgs("dead_letter_topic", s.DeadLetterTopic)...)
		}
		pause, failing = minRetry, false
		_ = p.update(&s, func(w *window.Window) error { // if it was dropped, the next leader writes them again
			w.FinishDead(written)
			p.commit()
			return nil
		})
	}
}

// writeBatch writes the dead letters of the first offsets of dead, and returns those offsets.
func (p *sharePartition) writeBatch(s *settings, dead []window.Run) (written []window.Range, err error) {
	if !s.policy.DeadLetters {
		for _, r := range dead {
			written = append(written, r.Range)
		}
		p.m.o.Logger.Warn("discarding dead letters: the group's errors.deadletterqueue.topic.name was cleared",
			p.logArgs("first_offset", dead[0].First, "last_offset", dead[len(dead)-1].Next-1)...)
		return written, nil
	}
	maxBytes, err := p.m.o.DeadLetters.Prepare(p.ctx, s.DeadLetterTopic)
	if err != nil {
		return nil, err
	}
	l := letters{p: p, dead: dead, maxBytes: maxBytes, size: batch.HeaderSize, now: time.Now()}
	for l.more() && s.CopyRecord && err == nil {
		err = l.copyBatch()
	}
	if err != nil {
		return nil, err
	}
	for l.more() {
		l.add(nil)
	}
	if err := p.m.o.DeadLetters.Write(p.ctx, s.DeadLetterTopic, p.key.Partition, l.builder.Batch()); err != nil {
		return nil, err
	}
	p.m.counters.deadLetters.Add(int64(len(l.added)))
	return l.added, nil
}

// letters builds one batch of dead letters.
type letters struct {
	p        *sharePartition
	dead     []window.Run // still to add
	maxBytes int
	now      time.Time
	builder  batch.Builder
	size     int // an upper bound
	full     bool
	added    []window.Range
}

func (l *letters) more() bool { return len(l.dead) > 0 && !l.full }

// copyBatch adds the letters for the log's batch that holds the next Dead offset. A record that retention or compaction
// has removed, or that cannot be decompressed, gets a letter with headers only.
func (l *letters) copyBatch() error {
	log, first := &l.p.log, l.dead[0].First
	c, err := log.read(l.p.ctx, nil, window.Range{First: first, Next: first + 1}, log.HighWatermark(), 1, false, nil)
	if errors.Is(err, engine.ErrOffsetOutOfRange) && first < log.start() {
		l.add(nil)
		return nil
	} else if err != nil {
		return err
	}
	b, err := c.AppendTo(nil)
	if c.Release(); err != nil {
		return err
	}
	if len(b) > 0 {
		_ = log.rules.EachRecord(b, func(r batch.Record) bool {
			l.addUntil(r.Offset)
			if l.more() && l.dead[0].First == r.Offset {
				l.add(&r)
			}
			return l.more()
		})
	}
	l.addUntil(c.Range.Next)
	return nil
}

// addUntil adds letters without a record for the Dead offsets below next.
func (l *letters) addUntil(next batch.Offset) {
	for l.more() && l.dead[0].First < next {
		l.add(nil)
	}
}

// add adds the letter of the next Dead offset, or sets full. It copies r, unless that is nil or too large for the topic.
func (l *letters) add(r *batch.Record) {
	run := &l.dead[0]
	header := func(name, value string) batch.Header {
		return batch.Header{Key: []byte("__dlq.errors." + name), Value: []byte(value)}
	}
	headers := []batch.Header{
		header("topic", l.p.log.topic), header("partition", strconv.Itoa(int(l.p.key.Partition))),
		header("offset", strconv.FormatInt(int64(run.First), 10)), header("group", l.p.key.Group),
		header("delivery.count", strconv.Itoa(int(run.Count))), header("message", causes[run.State]),
	}
	var key, value []byte
	if r != nil {
		if all := append(r.Headers(), headers...); batch.HeaderSize+recordBytes(r.Key, r.Value, all) <= l.maxBytes {
			key, value, headers = r.Key, r.Value, all
		}
	}
	if l.size += recordBytes(key, value, headers); len(l.added) > 0 && l.size > min(l.maxBytes, maxLetterBytes) {
		l.full = true
		return
	}
	l.builder.Add(l.now, key, value, headers...)
	l.added = append(l.added, window.Range{First: run.First, Next: run.First + 1})
	if run.First++; run.Len() == 0 {
		l.dead = l.dead[1:]
	}
}

// recordBytes is an upper bound of a record's encoded size.
func recordBytes(key, value []byte, headers []batch.Header) int {
	const varint = 5
	n := 6*varint + len(key) + len(value)
	for _, h := range headers {
		n += 2*varint + len(h.Key) + len(h.Value)
	}
	return n
}
