package placement

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// cluster is a planner's input. The brokers' Used is what their disks hold besides the partitions.
type cluster struct {
	brokers []Broker
	parts   []Partition
}

// plan returns a planner for the cluster, and a copy of the partitions for it to change.
func (c cluster) plan() (*Planner, []Partition) {
	brokers, parts := slices.Clone(c.brokers), slices.Clone(c.parts)
	for n, part := range parts {
		parts[n].Before = part.Replicas
		for i := range brokers {
			if slices.Contains(part.Replicas, brokers[i].ID) {
				brokers[i].Used += part.Bytes
			}
		}
	}
	p := New(brokers, Options{})
	for _, part := range parts {
		p.Add(part)
	}
	return p, parts
}

func topic(name string, bytes int64, all ...[]int32) (parts []Partition) {
	for n, replicas := range all {
		parts = append(parts, Partition{Topic: name, Index: int32(n), Bytes: bytes, Replicas: replicas})
	}
	return parts
}

// drawCluster draws brokers numbered from 0, and partitions on the first few. With faults, brokers may be down,
// cordoned, exhausted, or short of space or capacity.
func drawCluster(t *rapid.T, racks int, faults bool) (c cluster) {
	sometimes := func(what string) bool { return faults && rapid.IntRange(0, 7).Draw(t, what) == 7 }
	var ids []int32
	for id := range int32(rapid.IntRange(1, 8).Draw(t, "brokers")) {
		b := Broker{ID: id, Rack: fmt.Sprint(rapid.IntRange(1, racks).Draw(t, "rack")), Total: 1e9,
			Down: sometimes("down"), Cordoned: sometimes("cordoned"), Exhausted: sometimes("exhausted")}
		if faults {
			b.Total = rapid.SampledFrom([]int64{0, 1000, 4000, 20000}).Draw(t, "disk")
			b.MaxReplicas = rapid.SampledFrom([]int{0, 0, 3, 12}).Draw(t, "capacity")
		}
		c.brokers, ids = append(c.brokers, b), append(ids, id)
	}
	ids = ids[:rapid.IntRange(1, len(ids)).Draw(t, "old brokers")]
	for n := range rapid.IntRange(1, 4).Draw(t, "topics") {
		factor := rapid.IntRange(1, min(len(ids), 4)).Draw(t, "factor")
		for i := range int32(rapid.IntRange(1, 12).Draw(t, "partitions")) {
			c.parts = append(c.parts, Partition{Topic: fmt.Sprint("t", n), Index: i, Bytes: rapid.Int64Range(0, 400).Draw(t, "bytes"),
				Replicas: rapid.Permutation(ids).Draw(t, "replicas")[:factor]})
		}
	}
	return c
}

// checkPlan checks P1 to P3 for existing partitions, without the planner's own accounting.
func (c cluster) checkPlan(t *rapid.T, p *Planner, parts []Partition, factor func(Partition) int) {
	used, incoming, replicas := map[int32]int64{}, map[int32]int64{}, map[int32]int{}
	for _, part := range parts {
		if n := len(slices.Compact(slices.Sorted(slices.Values(part.Replicas)))); n != len(part.Replicas) || n != factor(part) {
			t.Fatalf("P1: %+v", part)
		}
		for _, id := range part.Before {
			used[id] += part.Bytes
			replicas[id]++
		}
		for _, id := range part.Replicas {
			if slices.Contains(part.Before, id) {
				continue
			}
			replicas[id]++
			incoming[id] += part.Bytes
			if c.brokers[id].Cordoned || c.brokers[id].Down {
				t.Fatalf("P2: %+v moves to %+v", part, c.brokers[id])
			}
		}
	}
	for id, bytes := range incoming {
		over := c.brokers[id].Total > 0 && 100*(used[id]+bytes) > DefaultMaxUsage*c.brokers[id].Total ||
			c.brokers[id].MaxReplicas > 0 && replicas[id] > c.brokers[id].MaxReplicas
		if reported := slices.ContainsFunc(p.Shortfalls(), func(u Usage) bool { return u.Broker == id }); over != reported {
			t.Fatalf("P3: %+v holds %d bytes and gets %d; shortfalls: %+v", c.brokers[id], used[id], bytes, p.Shortfalls())
		}
	}
}

func sameFactor(part Partition) int { return len(part.Before) }

func moves(parts []Partition) []Partition {
	return slices.DeleteFunc(slices.Clone(parts), func(p Partition) bool { return slices.Equal(p.Before, p.Replicas) })
}

func TestBalanceKeepsTheRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, 3, true)
		// A plan cannot use the space that it frees, so a second one may find more to do. They must come to an end.
		for round := 0; ; round++ {
			p, parts := c.plan()
			p.Balance(parts)
			c.checkPlan(t, p, parts, sameFactor)
			if short := p.Shortfalls(); len(short) > 0 {
				t.Fatalf("P3: %+v", short)
			}
			racks := RacksOf(c.brokers)
			for _, part := range parts {
				if racks.Used(part.Replicas) < racks.Used(part.Before) {
					t.Fatalf("P4: %+v", part)
				}
				for _, b := range c.brokers {
					had, has := slices.Contains(part.Before, b.ID), slices.Contains(part.Replicas, b.ID)
					if b.Exhausted && has && !had || (b.Down || b.Cordoned) && had != has {
						t.Fatalf("P2: %+v with %+v", part, b)
					}
				}
			}
			c.parts = parts
			if len(moves(parts)) == 0 {
				return
			} else if round == 20 {
				t.Fatalf("still moves %+v", moves(parts))
			}
		}
	})
}

func TestBalanceEvensOutAHealthyCluster(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		inRacks := rapid.IntRange(1, 3).Draw(t, "racks")
		c := drawCluster(t, inRacks, false)
		p, parts := c.plan()
		if full := p.Balance(parts); len(full) > 0 {
			t.Fatalf("brokers %v lack room", full)
		}
		counts := map[string][]int{}
		for _, part := range parts {
			if RacksOf(c.brokers).Narrow(part.Replicas) {
				t.Fatalf("P4: %+v", part)
			}
			for _, of := range []string{part.Topic, "all topics"} {
				if counts[of] == nil {
					counts[of] = make([]int, len(c.brokers))
				}
				for _, id := range part.Replicas {
					counts[of][id]++
				}
			}
		}
		for of, n := range counts {
			if inRacks == 1 && slices.Max(n)-slices.Min(n) > 1 {
				t.Fatalf("P5: the brokers have %v replicas of %s", n, of)
			}
		}
		p, parts = cluster{c.brokers, parts}.plan()
		p.Balance(parts)
		if len(moves(parts)) > 0 {
			t.Fatalf("a second run moves %+v", moves(parts))
		}
	})
}

func TestResizeKeepsTheRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		faults := rapid.Bool().Draw(t, "faults")
		c := drawCluster(t, 3, faults)
		leaving := rapid.Int32Range(0, int32(len(c.brokers)-1)).Draw(t, "leaving")
		c.brokers[leaving].Cordoned = true
		factor := rapid.IntRange(0, 4).Draw(t, "factor") // 0 keeps it
		p, parts := c.plan()
		want := map[string]int{}
		for n := range parts {
			part := &parts[n]
			possible := slices.DeleteFunc(slices.Clone(c.brokers), func(b Broker) bool {
				return b.ID == leaving || (b.Down || b.Cordoned) && !slices.Contains(part.Before, b.ID)
			})
			size := cmp.Or(factor, len(part.Before))
			err := p.Resize(part, size, leaving)
			if errors.Is(err, ErrFactor) != (len(possible) < size) {
				t.Fatalf("P1: %+v with %d possible brokers: %v", part, len(possible), err)
			}
			want[fmt.Sprint(part.Topic, part.Index)] = len(part.Before)
			if err != nil {
				continue
			}
			want[fmt.Sprint(part.Topic, part.Index)] = size
			racks, kept := RacksOf(c.brokers), Without(part.Before, leaving)
			if slices.Contains(part.Replicas, leaving) {
				t.Fatalf("%+v stays on broker %d", part, leaving)
			}
			if !faults && !racks.Narrow(kept) && racks.Narrow(part.Replicas) && racks.Used(kept) == len(kept) {
				t.Fatalf("P4: %+v", part)
			}
		}
		c.checkPlan(t, p, parts, func(part Partition) int { return want[fmt.Sprint(part.Topic, part.Index)] })
	})
}

