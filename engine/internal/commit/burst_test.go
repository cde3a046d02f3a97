package commit

import (
	"testing"
	"time"

	"github.com/streambus/streambus/engine/internal/diskmodel"
	"github.com/streambus/streambus/engine/internal/pace"
)

const gib = 1 << 30

func newBurst() *burst {
	return &burst{limits: BurstLimits{Time: 5 * time.Second, Bytes: 4 * gib}, local: true, at: time.Unix(0, 0)}
}

// commit observes groups of the given size for some time. Each takes a millisecond, and follows a pause.
func (b *burst) commit(bytes int64, pause, over time.Duration) {
	for end := b.at.Add(over); b.at.Before(end); {
		began := b.at.Add(pause)
		b.observe(diskmodel.Group{Began: began, Ended: began.Add(time.Millisecond), Bytes: bytes})
	}
}

func TestTheShareRisesSmoothlyAsTheLogFills(t *testing.T) {
	b := newBurst()
	b.commit(1<<20, 0, 200*time.Millisecond)
	var last float64
	for uncovered := int64(0); uncovered < 3*gib; uncovered += 16 << 20 {
		share := b.share(usage{uncovered: uncovered, remaining: 4*gib - uncovered}, 0).Factor
		if share < last || share > last+0.1 || uncovered <= 1800<<20 && share > 0 || uncovered > 2300<<20 && share < 1 {
			t.Fatalf("with %d MiB uncovered, the share goes from %.2f to %.2f", uncovered>>20, last, share)
		}
		last = share
	}
	if got := b.share(usage{uncovered: gib}, 0); !got.IsUrgent() {
		t.Errorf("a full log gives a share of %+v", got)
	}
}

func TestWithoutAQueueTheShareIsTheUsualOne(t *testing.T) {
	empty := usage{remaining: 4 * gib}
	for name, load := range map[string]func(*burst) (idle time.Duration){
		"small groups":       func(b *burst) time.Duration { b.commit(256<<10, 0, time.Second); return 0 },
		"rare large groups":  func(b *burst) time.Duration { b.commit(1<<20, 4*time.Millisecond, time.Second); return 0 },
		"a burst that ended": func(b *burst) time.Duration { b.commit(1<<20, 0, time.Second); return 200 * time.Millisecond },
		"a volume":           func(b *burst) time.Duration { b.local = false; b.commit(1<<20, 0, time.Second); return 0 },
	} {
		b := newBurst()
		if got := b.share(empty, load(b)); got != pace.Usual {
			t.Errorf("%s: the share is %+v", name, got)
		}
	}
}

// Placed batches do not fill the log. Checkpoints delete expired segments, so such a load must not hold them back for good.
func TestEveryLastingQueueExhaustsItsBurst(t *testing.T) {
	empty := usage{remaining: 4 * gib}
	for _, pause := range []time.Duration{0, 500 * time.Microsecond, time.Millisecond} {
		b := newBurst()
		b.commit(burstQueue, pause, time.Second)
		if got := b.share(empty, 0); got.Factor > 0.5 {
			t.Errorf("pauses of %v: the share is %+v in a burst", pause, got)
		}
		b.commit(burstQueue, pause, 5*time.Second)
		if got := b.share(empty, 0); got != pace.Usual {
			t.Errorf("pauses of %v: the share is %+v under a lasting load", pause, got)
		}
		b.commit(1000, 0, 3*time.Second)
		b.commit(burstQueue, pause, time.Second)
		if got := b.share(empty, 0); got.Factor > 0.5 {
			t.Errorf("pauses of %v: the share is %+v in the next burst", pause, got)
		}
	}
}

func TestWriteBackFollowsABurstAtAFifthOfTheDisksSpeed(t *testing.T) {
	b := newBurst()
	b.commit(1e6, 0, time.Second)
	b.commit(1000, time.Millisecond, time.Second)
	if got := b.share(usage{uncovered: gib, remaining: 3 * gib, absorbed: true}, 0); got.Factor != 1 || got.Floor < 199e6 || got.Floor > 201e6 {
		t.Errorf("after a burst of 1,000 MB/s, the share is %+v", got)
	}
}
