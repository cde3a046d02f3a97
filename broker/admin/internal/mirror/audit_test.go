package mirror

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/maphash"
	"math"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

// parseLog returns a batch for each word, at consecutive offsets: "k" is a value, "k-" a tombstone, "commit" and "abort"
// are markers, and "." is a removed offset. A prefix "p:" makes it transactional. Timestamps are offsets.
func parseLog(text string) (all []batch.Batch) {
	for offset, word := range strings.Fields(text) {
		word, transactional := strings.CutPrefix(word, "p:")
		key, tombstone := strings.CutSuffix(word, "-")
		at := time.UnixMilli(int64(offset))
		var b batch.Batch
		switch word {
		case ".":
			continue
		case "commit":
			b = batch.EndTxnMarker(batch.Commit, 7, 0, 0, at)
		case "abort":
			b = batch.EndTxnMarker(batch.Abort, 7, 0, 0, at)
		default:
			var builder batch.Builder
			builder.Add(at, []byte(key), map[bool][]byte{false: []byte("value")}[tombstone])
			b = builder.Batch()
			if transactional {
				const attributes, crc, transactionalBit = 22, 17, 1 << 4
				b.Renumber(7, 0, 0)
				b[attributes] |= transactionalBit
				binary.BigEndian.PutUint32(b[crc:], b.ComputeCRC())
			}
		}
		b.Stamp(batch.Offset(offset), 0)
		all = append(all, b)
	}
	return all
}

func TestAudit(t *testing.T) {
	const key, marker = "deleted the key", "the marker"
	for name, c := range map[string]struct {
		copy, source, stale string
		start               int64 // of the source
		recent, expiring    bool  // markers cannot have expired; the copy needs something that may
	}{
		"nothing removed":                 {copy: "a b", source: "a b b- c"},
		"overwritten":                     {copy: "a b", source: "a . . b"},
		"a key came and went":             {copy: "a", source: "a . . c"},
		"deleted in the copy too":         {copy: "a b b-", source: "a . . . c"},
		"deleted and written again":       {copy: "a b", source: "a . . c b"},
		"deleted by retention":            {copy: "a b", source: ". b . c", start: 1},
		"the tombstone is still there":    {copy: "a b", source: "a . . b-", expiring: true},
		"the tombstone is gone":           {copy: "a b", source: "a . . c", stale: key},
		"only an aborted write follows":   {copy: "a b", source: "a . . p:b abort", stale: key},
		"only an open write follows":      {copy: "a b", source: "a . . p:b", stale: key},
		"an aborted tombstone":            {copy: "a p:a- abort", source: ". . . . c", stale: key},
		"copied across the gap":           {copy: "a b . c", source: "a . . c", stale: key},
		"committed an aborted record":     {copy: "a p:a . p:b commit", source: "a . . p:b commit", stale: key},
		"committed an aborted tombstone":  {copy: "a p:a- . p:b commit", source: "a . . p:b commit", stale: "not in the copy"},
		"and compacted the value away":    {copy: ". . . p:b commit", source: "a . . p:b commit", stale: "not in the copy"},
		"the copy compacted first":        {copy: ". . . b", source: "a a- c b c"},
		"open on both":                    {copy: "a p:b", source: "a p:b . c"},
		"committed with its records":      {copy: "p:a p:b", source: ". p:b . commit a"},
		"committed, and a key deleted":    {copy: "p:a p:b", source: ". p:b commit . c", stale: key},
		"committed without a gap":         {copy: "p:a", source: ". b commit . a", expiring: true},
		"aborted":                         {copy: "a p:a", source: "a . . abort", expiring: true},
		"the marker is gone":              {copy: "a p:a", source: "a . . b", stale: marker},
		"the next marker would commit it": {copy: "a p:a", source: ". . . p:b commit a", stale: marker},
		"too recent to have expired":      {copy: "p:b commit p:a", source: "p:b commit . . commit a", recent: true, expiring: true},
		"old enough to have expired":      {copy: "p:b commit p:a", source: "p:b commit . . commit a", stale: marker},
	} {
		keptSince := int64(math.MaxInt64)
		if c.recent {
			keptSince = 0
		}
		a := newAudit(maphash.MakeSeed(), 0, 1, int64(len(strings.Fields(c.copy))), keptSince)
		for _, b := range parseLog(c.copy) {
			b.Adopt(1)
			a.addCopy(b)
		}
		a.endCopy()
		for _, b := range parseLog(c.source) {
			a.addSource(b)
			if a.decided() {
				break
			}
		}
		f := a.finish(c.start)
		if (f.stale == "") != (c.stale == "") || !strings.Contains(f.stale, c.stale) ||
			f.stale == "" && (f.horizonMs < math.MaxInt64) != c.expiring {
			t.Errorf("%s: %+v", name, f)
		}
	}
}