func TestPlaceKeepsTheRules(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := drawCluster(t, 4, true)
		for n := range c.brokers {
			c.brokers[n].Total = 0       // as in the controller
			c.brokers[n].MaxReplicas = 0 // a full broker is like an exhausted one
		}
		count := func(is func(Broker) bool) int {
			return len(slices.DeleteFunc(slices.Clone(c.brokers), func(b Broker) bool { return b.Cordoned || !is(b) }))
		}
		factor, minISR := rapid.IntRange(1, 4).Draw(t, "factor"), rapid.IntRange(1, 3).Draw(t, "min ISR")
		p, _ := c.plan()
		replicas, err := p.Place("new", 0, factor, minISR)
		if tooFew := count(func(Broker) bool { return true }) < factor; tooFew != errors.Is(err, ErrFactor) {
			t.Fatalf("P1: %v", err)
		} else if tooFew {
			return
		}
		chosen := func(b Broker) bool { return slices.Contains(replicas, b.ID) }
		live := count(func(b Broker) bool { return chosen(b) && !b.Down })
		switch {
		case count(chosen) != factor || len(replicas) != factor:
			t.Fatalf("P1, P2: %v", replicas)
		case live < min(minISR, factor, count(func(b Broker) bool { return !b.Down })), live > 0 && c.brokers[replicas[0]].Down:
			t.Fatalf("P2: %v has too few live replicas", replicas)
		case count(func(b Broker) bool { return chosen(b) && b.Exhausted }) > 0 &&
			count(func(b Broker) bool { return !chosen(b) && !b.Exhausted && !b.Down }) > 0:
			t.Fatalf("P2: %v uses an exhausted broker", replicas)
		}
		needsAllLive := live <= minISR && count(func(b Broker) bool { return b.Down }) > 0
		if RacksOf(c.brokers).Narrow(replicas) && !needsAllLive && count(func(b Broker) bool { return b.Exhausted }) == 0 {
			t.Fatalf("P4: %v", replicas)
		}
	})
}

func TestPlaceUsesARackThatIsDown(t *testing.T) {
	p := New([]Broker{{ID: 1, Rack: "a"}, {ID: 2, Rack: "b"}, {ID: 3, Rack: "c", Down: true}, {ID: 4, Rack: "a"}}, Options{})
	for range 6 {
		if got, err := p.Place("t", 0, 3, 2); err != nil || got[2] != 3 || !slices.Contains(got, 2) {
			t.Errorf("min ISR 2: %v, %v", got, err)
		}
		if got, err := p.Place("t", 0, 3, 3); err != nil || slices.Contains(got, 3) {
			t.Errorf("min ISR 3: %v, %v", got, err)
		}
	}
}

func TestResizeAroundBrokersThatAreDown(t *testing.T) {
	for _, c := range []struct {
		brokers []Broker
		want    []int32
	}{
		{[]Broker{{ID: 1}, {ID: 2}}, nil},
		{[]Broker{{ID: 1}, {ID: 2}, {ID: 4, Down: true}}, nil},
		{[]Broker{{ID: 1}, {ID: 2, Down: true}, {ID: 4}}, []int32{1, 2, 4}},
		{[]Broker{{ID: 1}, {ID: 2, Down: true}, {ID: 4}, {ID: 5}}, []int32{1, 4, 5}},
		{[]Broker{{ID: 1}, {ID: 2, Down: true, Rack: "b"}, {ID: 4}, {ID: 5}}, []int32{1, 2, 4}},
	} {
		p, parts := cluster{append(c.brokers, Broker{ID: 3, Cordoned: true}), topic("t", 1, []int32{1, 2, 3})}.plan()
		err := p.Resize(&parts[0], 3, 3)
		if got := slices.Sorted(slices.Values(parts[0].Replicas)); (err != nil) != (c.want == nil) || err == nil && !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v, %v; want %v", c.brokers, got, err, c.want)
		}
	}
}

func TestDrainKeepsToCapacities(t *testing.T) {
	for capacity, excess := range map[int]int{5: 0, 4: 1} {
		brokers := []Broker{{ID: 1, Cordoned: true}, {ID: 2, MaxReplicas: 1}, {ID: 3, MaxReplicas: capacity}}
		p, parts := cluster{brokers, topic("t", 0, slices.Repeat([][]int32{{1}}, 6)...)}.plan()
		for n := range parts {
			if err := p.Resize(&parts[n], 1, 1); err != nil {
				t.Fatal(err)
			}
		}
		if short := p.Shortfalls(); len(short) != excess || excess > 0 && short[0].Excess != excess {
			t.Errorf("six replicas for capacities of 1 and %d: shortfalls %+v", capacity, short)
		}
	}
}

// A topic's preferred leaders are spread evenly, whatever else the brokers lead.
func TestGrowSpreadsLeaders(t *testing.T) {
	other := topic("other", 0, slices.Repeat([][]int32{{2}, {3}}, 3)...)
	p, parts := cluster{[]Broker{{ID: 1}, {ID: 2}, {ID: 3}}, append(topic("t", 0, []int32{1}, []int32{1}, []int32{1}), other...)}.plan()
	var leaders []int32
	for n := range 3 {
		p.Grow(&parts[n], 5)
		leaders = append(leaders, parts[n].Replicas[0])
		if len(parts[n].Replicas) != 3 {
			t.Errorf("%+v", parts[n])
		}
	}
	slices.Sort(leaders)
	if !slices.Equal(leaders, []int32{1, 2, 3}) {
		t.Errorf("led by %v", leaders)
	}
}

