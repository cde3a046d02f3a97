// Package immutable has a persistent hash map and list for state that one goroutine replaces while many read it. An update
// returns a new one that shares most of its memory with the old one, so it costs far less than a copy.
package immutable

import (
	"hash/maphash"
	"iter"
)

// Map is a hash array mapped trie. The zero value is an empty map. A Map never changes, so it is safe for concurrent
// use. Iteration order is unspecified. Neither K nor V may be an interface type.
type Map[K comparable, V any] struct{ t trie }

var seed = maphash.MakeSeed()

func hashOf[K comparable](key K) uint64 {
	if s, ok := any(key).(string); ok {
		return maphash.String(seed, s) // GetBytes must arrive at the same hash
	}
	return maphash.Comparable(seed, key)
}

// Of returns a Map with the entries of a built-in map.
func Of[K comparable, V any](entries map[K]V) (m Map[K, V]) {
	for key, value := range entries {
		m = m.With(key, value)
	}
	return m
}

// Len returns the number of keys.
func (m Map[K, V]) Len() int { return m.t.size }

// Get returns the value of key, or the zero value.
func (m Map[K, V]) Get(key K) V {
	value, _ := m.Lookup(key)
	return value
}

// Lookup returns the value of key, and whether the map has it.
func (m Map[K, V]) Lookup(key K) (value V, ok bool) {
	if n := m.t.root.leaf(hashOf(key)).find(key); n != nil {
		return n.value.(V), true
	}
	return value, false
}

// GetBytes is Get without allocating a string.
func GetBytes[V any](m Map[string, V], key []byte) (value V) {
	for n := m.t.root.leaf(maphash.Bytes(seed, key)); n != nil; n = n.next {
		if n.key.(string) == string(key) {
			return n.value.(V)
		}
	}
	return value
}

// With returns a map in which key has value.
func (m Map[K, V]) With(key K, value V) Map[K, V] {
	return Map[K, V]{m.t.with(hashOf(key), key, value)}
}

// Without returns a map that lacks key.
func (m Map[K, V]) Without(key K) Map[K, V] { return Map[K, V]{m.t.without(hashOf(key), key)} }

// All iterates over keys and values.
func (m Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		m.t.root.walk(func(key, value any) bool { return yield(key.(K), value.(V)) })
	}
}

// Keys iterates over the keys.
func (m Map[K, V]) Keys() iter.Seq[K] {
	return func(yield func(K) bool) { m.t.root.walk(func(key, _ any) bool { return yield(key.(K)) }) }
}

// Values iterates over the values.
func (m Map[K, V]) Values() iter.Seq[V] {
	return func(yield func(V) bool) { m.t.root.walk(func(_, value any) bool { return yield(value.(V)) }) }
}

// Changed iterates over the keys that were added, removed or given another value between two maps. It skips what the
// maps share, so if one derives from the other its cost follows the number of changes.
func Changed[K, V comparable](before, after Map[K, V]) iter.Seq[K] {
	return ChangedFunc(before, after, func(a, b V) bool { return a == b })
}

// ChangedFunc is Changed for values that equal compares.
func ChangedFunc[K comparable, V any](before, after Map[K, V], equal func(a, b V) bool) iter.Seq[K] {
	return func(yield func(K) bool) {
		diff(before.t.root, after.t.root, 0, func(a, b any) bool { return equal(a.(V), b.(V)) }, func(key any) bool { return yield(key.(K)) })
	}
}
