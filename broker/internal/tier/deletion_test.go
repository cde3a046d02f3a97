package tier

import (
	"bytes"
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/base/clock/clocktest"
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/broker/internal/replicas/topics"
	"github.com/streambus/streambus/engine/batch"
)

// These tests put a leader into the states in which it must not delete records, locally or in the bucket.

const uploadedRecords = 6

// inBothTiers returns a world without faults whose records, all with the timestamp ms, are local and have an object each.
// Its leader is new, so it has cached and confirmed nothing. Its later clock is a year ahead.
func inBothTiers(t *testing.T, tier topics.Tier, ms int64) (*world, *simLeader) {
	w := newWorld(t, 1, map[string]int{})
	w.calm, w.faults, w.tier = true, 0, tier
	w.lead(new(modelLog))
	l := w.current()
	l.objectBytes, l.commit = 1, w.commitUnchecked
	for n := range batch.Offset(uploadedRecords) {
		w.history = append(w.history, newRecord(n, l.epoch, ms, minRewriteBytes/4))
		l.log.append(w.history[n])
	}
	l.log.high = l.log.end
	if err := l.run(t.Context(), plan{op: decisions.Extend, upload: true, all: true}, time.Now(), uploadedRecords); err != nil {
		t.Fatal(err)
	}
	w.lead(l.log)
	l = w.current()
	l.commit = w.commitUnchecked
	l.clock = clocktest.Jumped(func() time.Time { return time.Now().AddDate(1, 0, 0) }, time.Now)
	return w, l
}

// unsettled is the log of a new leader that has not learned the high watermark yet.
type unsettled struct{ localLog }

func (unsettled) Settled() bool { return false }

func TestRemoteRetentionIgnoresTheLaterClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := inBothTiers(t, topics.Tier{Enabled: true, RetentionTime: time.Hour}, time.Now().UnixMilli())
		for _, start := range []batch.Offset{0, uploadedRecords} {
			time.Sleep(40 * time.Minute)
			if err := l.run(t.Context(), plan{op: decisions.Extend, tidy: true}, time.Now(), 1); err != nil || w.pointer().Start != start {
				t.Errorf("the log starts at %d, want %d: %v", w.pointer().Start, start, err)
			}
		}
	})
}

// The log start offset passes expired local records only if the remote records before them have expired too.
func TestLocalRetentionSparesTheObjectsBeforeIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := time.Now().Add(-2 * time.Hour).UnixMilli()
		for _, c := range []struct {
			name   string
			remote int64
			expire bool
		}{{"old", old, true}, {"recent", time.Now().UnixMilli(), false}, {"without timestamps", -1, false}} {
			_, l := inBothTiers(t, topics.Tier{Enabled: true, RetentionTime: time.Hour}, c.remote)
			_ = l.log.Trim(l.log.end)
			l.log.append(newRecord(l.log.end, l.epoch, old, 1))
			l.log.high = l.log.end
			if start, ok := l.localRetention(); ok != c.expire {
				t.Errorf("the remote records are %s: the log may start at %d: %t", c.name, start, ok)
			}
		}
	})
}

// trimming is a log whose local retention runs just before Expired.
type trimming struct{ localLog }

func (l trimming) Expired(bytes int64, age time.Duration) batch.Offset {
	_ = l.Trim(3)
	return l.localLog.Expired(bytes, age)
}

func TestLocalStartIsNotTheLogStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, l := inBothTiers(t, topics.Tier{Enabled: true}, time.Now().UnixMilli())
		l.leader.log = trimming{l.log}
		if start, ok := l.localRetention(); ok {
			t.Errorf("without retention, the log may start at %d", start)
		}
	})
}

func TestPointerTrimsOnlyCommittedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := inBothTiers(t, topics.Tier{Enabled: true}, time.Now().UnixMilli())
		if err := l.commit(t.Context(), advanceStart(l.key(), l.epoch, 5)); err != nil {
			t.Fatal(err)
		}
		for _, c := range []struct{ high, start batch.Offset }{{4, 0}, {5, 5}} {
			l.log.high = c.high
			l.observe(time.Now(), w.tier, w.settings)
			if l.log.start != c.start {
				t.Errorf("with the high watermark at %d, the log starts at %d", c.high, l.log.start)
			}
		}
	})
}

