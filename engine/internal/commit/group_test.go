package commit

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var someBytes = make([]byte, 1<<20)

func TestSmallBatchOvertakesTheBacklog(t *testing.T) {
	var queue []Entry
	for range 64 {
		queue = append(queue, Entry{Log: 1, Batch: someBytes})
	}
	queue = append(queue, Entry{Log: 1, Batch: someBytes[:100]}, Entry{Log: 2, Batch: someBytes[:100]}, Entry{Log: 1, Kind: Drop})
	g := newGrouper(16 << 20)
	group, rest := g.take(nil, queue)
	if last := group[len(group)-1]; len(group) != 4 || last.Log != 2 || len(rest) != 63 {
		t.Errorf("a group of %d entries that ends with log %d, and %d are left; want three large ones and log 2's",
			len(group), last.Log, len(rest))
	}
}

// Batches of the Java client's default size are as small as the latecomer's, but their logs have more in the queue.
func TestLightLogOvertakesStockLoad(t *testing.T) {
	var queue []Entry
	for i := range uint64(3000) {
		queue = append(queue, Entry{Log: i % 200, Batch: someBytes[:lightBytes]})
	}
	g := newGrouper(16 << 20)
	group, _ := g.take(nil, append(queue, Entry{Log: 200, Batch: someBytes[:lightBytes]}))
	if !slices.ContainsFunc(group, func(e Entry) bool { return e.Log == 200 }) || g.bulk != 0 {
		t.Error("the light log waits behind the others, or groups may grow although it is there")
	}
}

// A log that has just had its turn has little queued, but it is not light: overtaking would split its portions.
func TestLogsTakeTurnsWithTheirWholeBacklog(t *testing.T) {
	var queue []Entry
	next := uint64(0)
	g := newGrouper(16 << 20)
	for round := range 100 {
		for ; len(queue) < 2600; next++ { // a closed loop
			queue = append(queue, Entry{Log: next % 200, Batch: someBytes[:lightBytes]})
		}
		var group []Entry
		group, queue = g.take(nil, queue)
		entries := map[uint64]int{}
		for _, e := range group {
			entries[e.Log]++
		}
		if slices.ContainsFunc(queue, func(e Entry) bool { return entries[e.Log] > 0 }) || len(group) < 12*len(entries) {
			t.Fatalf("group %d splits a backlog, or has only %d batches of %d logs", round, len(group), len(entries))
		}
	}
}

func TestGroupsKeepEachLogInOrderAndFitAFrame(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var queue []Entry
		want, got := map[uint64][]int64{}, map[uint64][]int64{}
		for i := range int64(rapid.IntRange(1, 60).Draw(t, "entries")) {
			size := rapid.SampledFrom([]int{0, 100, lightBytes, lightBytes + 1, 100_000, 300_000}).Draw(t, "size")
			e := Entry{Log: rapid.Uint64Range(0, 3).Draw(t, "log"), Position: i, Batch: someBytes[:size]}
			queue, want[e.Log] = append(queue, e), append(want[e.Log], i)
		}
		const maxBytes = 256 << 10
		for g := newGrouper(maxBytes); len(queue) > 0; {
			head := queue[0].Position
			var group []Entry
			group, queue = g.take(nil, queue)
			if group[0].Position != head || len(group) > 1 && frameSize(group) > maxBytes {
				t.Fatalf("a group of %d entries and %d bytes begins with %d, the queue with %d", len(group),
					frameSize(group), group[0].Position, head)
			}
			for _, e := range group {
				got[e.Log] = append(got[e.Log], e.Position)
			}
		}
		for log := range want {
			if !slices.Equal(got[log], want[log]) {
				t.Fatalf("log %d: %v, want %v", log, got[log], want[log])
			}
		}
	})
}

func TestGroupSizeFollowsTheDisk(t *testing.T) {
	const maxBytes = 16 << 20
	g := newGrouper(maxBytes)
	for _, c := range []struct {
		bulk                 int
		bytesPerSecond, want float64
	}{
		{0, 5e9, maxBytes},
		{mixedGroups, 2e9, 2e9 * groupTime.Seconds()},
		{mixedGroups + 1, 2e8, 2e8 * bulkGroupTime.Seconds()},
		{0, 1e7, minBudget},
		{0, 5e9, maxBytes},
	} {
		g.bulk = c.bulk
		for range 50 {
			g.taken = g.budget
			g.observe(time.Duration(float64(g.taken) / c.bytesPerSecond * 1e9))
		}
		g.taken = 100
		g.observe(time.Second) // one slow small flush changes nothing
		if ratio := float64(g.budget) / c.want; ratio < 0.99 || ratio > 1.01 {
			t.Errorf("at %g bytes/s a group has %d bytes, want %.0f", c.bytesPerSecond, g.budget, c.want)
		}
	}
}

func TestGroupsShrinkAtOnceForALightLog(t *testing.T) {
	backlog := func(more ...Entry) (queue []Entry) {
		for n := range 64 {
			queue = append(queue, Entry{Log: uint64(n % 16), Batch: someBytes})
		}
		return append(queue, more...)
	}
	g := newGrouper(32 << 20)
	for range 50 {
		g.take(nil, backlog())
		g.observe(time.Duration(g.taken * 2)) // 500 MB/s
	}
	if g.taken < 16<<20 {
		t.Fatalf("a group of bulk load has %d bytes", g.taken)
	}
	g.take(nil, backlog(Entry{Log: 99, Batch: someBytes[:1000]}))
	if g.taken > minBudget {
		t.Errorf("the first group with a light log has %d bytes", g.taken)
	}
}
