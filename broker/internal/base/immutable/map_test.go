package immutable

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

// TestMapMatchesModel compares every version of a Map with a built-in map, under hashes that spread, that differ in
// their last bits only, and that collide.
func TestMapMatchesModel(t *testing.T) {
	hashes := []func(int) uint64{
		hashOf[int],
		func(k int) uint64 { return uint64(k) << 58 },
		func(k int) uint64 { return uint64(k%7) << 5 },
	}
	rapid.Check(t, func(t *rapid.T) {
		hash := hashes[rapid.IntRange(0, len(hashes)-1).Draw(t, "hash")]
		versions, models := []Map[int, int]{{}}, []map[int]int{{}}
		for i := range rapid.IntRange(1, 150).Draw(t, "steps") {
			m, model, key := versions[i], maps.Clone(models[i]), rapid.IntRange(0, 63).Draw(t, "key")
			if value := rapid.IntRange(0, 2).Draw(t, "value"); value == 0 {
				m.t = m.t.without(hash(key), key)
				delete(model, key)
			} else {
				m.t, model[key] = m.t.with(hash(key), key, value), value
			}
			versions, models = append(versions, m), append(models, model)
		}
		last := len(versions) - 1
		for i, m := range versions {
			if got := maps.Collect(m.All()); !maps.Equal(got, models[i]) || m.Len() != len(got) {
				t.Fatalf("version %d has %v (Len %d), want %v", i, got, m.Len(), models[i])
			}
			var changed []int
			for key := range 64 {
				if found := m.t.root.leaf(hash(key)).find(key) != nil; found != (models[i][key] != 0) {
					t.Fatalf("version %d: key %d found: %v", i, key, found)
				}
				if models[i][key] != models[last][key] {
					changed = append(changed, key)
				}
			}
			if got := slices.Sorted(Changed(m, versions[last])); !slices.Equal(got, changed) {
				t.Fatalf("changed since version %d: %v, want %v", i, got, changed)
			}
		}
	})
}

func TestEqualMapsHaveOneShape(t *testing.T) {
	var direct, detour Map[int, int]
	for key := range 2000 {
		detour = detour.With(key, key)
	}
	for key := range 2000 {
		if key%100 == 0 {
			direct = direct.With(key, key)
		} else {
			detour = detour.Without(key)
		}
	}
	if !reflect.DeepEqual(direct, detour) {
		t.Error("removing keys left branches behind")
	}
}

func TestGetDoesNotAllocate(t *testing.T) {
	name := strings.Repeat("x", 200)
	m, key := Map[string, int]{}.With(name, 7).With("other", 8), []byte(name)
	if n := testing.AllocsPerRun(10, func() {
		if GetBytes(m, key) != 7 || m.Get(name) != 7 || GetBytes(m, key[1:]) != 0 {
			t.Error("wrong value")
		}
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func BenchmarkGetBytes(b *testing.B) {
	for _, size := range []int{10, 10_000} {
		var m Map[string, int]
		for i := range size {
			m = m.With(fmt.Sprint("topic-", i), i)
		}
		key := []byte("topic-7")
		b.Run(fmt.Sprint("size=", size), func(b *testing.B) {
			for b.Loop() {
				GetBytes(m, key)
			}
		})
	}
}
