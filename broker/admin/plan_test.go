package admin

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/streambus/streambus/tools/testenv"
)

// TestPlan spreads one broker's partitions over three brokers and over two racks, and drains a broker.
func TestPlan(t *testing.T) {
	t.Parallel()
	var one [][]int32
	for range 6 {
		one = append(one, []int32{1})
	}
	grow := func(racks map[int32]string, all [][]int32, factor int) (out [][]int32, leads map[int32]int) {
		p := newPlan(racks, placed("t", all...))
		for _, at := range all {
			now := p.place("t", at, factor)
			for i, b := range now {
				if _, may := racks[b]; !may || slices.Contains(now[:i], b) {
					t.Fatalf("%v becomes %v", at, now)
				}
			}
			out = append(out, now)
		}
		leads = map[int32]int{}
		for b, s := range p.all {
			leads[b] = s.leads
		}
		return out, leads
	}
	three, leads := grow(map[int32]string{1: "", 2: "", 3: ""}, one, 3)
	if leads[1] != 2 || leads[2] != 2 || leads[3] != 2 {
		t.Errorf("%v: led by %v", three, leads)
	}
	if same, _ := grow(map[int32]string{1: "", 2: "", 3: ""}, three, 3); !slices.EqualFunc(same, three, slices.Equal) {
		t.Errorf("%v moves needlessly to %v", three, same)
	}
	racks := map[int32]string{1: "a", 2: "a", 3: "b", 4: "b"}
	two, _ := grow(racks, one, 2)
	for _, at := range two {
		if !slices.Contains(at, 1) || racks[at[0]] == racks[at[1]] {
			t.Errorf("%v: want broker 1 and a broker in the other rack", at)
		}
	}
	less, _ := grow(map[int32]string{2: "a", 3: "b", 4: "b"}, two, 2)
	for i, at := range less {
		if slices.Contains(at, 1) || racks[at[0]] == racks[at[1]] {
			t.Errorf("%v becomes %v without broker 1", two[i], at)
		}
	}
	if single, leads := grow(map[int32]string{1: "", 2: "", 3: ""}, three, 1); leads[1] != 2 || leads[2] != 2 {
		t.Errorf("%v shrinks to %v", three, single)
	}
}

func placed(topic string, all ...[]int32) (out []Assignment) {
	for i, at := range all {
		out = append(out, Assignment{topic, int32(i), at, at})
	}
	return out
}

// TestPlanSpreadsEachTopic checks that a topic's leaders are spread evenly, whatever else the brokers lead.
func TestPlanSpreadsEachTopic(t *testing.T) {
	t.Parallel()
	one, racks := []int32{1}, map[int32]string{1: "", 2: "", 3: ""}
	all := append(placed("busy", one, one, one), placed("other", []int32{2}, []int32{2}, []int32{2}, []int32{3}, []int32{3}, []int32{3})...)
	led := map[int32]int{}
	for _, m := range replan(racks, all, func(m Assignment) int { return map[string]int{"busy": 3}[m.Topic] }) {
		led[m.Replicas[0]]++
	}
	if led[1] != 1 || led[2] != 1 || led[3] != 1 {
		t.Errorf("the brokers lead %v of its 3 partitions", led)
	}
}

// TestBalance balances random clusters after adding brokers. Replica counts must differ by at most one, per topic and
// in total. With racks, no partition may have two replicas in one rack while another rack has none.
func TestBalance(t *testing.T) {
	t.Parallel()
	seed := testenv.Seed(0)
	rng := rand.New(rand.NewPCG(seed, 0))
	for n := range 500 {
		fail := func(format string, args ...any) {
			t.Helper()
			t.Fatalf("seed %d, cluster %d: %s", seed, n, fmt.Sprintf(format, args...))
		}
		old := 1 + rng.IntN(4)
		brokers, inRacks := old+rng.IntN(4), rng.IntN(2) == 0
		racks := map[int32]string{}
		for b := range brokers {
			racks[int32(b)] = ""
			if inRacks {
				racks[int32(b)] = fmt.Sprint(rng.IntN(3))
			}
		}
		var all []Assignment
		for topic := range 1 + rng.IntN(5) {
			var parts [][]int32
			factor := 1 + rng.IntN(old)
			for range 1 + rng.IntN(20) {
				var at []int32
				for _, b := range rng.Perm(old)[:factor] {
					at = append(at, int32(b))
				}
				parts = append(parts, at)
			}
			all = append(all, placed(fmt.Sprint("t", topic), parts...)...)
		}
		p := newPlan(racks, all)
		p.balance(all)
		for _, m := range all {
			if len(m.Replicas) != len(m.Before) || len(slices.Compact(slices.Sorted(slices.Values(m.Replicas)))) != len(m.Before) {
				fail("%+v", m)
			}
			for i, b := range m.Replicas {
				rest := slices.Delete(slices.Clone(m.Replicas), i, i+1)
				if next, found := p.next(m.Topic, rest, m.Replicas); found && p.inRack(rest, racks[next]) < p.inRack(rest, racks[b]) {
					fail("%+v has several replicas in one rack, and fewer in another: %v", m, racks)
				}
			}
		}
		for topic, s := range p.of {
			if few, many := extent(s, racks); !inRacks && many-few > 1 {
				fail("one broker has %d replicas of %s, another %d", few, topic, many)
			}
		}
		if few, many := extent(p.all, racks); !inRacks && many-few > 1 {
			fail("one broker has %d replicas, another %d", few, many)
		}
		if again := slices.Clone(all); !inRacks {
			if p.balance(again); !slices.EqualFunc(again, all, func(a, b Assignment) bool { return slices.Equal(a.Replicas, b.Replicas) }) {
				fail("balancing is not idempotent")
			}
		}
	}
}

func extent(s loads, racks map[int32]string) (few, many int) {
	few = math.MaxInt
	for b := range racks {
		few, many = min(few, s.on(b).replicas), max(many, s.on(b).replicas)
	}
	return few, many
}

// TestBalanceSkipsDownBrokers checks that replicas on a broker that is down stay there.
func TestBalanceSkipsDownBrokers(t *testing.T) {
	t.Parallel()
	all := placed("t", []int32{9, 1}, []int32{1, 9}, []int32{1, 2}, []int32{1, 2})
	p := newPlan(map[int32]string{1: "", 2: ""}, all)
	p.balance(all)
	for _, m := range all {
		if slices.Contains(m.Before, 9) != slices.Contains(m.Replicas, 9) {
			t.Errorf("%+v", m)
		}
	}
	if p.all.on(1).leads > 2 {
		t.Errorf("broker 1 leads %d of 4: %+v", p.all.on(1).leads, all)
	}
}