func TestBalanceByBytes(t *testing.T) {
	one, two := []int32{1}, []int32{2}
	for name, c := range map[string]struct {
		cluster
		after, full string
	}{
		"a small disk gets less than its share": {
			cluster{[]Broker{{ID: 1, Total: 1000}, {ID: 2, Total: 200}}, topic("t", 100, one, one, one, one, one, one)}, "[500 100]", "[2]"},
		"a disk over the limit is relieved, although the counts are even": {
			cluster{[]Broker{{ID: 1, Total: 200}, {ID: 2, Total: 1000}}, topic("t", 100, one, one, two, two)}, "[100 300]", "[1]"},
		"large and small partitions of a topic are swapped": {
			cluster{[]Broker{{ID: 1, Total: 1000}, {ID: 2, Total: 1000}},
				append(topic("t", 300, one, one), topic("t", 10, two, two)...)}, "[310 310]", "[]"},
		"so are those of different topics": {
			cluster{[]Broker{{ID: 1, Total: 1000}, {ID: 2, Total: 1000}},
				slices.Concat(topic("a", 300, one), topic("b", 300, one), topic("c", 10, two), topic("d", 10, two))}, "[310 310]", "[]"},
	} {
		p, parts := c.plan()
		full, usage := p.Balance(parts), p.Usage()
		if after := fmt.Sprint([]int64{usage[0].After, usage[1].After}); after != c.after || fmt.Sprint(full) != c.full {
			t.Errorf("%s: the disks hold %s, and %v lack room; want %s and %s", name, after, full, c.after, c.full)
		}
	}
}

func TestDiskThatOtherFilesFill(t *testing.T) {
	for _, c := range []struct {
		name         string
		other, bytes int64
		maxUsage     int
		fits         bool
	}{
		{"an empty replica", 950, 0, 0, true},
		{"half of the free space", 900, 50, 0, true},
		{"more than half", 900, 51, 0, false},
		{"a raised limit is no stricter", 900, 50, 90, true},
		{"a lowered limit is strict", 900, 0, 80, false},
		{"a dedicated disk", 50, 801, 0, false},
	} {
		p := New([]Broker{{ID: 1}, {ID: 2, Total: 1000, Used: c.other, Other: c.other}}, Options{MaxUsage: c.maxUsage})
		p.Add(Partition{Topic: "t", Bytes: c.bytes, Before: []int32{1}, Replicas: []int32{1, 2}})
		if short := p.Shortfalls(); (len(short) == 0) != c.fits {
			t.Errorf("%s: shortfalls %+v", c.name, short)
		}
	}
}

// BenchmarkBalance grows a cluster from 9 to 12 brokers. The time should grow like the number of partitions.
func BenchmarkBalance(b *testing.B) {
	for _, partitions := range []int{1800, 18000} {
		var c cluster
		for id := range int32(12) {
			c.brokers = append(c.brokers, Broker{ID: id, Rack: fmt.Sprint(id % 3), Total: int64(partitions) * 400})
		}
		for n := range int32(partitions) {
			c.parts = append(c.parts, Partition{Topic: fmt.Sprint(n / 10), Index: n % 10, Bytes: int64(n * 7 % 1000),
				Replicas: []int32{n % 9, (n + 1) % 9, (n + 2) % 9}})
		}
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			for b.Loop() {
				p, parts := c.plan()
				p.Balance(parts)
			}
		})
	}
}

// P7: broker 2 has its share, and is the only one with room for a replica from the full disk of broker 1.
func TestRestartDoesNotRaiseTheShare(t *testing.T) {
	const gib = 1 << 30
	for _, down := range []bool{false, true} {
		p := New([]Broker{{ID: 1, Total: gib, Used: gib}, {ID: 2, Total: 100 * gib},
			{ID: 3, Total: gib, Used: gib, Down: down, Cordoned: down}}, Options{})
		var parts []Partition
		for n, id := range []int32{1, 2, 2, 3} {
			parts = append(parts, Partition{Topic: "t", Index: int32(n), Bytes: gib, Before: []int32{id}, Replicas: []int32{id}})
			p.Add(parts[n])
		}
		p.Pursue(parts, Goals{Relieve: []int32{1}})
		if parts[0].Replicas[0] != 1 {
			t.Errorf("broker 3 is down: %t; the replica moves to broker %d", down, parts[0].Replicas[0])
		}
	}
}
