package verify

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"

	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/engine/batch"
)

func plainBounds() Bounds {
	return Bounds{Stable: 100, High: 100, Settled: true, StepEnd: func(from batch.Offset) batch.Offset { return from + 10 }}
}

// compare runs a comparison of brokers 1 to 3, and returns its requests too.
func compare(t *testing.T, bounds func() Bounds, answer func(id int32, r Request) Answer) (Result, []Request) {
	t.Helper()
	c := NewComparison([]int32{1, 2, 3}, 0)
	var requests []Request
	for {
		r, more := c.Next(bounds(), uint64(len(requests)+1))
		if !more {
			return c.Result(), requests
		}
		if requests = append(requests, r); len(requests) > 1000 || r.From >= r.To {
			t.Fatalf("request %d is %+v", len(requests), r)
		}
		answers := map[int32]Answer{}
		for _, id := range r.Replicas {
			answers[id] = answer(id, r)
		}
		c.Observe(r, answers)
	}
}

// differsAt returns the answer of a replica that has a record of its own at an offset, or none for -1.
func differsAt(r Request, id int32, offset batch.Offset) Answer {
	if r.From <= offset && offset < r.To {
		return Answer{Digest: engine.Digest{Sum: r.Salt * uint64(id)}}
	}
	return Answer{}
}

func TestComparison(t *testing.T) {
	all, none := [][]int32{{1, 2, 3}}, map[int32]string{}
	for name, x := range map[string]struct {
		bounds   func(b *Bounds)
		answer   func(id int32, r Request) Answer
		want     Result
		requests int
	}{
		"equal logs take one reading": {nil, func(int32, Request) Answer { return Answer{} }, Result{Groups: all, Failed: none}, 10},
		"an empty log takes none":     {func(b *Bounds) { b.Start = 100 }, nil, Result{Groups: all, Failed: none}, 0},
		"only a difference is read again": {nil,
			func(id int32, r Request) Answer {
				return differsAt(r, id, map[int32]batch.Offset{1: -1, 2: 35, 3: -1}[id])
			},
			Result{Groups: [][]int32{{1, 3}, {2}}, Failed: none, From: 30, To: 40}, 11},
		"two replicas that are wrong in different places are no majority": {nil,
			func(id int32, r Request) Answer {
				return differsAt(r, id, map[int32]batch.Offset{1: 15, 2: 35, 3: -1}[id])
			},
			Result{Groups: [][]int32{{1}, {2}, {3}}, Failed: none, From: 10, To: 40}, 13},
		"a difference under one salt is none": {nil,
			func(id int32, r Request) Answer {
				if r.Salt == 4 {
					return differsAt(r, id, r.From)
				}
				return Answer{}
			}, Result{Groups: all, Failed: none}, 11},
		"groups that keep changing prove nothing": {func(b *Bounds) { b.Compact = true },
			func(id int32, r Request) Answer {
				return differsAt(r, id, map[bool]batch.Offset{true: 0, false: -1}[uint64(id) == 1+r.Salt%2])
			},
			Result{Failed: map[int32]string{1: changing, 2: changing, 3: changing}}, maxReadings},
		"a corrupt replica is left out": {nil, func(id int32, _ Request) Answer { return Answer{Corrupt: id == 1} },
			Result{Groups: [][]int32{{2, 3}}, Corrupt: []int32{1}, Failed: none}, 10},
		"a replica that keeps failing is left out": {nil,
			func(id int32, _ Request) Answer { return Answer{Failure: map[int32]string{3: "down"}[id]} },
			Result{Groups: [][]int32{{1, 2}}, Failed: map[int32]string{3: "down"}}, 9 + maxAttempts},
		"a leader without the high watermark accuses nobody": {func(b *Bounds) { b.Compact, b.Settled = true, false },
			func(id int32, r Request) Answer { return differsAt(r, id, 0) },
			Result{Failed: map[int32]string{1: unsettled, 2: unsettled, 3: unsettled}}, maxAttempts},
	} {
		t.Run(name, func(t *testing.T) {
			b := plainBounds()
			if x.bounds != nil {
				x.bounds(&b)
			}
			got, requests := compare(t, func() Bounds { return b }, x.answer)
			x.want.End = 100
			if !reflect.DeepEqual(got, x.want) || len(requests) != x.requests {
				t.Errorf("%+v after %d requests, want %+v after %d", got, len(requests), x.want, x.requests)
			}
		})
	}
}

