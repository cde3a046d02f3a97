package share

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/streambus/streambus/broker/internal/coordination/share/window"
	"github.com/streambus/streambus/engine/batch"
	"github.com/streambus/streambus/internal/backoff"
)

// DeadLetterSink writes to dead-letter topics, on any broker.
type DeadLetterSink interface {
	// Prepare checks that a topic may receive dead letters, and returns the size of the largest batch of them.
	Prepare(ctx context.Context, topic string) (maxBytes int, err error)
	// Write produces a batch with acks=all, to the partition that serves a source partition. Errors: ErrLetterRefused,
	// and others that do not depend on the batch.
	Write(ctx context.Context, topic string, source int32, b batch.Batch) error
}

// ErrLetterRefused reports that the dead-letter topic refuses a batch for its size or content. It may accept others.
var ErrLetterRefused = errors.New("the dead-letter topic refuses the record")

var errOwnSource = errors.New("the group consumes its own dead-letter topic, so its dead letters would fail again without end")

// maxLetters limits one batch of dead letters.
const maxLetters = 500

// letterWriter writes the dead letters of a share partition.
type letterWriter struct {
	p       *sharePartition
	pause   time.Duration // after the next failure of the topic
	failing bool          // that was logged

	// A letter that fails for its own sake is set aside until retryAt, so that it holds back no other.
	aside    map[batch.Offset]bool
	retryAt  time.Time
	reported map[batch.Offset]bool
}

// writeDeadLetters runs until no offset is Dead. It never gives up (S10): Dead offsets count as unfinished, so a broken
// dead-letter topic eventually pauses the share partition.
func (p *sharePartition) writeDeadLetters() {
	l := letterWriter{p: p, pause: minRetry, aside: map[batch.Offset]bool{}, reported: map[batch.Offset]bool{}}
	for l.round() {
	}
}

// round writes one batch of letters, or waits. It reports whether the writer must continue.
func (l *letterWriter) round() bool {
	p := l.p
	p.mu.Lock()
	if p.w.Counts().Dead == 0 || p.err != nil {
		p.writing = false
		p.mu.Unlock()
		return false
	}
	dead, c := p.w.DeadLetters(maxLetters, l.aside), p.commit()
	retry := len(dead) == 0 && !time.Now().Before(l.retryAt)
	if l.pause == maxRetry || retry { // the group may have been deleted
		c = p.forceCommit()
	}
	p.mu.Unlock()
	if c != nil { // otherwise a failover could deliver a record that has a dead letter
		<-c.done
		if c.err != nil {
			return false
		}
	}
	switch {
	case retry:
		clear(l.aside)
	case len(dead) == 0:
		p.sleep(time.Until(l.retryAt), p.died)
	default:
		s := p.m.settings(p.key.Group)
		l.backOff(&s, l.write(&s, dead))
	}
	return true
}

// backOff waits after a failure of the dead-letter topic, and logs when that begins and ends.
func (l *letterWriter) backOff(s *settings, err error) {
	p := l.p
	if err == nil {
		if l.failing && s.policy.DeadLetters {
			p.m.o.Logger.Info("writing dead letters again", p.logArgs("dead_letter_topic", s.DeadLetterTopic)...)
		}
		l.pause, l.failing = minRetry, false
		return
	}
	p.m.counters.deadLetterErrors.Add(1)
	if !l.failing && l.pause >= time.Second && !p.dropped() {
		l.failing = true
		p.m.o.Logger.Warn("cannot write dead letters; retrying, and keeping the records until it succeeds",
			p.logArgs("dead_letter_topic", s.DeadLetterTopic, "err", err)...)
	}
	p.sleep(l.pause, nil)
	l.pause = backoff.Next(l.pause, minRetry, maxRetry)
}

// write writes the letters of the first offsets of dead, or sets them aside. It fails if the topic does.
func (l *letterWriter) write(s *settings, dead []window.Run) error {
	p := l.p
	switch s.DeadLetterTopic {
	case "":
		p.m.o.Logger.Warn("discarding dead letters: the group's errors.deadletterqueue.topic.name was cleared",
			p.logArgs("first_offset", dead[0].First, "last_offset", dead[len(dead)-1].First)...)
		l.finish(s, lettersOf(dead))
		return nil
	case p.log.topic:
		return errOwnSource
	}
	maxBytes, err := p.m.o.DeadLetters.Prepare(p.ctx, s.DeadLetterTopic)
	if err != nil {
		return err
	}
	letters := lettersOf(dead)
	if s.CopyRecord {
		if letters, err = p.copyRecords(letters, min(maxBytes, maxLetterBytes)); err != nil {
			l.setAside(s, letters, err)
			return nil
		}
	}
	return l.send(s, letters, maxBytes)
}

// send writes letters in one batch. If the topic refuses that, it sends each half, until it has found the culprits.
func (l *letterWriter) send(s *settings, letters []letter, maxBytes int) error {
	p := l.p
	b, err := p.encode(letters, maxBytes)
	if err == nil {
		err = p.m.o.DeadLetters.Write(p.ctx, s.DeadLetterTopic, p.key.Partition, b)
	}
	switch half := len(letters) / 2; {
	case err == nil:
		l.count(s, letters)
		l.finish(s, letters)
	case !errors.Is(err, ErrLetterRefused):
		return err
	case half == 0:
		l.setAside(s, letters, err)
	default:
		if err := l.send(s, letters[:half], maxBytes); err != nil {
			return err
		}
		return l.send(s, letters[half:], maxBytes)
	}
	return nil
}

// count counts letters that are written, and logs those that lack their copy.
func (l *letterWriter) count(s *settings, letters []letter) {
	p := l.p
	p.m.counters.deadLetters.Add(int64(len(letters)))
	bare := slices.DeleteFunc(slices.Clone(letters), func(x letter) bool { return x.missing == "" })
	if len(bare) > 0 {
		p.m.counters.withoutCopy.Add(int64(len(bare)))
		p.m.o.Logger.Warn("wrote dead letters without a copy of their records", p.logArgs("dead_letter_topic", s.DeadLetterTopic,
			"letters", len(bare), "first_offset", bare[0].First, "last_offset", bare[len(bare)-1].First, "reason", bare[0].missing)...)
	}
}

func (l *letterWriter) finish(s *settings, letters []letter) {
	ranges := make([]window.Range, len(letters))
	for i, x := range letters {
		ranges[i] = x.Range
		delete(l.reported, x.First)
	}
	_ = l.p.update(s, func(w *window.Window) error { // if it was dropped, the next leader writes them again
		w.FinishDead(ranges)
		l.p.commit()
		return nil
	})
}

func (l *letterWriter) setAside(s *settings, letters []letter, err error) {
	p := l.p
	p.m.counters.deadLetterErrors.Add(1)
	if len(l.aside) == 0 {
		l.retryAt = time.Now().Add(maxRetry)
	}
	if first := letters[0].First; !l.reported[first] && !p.dropped() {
		l.reported[first] = true
		p.m.o.Logger.Warn("cannot write the dead letter of a record; retrying, and keeping the record until it succeeds",
			p.logArgs("dead_letter_topic", s.DeadLetterTopic, "offset", first, "err", err)...)
	}
	for _, x := range letters {
		l.aside[x.First] = true
	}
}
