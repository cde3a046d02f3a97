package meta

import (
	"context"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// openDating returns a Store that dates its blocks, as a cluster's controller does.
func openDating(t *testing.T) *Store {
	s := open(t, &memJournal{})
	s.SetProducerIDSource(s.ProducerIDs, time.Now)
	return s
}

func mustProducerID(t *testing.T, s *Store) batch.ProducerID {
	t.Helper()
	id, err := s.NewProducerID(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return id
}

// However often producers start, each is new for three minutes, and not when a log may evict it.
func TestAgeOfProducers(t *testing.T) {
	for _, interval := range []time.Duration{7 * time.Second, 59 * time.Second, 24 * time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			s, started := openDating(t), map[batch.ProducerID]time.Time{}
			for range 60 {
				time.Sleep(interval)
				if _, _, err := s.ProducerIDs(t.Context()); err != nil { // for another broker
					t.Fatal(err)
				}
				started[mustProducerID(t, s)] = time.Now()
				for id, at := range started {
					age, isNew := time.Since(at), s.Image().IsNewProducer(id, time.Now())
					if (age <= 3*time.Minute && !isNew) || (age >= engine.MinProducerExpiration-dateTolerance && isNew) {
						t.Fatalf("one every %v: new is %v after %v", interval, isNew, age)
					}
				}
			}
			if dates := s.Image().producerDates; len(dates) > 1+int(newProducerAge/dateInterval) {
				t.Errorf("one every %v: %d dates", interval, len(dates))
			}
		})
	}
}

func TestWhichProducersAreNew(t *testing.T) {
	s := openDating(t)
	topic, err := s.Topics().Create(t.Context(), "t", 1, map[string]string{MirrorSetting: "true"})
	if err != nil {
		t.Fatal(err)
	}
	id, now := mustProducerID(t, s), time.Now()
	i := s.Image()
	if i.IsNewProducer(id-1, now) || i.IsNewProducer(id+producerIDBlock, now) {
		t.Error("another cluster's ID is new")
	}
	if i.IsNewProducer(id, now.Add(-time.Hour)) {
		t.Error("a date in the future counts")
	}
	snapshot := &memJournal{}
	if err := Install(snapshot, i); err != nil || !open(t, snapshot).Image().IsNewProducer(id, now) {
		t.Errorf("a snapshot loses the dates: %v", err)
	}
	other, err := s.Topics().Create(t.Context(), "other", 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	i = s.Image()
	if i.KeepsBatchesOf("t", id-1) || i.KeepsBatchesOf("t", id+producerIDBlock) {
		t.Error("the topic has the batches of another cluster's ID")
	}
	for name, c := range map[string]struct {
		change Change
		want   bool
	}{
		"a change of retention": {SetTopicSettings(topic.ID, map[string]string{MirrorSetting: "true", "retention.ms": "1"}), true},
		"a cutover":             {SetTopicSettings(topic.ID, nil), false},
		"a topic's deletion":    {RemoveTopic(topic.ID), false},
		"another's deletion":    {RemoveTopic(other.ID), true},
		"a loss":                {i.RecordLosses([]Loss{{PartitionID{topic.ID, 0}, 1}})[0], false},
		"another's loss":        {i.RecordLosses([]Loss{{PartitionID{other.ID, 0}, 1}})[0], true},
		"a restore":             {AllocateProducerIDs(i.NextProducerID + LostProducerIDs), false},
	} {
		after, err := i.applyAll(recordsOf([]Change{c.change}))
		if err != nil || after.KeepsBatchesOf("t", id) != c.want {
			t.Fatalf("after %s, want %v: %v", name, c.want, err)
		}
		if !c.want && !after.isStaleID(id+1, now) {
			t.Errorf("after %s, new producers get IDs below the floor", name)
		}
		next := batch.ProducerID(after.NextProducerID)
		after, err = after.applyAll([]record{{kind: producerIDs, next: uint64(next + 1)}, after.dateBlock(next, now.AddDate(1, 0, 0))})
		if err != nil || after.KeepsBatchesOf("t", id) != c.want || !after.KeepsBatchesOf("t", next) {
			t.Errorf("a year after %s, the floor has moved: %v", name, err)
		}
		snapshot := &memJournal{}
		if err := Install(snapshot, after); err != nil || !maps.Equal(open(t, snapshot).Image().producerDates, after.producerDates) {
			t.Errorf("after %s, a snapshot moves the floors: %v", name, err)
		}
	}
}

// While the controller hangs, producers get the IDs of the stale block, and do not each wait for it.
func TestStaleBlockWithoutAController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, calls := openDating(t), 0
		first := mustProducerID(t, s)
		s.SetProducerIDSource(func(ctx context.Context) (lo, hi batch.ProducerID, err error) {
			calls++
			<-ctx.Done()
			return 0, 0, ctx.Err()
		}, time.Now)
		time.Sleep(time.Hour)
		for n := range batch.ProducerID(3) {
			if id := mustProducerID(t, s); id != first+1+n || calls != 1 {
				t.Errorf("ID %d after %d calls, want %d after one", id, calls, first+1+n)
			}
		}
	})
}