// The engine may remove local records only while the bucket is a trusted copy of them.
func TestUploadedOffsetNeedsATrustedCopy(t *testing.T) {
	for _, c := range []struct {
		name     string
		arrange  func(*world, *simLeader)
		uploaded batch.Offset
		ahead    bool
	}{
		{"trusted", func(*world, *simLeader) {}, uploadedRecords, true},
		{"not confirmed", func(w *world, _ *simLeader) { w.tier.Compact = false }, 0, true},
		{"diverged", func(_ *world, l *simLeader) { l.diverged = true }, 0, true},
		{"detached", func(w *world, _ *simLeader) { w.apply([]meta.Change{meta.SetBackup(meta.Backup{Detached: true})}) }, 0, true},
		{"during an upload", func(_ *world, l *simLeader) { l.holdCompaction(false) }, uploadedRecords, false},
		{"during a rewrite", func(_ *world, l *simLeader) { l.holdCompaction(true) }, 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, l := inBothTiers(t, topics.Tier{Enabled: true, Compact: true}, time.Now().UnixMilli())
			c.arrange(w, l)
			l.observe(time.Now(), w.tier, w.settings)
			if l.log.uploaded != c.uploaded || l.log.ahead != c.ahead {
				t.Errorf("%s: the engine may delete up to %d, and compact above that: %t", c.name, l.log.uploaded, l.log.ahead)
			}
		})
	}
}

// A rewrite replaces all objects with the local log.
func TestRewriteIsPlannedOnlyFromACompleteLog(t *testing.T) {
	for _, c := range []struct {
		name    string
		arrange func(*simLeader)
		rewrite bool
	}{
		{"compacted", func(l *simLeader) { l.log.compact(uploadedRecords) }, true},
		{"trimmed", func(l *simLeader) { _ = l.log.Trim(uploadedRecords - 1) }, false},
		{"diverged", func(l *simLeader) { l.diverged = true }, true},
		{"diverged and unsettled", func(l *simLeader) { l.diverged, l.leader.log = true, unsettled{l.log} }, false},
		{"diverged, and copying is disabled", func(l *simLeader) { l.diverged, l.tier.CopyDisabled = true, true }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, l := inBothTiers(t, topics.Tier{Enabled: true, Compact: true}, time.Now().UnixMilli())
			c.arrange(l)
			if p := l.plan(time.Now(), w.settings); p.rewrite != c.rewrite {
				t.Errorf("%s: %+v", c.name, p)
			}
		})
	}
}

// A leader replaces a lost object only when it can upload everything that the new manifest must have.
func TestRepairKeepsEveryOffset(t *testing.T) {
	for _, c := range []struct {
		name    string
		compact bool
		arrange func(*simLeader)
		want    error
	}{
		{"the high watermark is behind", false, func(l *simLeader) { l.log.high = 3 }, errUnsettled},
		{"compacted, and the high watermark is behind", true, func(l *simLeader) { l.log.high = 3 }, errUnsettled},
		{"compacted and unsettled", true, func(l *simLeader) { l.leader.log = unsettled{l.log} }, errUnsettled},
		{"compacted and trimmed", true, func(l *simLeader) { _ = l.log.Trim(3) }, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			w, l := inBothTiers(t, topics.Tier{Enabled: true, Compact: c.compact}, time.Now().UnixMilli())
			_, objects := w.referenced()
			lost := simPartition.Log(objects[4])
			_ = w.objects.Delete(t.Context(), lost)
			l.suspect(lost)
			c.arrange(l)
			err := l.run(t.Context(), plan{op: decisions.Extend, check: true}, time.Now(), 1)
			if _, objects = w.referenced(); !errors.Is(err, c.want) || len(objects) != uploadedRecords {
				t.Errorf("%s: %v, want %v; the manifest has %+v", c.name, err, c.want, objects)
			}
		})
	}
}

func TestSuspectObjectIsReadInFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, l := inBothTiers(t, topics.Tier{Enabled: true}, time.Now().UnixMilli())
		_, objects := w.referenced()
		name := simPartition.Log(objects[4])
		corrupt := w.stored(name)
		corrupt[100] ^= 1
		_ = w.objects.Put(t.Context(), name, bucket.Bytes(corrupt))
		l.suspect(name)
		w.settle()
		if _, objects = w.referenced(); !bytes.Equal(w.stored(simPartition.Log(objects[4])), w.history[4].Batch) {
			t.Error("the corrupt object has passed its check, so local retention may delete the intact copy")
		}
	})
}

// forgetful is a store that denies having a manifest, at the reads that its script marks with an x.
type forgetful struct {
	bucket.Store
	script string
}

func (s *forgetful) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if s.script != "" && strings.HasSuffix(name, ".manifest") {
		denies := s.script[0] == 'x'
		s.script = s.script[1:]
		if denies {
			return nil, bucket.ErrNotFound
		}
	}
	return s.Store.Get(ctx, name, offset, length)
}

// A manifest that is given up takes the remote leader epochs with it. So all reads of two rounds must fail: one in the
// first, and three in the second.
func TestManifestOutlivesFailedReads(t *testing.T) {
	for script, lost := range map[string]bool{"xxx.": false, "xx.x": false, "xxxx": true} {
		synctest.Test(t, func(t *testing.T) {
			w, l := inBothTiers(t, topics.Tier{Enabled: true}, time.Now().UnixMilli())
			before := w.pointer()
			l.store = &forgetful{&w.objects, script}
			w.settle()
			if (w.pointer() != before) != lost {
				t.Errorf("%s: the pointer was %+v, and is %+v", script, before, w.pointer())
			}
		})
	}
}
