package group

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/streambus/streambus/broker/internal/coordination/group/consumer"
	"github.com/streambus/streambus/broker/internal/replicas/partition"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

// limitedLog refuses large batches, as the engine does.
type limitedLog struct {
	memLog
	limit, refused atomic.Int64
	warnings       bytes.Buffer
}

func (l *limitedLog) Append(b batch.Batch, own engine.Owner, w partition.Waiter) (engine.Appended, error) {
	if int64(len(b)) > l.limit.Load() {
		l.refused.Add(1)
		return engine.Appended{}, engine.ErrTooLarge
	}
	return l.memLog.Append(b, own, w)
}

func startLimited(t *testing.T, limit int64) (*Coordinator, *limitedLog) {
	log, limits := &limitedLog{}, newFakeTopics(fourPartitions).limits()
	log.limit.Store(limit)
	limits.MaxBatchBytes = func() int { return int(log.limit.Load()) }
	limits.Log = NewRebalanceLog(slog.New(slog.NewTextHandler(&log.warnings, &slog.HandlerOptions{Level: slog.LevelWarn})))
	o, err := OpenOffsets(log, nil)
	if err != nil {
		t.Fatal(err)
	}
	c := Start(limits, o)
	t.Cleanup(c.Close)
	return c, log
}

func (l *limitedLog) check(t *testing.T, refused int64) {
	t.Helper()
	if n := l.refused.Load(); n != refused || strings.Count(l.warnings.String(), "group=archiver") != 1 {
		t.Errorf("%d batches were refused, want %d; warnings: %s", n, refused, &l.warnings)
	}
}

// A classic group refuses the member or the assignment that does not fit in its record, and continues without.
func TestOversizedClassicGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := startLimited(t, 10_000)
		join := func(member string) JoinResult {
			j := anyJoin(member)
			j.RequireKnownID, j.Protocols = false, []Protocol{{"range", make([]byte, 6000)}}
			return wait(t, c.Join("archiver", "client", j))
		}
		first := join("")
		sync := func(size int) error {
			return wait(t, c.Sync("archiver", Sync{Identity: Identity{Member: first.Member}, Generation: first.Generation,
				Assignments: map[string][]byte{first.Member: make([]byte, size)}})).Err
		}
		if err := sync(5000); !errors.Is(err, ErrMaxSize) {
			t.Errorf("a large assignment: %v", err)
		}
		if err := sync(100); err != nil {
			t.Errorf("a small assignment: %v", err)
		}
		if err := join("").Err; !errors.Is(err, ErrMaxSize) {
			t.Errorf("a second member: %v", err)
		}
		if err := errors.Join(c.Heartbeat("archiver", Identity{Member: first.Member}, first.Generation), join(first.Member).Err); err != nil {
			t.Errorf("the first member: %v", err)
		}
		log.check(t, 0)
	})
}

// Records that the log refuses for their size get a lasting error, and are retried only when that can help.
func TestOversizedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := startLimited(t, 100)
		for _, h := range []consumer.Heartbeat{full("m", consumer.JoinEpoch), minimal("m", 1), minimal("m", 1)} {
			if err := wait(t, c.ConsumerHeartbeat("archiver", h)).Err; !errors.Is(err, ErrMaxSize) {
				t.Errorf("epoch %d: %v", h.Epoch, err)
			}
		}
		if err := c.Heartbeat("archiver", Identity{Member: "classic"}, 1); !errors.Is(err, ErrMaxSize) {
			t.Errorf("a classic request: %v", err)
		}
		log.check(t, 1)
		log.limit.Store(10_000)
		beat(t, c, "archiver", minimal("m", 1))
		if len(log.written()) != 1 {
			t.Errorf("%d batches after the limit was raised", len(log.written()))
		}
	})
}