// A partition with more keys than an audit may hold is read several times, and no key is left out.
func TestAuditInShards(t *testing.T) {
	const keys = 40
	cluster := func(lacking int) (*Cluster, partitionLog) {
		fake, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "t"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(fake.Close)
		client, err := kgo.NewClient(kgo.SeedBrokers(fake.ListenAddrs()...), kgo.DefaultProduceTopic("t"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		var records []*kgo.Record
		for i := range keys {
			records = append(records, kgo.KeyStringRecord(fmt.Sprint(i, i == lacking), "value"))
		}
		c := &Cluster{Client: client, Timeout: time.Minute}
		err = client.ProduceSync(t.Context(), records...).FirstErr()
		m, metadataErr := c.metadata(t.Context(), "t")
		if err != nil || metadataErr != nil {
			t.Fatal(err, metadataErr)
		}
		l := m.topics["t"].logs[0]
		l.end = keys
		return c, l
	}
	target, copied := cluster(-1)
	for _, lacking := range []int{-1, 0, 13, 26, keys - 1} {
		source, log := cluster(lacking)
		m := newMirror(source, target, Options{}, forOnce)
		m.auditKeys = keys / 4
		f, err := m.audit(t.Context(), log, copied, true, time.Hour)
		named, _ := regexp.MatchString(fmt.Sprintf(`offset %d\b`, lacking), f.stale) // by A1 or A3, whichever shard comes first
		if err != nil || (lacking >= 0) != named || lacking < 0 && f.stale != "" {
			t.Errorf("the source lacks key %d: %+v, %v", lacking, f, err)
		}
	}
}

func TestLease(t *testing.T) {
	began := time.Unix(1e9, 0)
	now, passed := began.Add(time.Second), finding{horizonMs: math.MaxInt64}
	want := func(what string, l lease, lasts time.Duration, grace bool) {
		t.Helper()
		if !l.covers(10, began.Add(lasts-1)) || l.covers(10, began.Add(lasts)) || l.grace.IsZero() == grace {
			t.Errorf("%s: %+v, want it to last %v", what, l, lasts)
		}
	}
	l := leaseAfter(passed, route{}, 10, time.Hour, began, now, true)
	want("after an audit", l, time.Hour, false)
	if l.covers(9, now) || l.covers(10, began.Add(-time.Second)) {
		t.Error("it covers a target that has lost records, or a clock that was set back")
	}
	l.observe(time.Minute)
	l.observe(time.Hour)
	want("after the setting was lower for a while", l, time.Minute, false)
	l.renew(10, now)
	want("after catching up", l, time.Hour+time.Second, false)

	soon := finding{horizonMs: began.Add(10 * time.Minute).UnixMilli()}
	want("with a tombstone that expires", leaseAfter(soon, route{}, 10, time.Hour, began, now, true), 10*time.Minute, false)
	want("with one of unknown horizon", leaseAfter(finding{}, route{}, 10, time.Hour, began, now, true), time.Second+minGrace, true)
	want("with no stream waiting", leaseAfter(passed, route{}, 10, time.Second, began, now, false), time.Second, false)
	l = leaseAfter(passed, route{}, 10, time.Second, began, now, true)
	want("with a short retention", l, time.Second+minGrace, true)
	l.renew(10, now)
	want("after catching up in the grace period", l, 2*time.Second, false)
}

// A running stream passes a gap only if it was recently caught up with the same leader.
func TestGapsNeedALease(t *testing.T) {
	id := partitionID{"t", 0}
	for name, c := range map[string]struct {
		caughtUp time.Duration // ago
		epoch    int32
		passes   bool
	}{"recently": {time.Minute, 0, true}, "long ago": {2 * time.Hour, 0, false}, "with another leader": {time.Minute, 1, false}} {
		written := 0
		r := newReplicator(nil, func(_ context.Context, deliveries []delivery) map[partitionID]error {
			written += len(deliveries)
			return nil
		})
		s := &stream{source: route{partitionID: id}}
		r.streams[id] = s
		r.observe(s.source, time.Hour)
		r.write(t.Context(), []delivery{{stream: s, requested: time.Now().Add(-c.caughtUp)}})
		s.source.epoch = c.epoch
		r.write(t.Context(), []delivery{{stream: s, fetched: fetched{chunk: chunk{next: 5, gaps: true}}, requested: time.Now()}})
		if got := r.state(id); (written == 1) != c.passes || got.running != c.passes || r.waiting(id) == c.passes {
			t.Errorf("%s: %d writes, %+v", name, written, got)
		}
	}
}
