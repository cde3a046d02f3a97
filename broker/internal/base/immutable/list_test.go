package immutable

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
)

func TestListAgreesWithSlice(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	check := func(l List[int], want []int) {
		t.Helper()
		n := 0
		for i, value := range l.All() {
			if i != n || value != want[i] || l.At(i) != value {
				t.Fatalf("value %d at index %d, want %d at %d", value, i, want[n], n)
			}
			n++
		}
		if n != len(want) || l.Len() != n || l.ContainsFunc(func(v int) bool { return v == 2 }) != slices.Contains(want, 2) {
			t.Fatalf("%v, want %v", l, want)
		}
	}
	var list List[int]
	var model []int
	for range 1000 {
		before, old := list, model
		model = slices.Clone(old)
		if r.IntN(4) == 0 {
			model = make([]int, r.IntN(4)*chunkSize+r.IntN(3))
			copy(model, old)
		}
		changes := map[int]int{}
		for range min(r.IntN(4), len(model)) {
			i := r.IntN(len(model))
			model[i] = r.IntN(3)
			changes[i] = model[i]
		}
		list = before.With(len(model), maps.All(changes))
		check(list, model)
		check(before, old)
		var want []int
		for i := range model {
			if i >= len(old) || old[i] != model[i] {
				want = append(want, i)
			}
		}
		if got := slices.Collect(list.ChangedSince(before, func(a, b int) bool { return a == b })); !slices.Equal(got, want) {
			t.Fatalf("changed %v, want %v", got, want)
		}
	}
}

func TestChangedSinceSkipsSharedChunks(t *testing.T) {
	before, compared := ListOf(make([]int, 100*chunkSize)...), 0
	after := before.With(before.Len(), maps.All(map[int]int{1000: 1}))
	got := slices.Collect(after.ChangedSince(before, func(a, b int) bool { compared++; return a == b }))
	if !slices.Equal(got, []int{1000}) || compared > chunkSize {
		t.Errorf("changed %v after %d comparisons", got, compared)
	}
}
