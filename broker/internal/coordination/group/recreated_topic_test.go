package group

import (
	"testing"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// TestRecreatedTopic checks that a deleted topic's offsets do not apply to a new topic of the same name, and that the
// new topic's offsets are kept.
func TestRecreatedTopic(t *testing.T) {
	older, newer := consumer.ID{1}, consumer.ID{2}
	topic := func(id consumer.ID) *consumer.Image {
		return consumer.NewImage(int64(id[0]), map[string]consumer.Topic{"t": {ID: id, Partitions: 1}})
	}
	commit := func(t *testing.T, c *Coordinator, id consumer.ID, o batch.Offset, p *Producer) *partition.Future {
		done := partition.NewFuture()
		all := []Committed{{TopicPartition: TopicPartition{"t", 0}, TopicID: id, Offset: o, Epoch: batch.NoEpoch}}
		if err := c.CommitOffsets(CommitRequest{Group: "g", Generation: NoGeneration, Producer: p,
			Offsets: all}, done); err != nil {
			t.Fatal(err)
		}
		return done
	}
	type stage struct {
		log    *memLog
		topics *fakeTopics
		*Coordinator
	}
	again := func(t *testing.T, s *stage) {
		s.Close()
		s.Coordinator = startOn(t, s.topics.limits(), s.log)
	}
	for name, x := range map[string]struct {
		play func(t *testing.T, s *stage)
		want batch.Offset // -1: none
	}{
		"during a coordinator failover": {func(t *testing.T, s *stage) {
			s.topics.image.Store(topic(newer))
			again(t, s)
			if names := s.Offsets.Names(); len(names) > 0 {
				t.Errorf("groups %q still have offsets", names)
			}
		}, -1},
		"while the disk is full": {func(_ *testing.T, s *stage) {
			s.log.failAppends(engine.ErrFull)
			s.topics.image.Store(topic(newer))
			s.TopicsDeleted("t")
			s.log.failAppends(nil)
		}, -1},
		"deletion is reported after a new commit": {func(t *testing.T, s *stage) {
			s.topics.image.Store(topic(newer))
			if err := commit(t, s.Coordinator, newer, 2, nil).Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			s.TopicsDeleted("t")
		}, 2},
		"deletion is reported while a new commit is in flight": {func(t *testing.T, s *stage) {
			s.topics.image.Store(topic(newer))
			s.log.setManual(true)
			done := commit(t, s.Coordinator, newer, 2, nil)
			s.TopicsDeleted("t")
			s.log.setManual(false)
			s.log.flush(nil)
			if err := done.Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
		}, 2},
		"deletion is reported while a new commit is pending in a transaction": {func(t *testing.T, s *stage) {
			s.topics.image.Store(topic(newer))
			p := Producer{7, 0}
			if err := commit(t, s.Coordinator, newer, 2, &p).Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			s.TopicsDeleted("t")
			end := partition.NewFuture()
			if err := s.Offsets.Marker(p, 0, 0, true, end); err != nil || end.Wait(t.Context()) != nil {
				t.Fatal(err)
			}
		}, 2},
	} {
		t.Run(name, func(t *testing.T) {
			s := &stage{log: &memLog{}, topics: newFakeTopics(nil)}
			s.topics.image.Store(topic(older))
			s.Coordinator = startOn(t, s.topics.limits(), s.log)
			if err := commit(t, s.Coordinator, older, 1, nil).Wait(t.Context()); err != nil {
				t.Fatal(err)
			}
			x.play(t, s)
			for _, when := range []string{"then", "with the next coordinator"} {
				if got := s.Offsets.Fetch("g", []TopicPartition{{"t", 0}}, false); got[0].Offset != x.want {
					t.Errorf("%s: %+v, want %d", when, got, x.want)
				}
				if got := s.Offsets.All("g"); len(got) > 0 != (x.want >= 0) {
					t.Errorf("%s: all are %+v", when, got)
				}
				again(t, s)
			}
			s.Close()
		})
	}
}

// TestTopicDeletionSkipsUnrelatedGroups checks that deleting a topic does not wait for the stalled partition of an
// unrelated group.
func TestTopicDeletionSkipsUnrelatedGroups(t *testing.T) {
	c := startOn(t, Limits{}, &memLog{})
	defer c.Close()
	done := partition.NewFuture()
	if err := c.Offsets.Commit("g", []Committed{{TopicPartition: TopicPartition{"t", 0}}},
		done); err != nil || done.Wait(t.Context()) != nil {
		t.Fatal(err)
	}
	l := c.Offsets.writer
	l.mu.Lock() // as an append does
	defer l.mu.Unlock()
	c.TopicsDeleted("another")
}