// An open transaction holds the last stable offset at 40.
func TestComparisonAboveTheLastStableOffset(t *testing.T) {
	for _, compact := range []bool{false, true} {
		b := plainBounds()
		b.Stable, b.Compact = 40, compact
		bounds := func() Bounds { return b }
		wrongAt95 := func(id int32, r Request) Answer {
			if r.Unstable != (r.To > b.Stable) || r.Unstable && (r.HasTable() || r.From < b.Stable) {
				t.Errorf("request %+v with the last stable offset %d", r, b.Stable)
			}
			return differsAt(r, id, map[int32]batch.Offset{1: -1, 2: 95, 3: -1}[id])
		}
		if got, _ := compare(t, bounds, wrongAt95); fmt.Sprint(got.Groups) != "[[1 3] [2]]" || got.From != 90 || got.End != 40 {
			t.Errorf("compact %t: %+v", compact, got)
		}

		// Broker 2 has compacted records above that offset, because the transaction has just ended, or for no reason.
		for _, ends := range []bool{true, false} {
			b.Stable = 40
			got, _ := compare(t, bounds, func(id int32, r Request) Answer {
				if r.Unstable && ends {
					b.Stable = 100
				}
				if id != 2 || r.To <= 40 || r.Compacted >= min(r.To, 60) || r.From >= 60 {
					return Answer{}
				}
				return Answer{Digest: engine.Digest{Sum: 1, Compacted: 60}}
			})
			if got.Differs() || got.Clean() != ends {
				t.Errorf("compact %t, the transaction ends %t: %+v", compact, ends, got)
			}
		}
	}
}

// The replicas answer as engine.View promises (digest.G1, G2), while the log grows, its policy changes, and each replica
// trims and compacts by itself. In half of the histories one has a record of its own, at an offset that none deletes.
func TestComparisonAccusesOnlyTheWrongReplica(t *testing.T) {
	conclusive := 0
	for seed := range uint64(2000) {
		rng := rand.New(rand.NewPCG(seed, 1))
		b, wrong := plainBounds(), int32(rng.IntN(6))
		var start, compacted [4]batch.Offset
		change := func() {
			id := 1 + rng.IntN(3)
			switch rng.IntN(12) {
			case 0:
				b.Compact = !b.Compact
			case 1:
				b.Stable += 5
			case 2:
				start[id] = min(start[id]+batch.Offset(rng.IntN(30)), 90)
			case 3:
				compacted[id] = max(compacted[id], batch.Offset(rng.Int64N(int64(b.Stable)+1)))
			}
			b.Start, b.High = start[1], b.Stable
		}
		got, _ := compare(t, func() Bounds { change(); return b }, func(id int32, r Request) Answer {
			change()
			if start[id] > r.From || r.HasTable() && compacted[id] > r.To {
				return Answer{Start: start[id], Failure: "out of reach"}
			}
			a := Answer{Start: start[id]}
			if id == wrong {
				a = differsAt(r, id, 95)
			}
			a.Compacted = compacted[id]
			if min(compacted[id], r.To) > max(r.From, r.Compacted) {
				a.Sum += uint64(compacted[id])
			}
			return a
		})
		want := fmt.Sprint([][][]int32{{{1, 2, 3}}, {{1}, {2, 3}}, {{1, 3}, {2}}, {{1, 2}, {3}}, {{1, 2, 3}}, {{1, 2, 3}}}[wrong])
		if len(got.Failed) == 0 {
			conclusive++
		}
		if len(got.Failed) == 0 && fmt.Sprint(got.Groups) != want || got.Differs() && (wrong == 0 || wrong > 3) {
			t.Fatalf("seed %d: %+v, want the groups %s", seed, got, want)
		}
	}
	if conclusive < 1990 {
		t.Errorf("only %d comparisons included all replicas", conclusive)
	}
}
