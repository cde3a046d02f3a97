// Package immutable has a persistent hash map and list for state that one goroutine replaces while many read it. An update
// returns a new one that shares most of its memory with the old one, so it costs far less than a copy.
package immutable

import (
	"hash/maphash"
	"iter"
	"math/bits"
	"slices"
)

// Map is a hash array mapped trie. The zero value is an empty map. A Map never changes, so it is safe for concurrent
// use. Iteration order is unspecified.
type Map[K comparable, V any] struct {
	root *node[K, V]
	size int
}

// node is a branch if it has children, and otherwise a leaf. A branch holds at least two distinct hashes, so the shape
// of a trie depends on its keys only.
type node[K comparable, V any] struct {
	children []*node[K, V] // one for each bit set in used
	used     uint32

	hash  uint64
	key   K
	value V
	next  *node[K, V] // another key with the same hash
}

// levelBits is how many bits of a hash select a child.
const levelBits = 5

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
func (m Map[K, V]) Len() int { return m.size }

// Get returns the value of key, or the zero value.
func (m Map[K, V]) Get(key K) V {
	value, _ := m.Lookup(key)
	return value
}

// Lookup returns the value of key, and whether the map has it.
func (m Map[K, V]) Lookup(key K) (value V, ok bool) {
	if n := m.root.leaf(hashOf(key)).find(key); n != nil {
		return n.value, true
	}
	return value, false
}

// GetBytes is Get without allocating a string.
func GetBytes[V any](m Map[string, V], key []byte) (value V) {
	for n := m.root.leaf(maphash.Bytes(seed, key)); n != nil; n = n.next {
		if n.key == string(key) {
			return n.value
		}
	}
	return value
}

// With returns a map in which key has value.
func (m Map[K, V]) With(key K, value V) Map[K, V] { return m.with(hashOf(key), key, value) }

func (m Map[K, V]) with(hash uint64, key K, value V) Map[K, V] {
	if m.root.leaf(hash).find(key) == nil {
		m.size++
	}
	m.root = m.root.insert(&node[K, V]{hash: hash, key: key, value: value}, 0)
	return m
}

// Without returns a map that lacks key.
func (m Map[K, V]) Without(key K) Map[K, V] { return m.without(hashOf(key), key) }

func (m Map[K, V]) without(hash uint64, key K) Map[K, V] {
	if m.root.leaf(hash).find(key) == nil {
		return m
	}
	return Map[K, V]{m.root.remove(hash, key, 0), m.size - 1}
}

// All iterates over keys and values.
func (m Map[K, V]) All() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) { m.root.walk(yield) }
}

// Keys iterates over the keys.
func (m Map[K, V]) Keys() iter.Seq[K] {
	return func(yield func(K) bool) { m.root.walk(func(key K, _ V) bool { return yield(key) }) }
}

// Values iterates over the values.
func (m Map[K, V]) Values() iter.Seq[V] {
	return func(yield func(V) bool) { m.root.walk(func(_ K, value V) bool { return yield(value) }) }
}

// Changed iterates over the keys that were added, removed or given another value between two maps. It skips what the
// maps share, so if one derives from the other its cost follows the number of changes.
func Changed[K, V comparable](before, after Map[K, V]) iter.Seq[K] {
	return ChangedFunc(before, after, func(a, b V) bool { return a == b })
}

// ChangedFunc is Changed for values that equal compares.
func ChangedFunc[K comparable, V any](before, after Map[K, V], equal func(a, b V) bool) iter.Seq[K] {
	return func(yield func(K) bool) { diff(before.root, after.root, 0, equal, yield) }
}

func diff[K comparable, V any](a, b *node[K, V], shift uint, equal func(a, b V) bool, yield func(K) bool) bool {
	switch {
	case a == b:
		return true
	case a.isBranch() || b.isBranch():
		for slot := range uint64(1 << levelBits) {
			if !diff(a.child(slot, shift), b.child(slot, shift), shift+levelBits, equal, yield) {
				return false
			}
		}
		return true
	}
	return a.walk(func(key K, value V) bool {
		other := b.find(key)
		return other != nil && equal(other.value, value) || yield(key)
	}) && b.walk(func(key K, _ V) bool { return a.find(key) != nil || yield(key) })
}

func (n *node[K, V]) isBranch() bool { return n != nil && n.children != nil }

func slotOf(hash uint64, shift uint) uint64 { return hash >> shift & (1<<levelBits - 1) }

// index returns where in children a slot is or would be.
func (n *node[K, V]) index(slot uint64) (i int, used bool) {
	return bits.OnesCount32(n.used & (1<<slot - 1)), n.used&(1<<slot) != 0
}

// child returns the subtree in a slot, or nil. A leaf is its own subtree in the slot of its hash.
func (n *node[K, V]) child(slot uint64, shift uint) *node[K, V] {
	if n.isBranch() {
		if i, used := n.index(slot); used {
			return n.children[i]
		}
	} else if n != nil && slotOf(n.hash, shift) == slot {
		return n
	}
	return nil
}

// leaf returns the only leaf that can hold a hash, or nil.
func (n *node[K, V]) leaf(hash uint64) *node[K, V] {
	for ; n.isBranch(); hash >>= levelBits {
		i, used := n.index(slotOf(hash, 0))
		if !used {
			return nil
		}
		n = n.children[i]
	}
	return n
}

// find searches a leaf's collision chain.
func (n *node[K, V]) find(key K) *node[K, V] {
	for n != nil && n.key != key {
		n = n.next
	}
	return n
}

// unlink returns a leaf's collision chain without key.
func (n *node[K, V]) unlink(key K) *node[K, V] {
	if n == nil {
		return nil
	}
	if n.key == key {
		return n.next
	}
	return &node[K, V]{hash: n.hash, key: n.key, value: n.value, next: n.next.unlink(key)}
}

func (n *node[K, V]) insert(leaf *node[K, V], shift uint) *node[K, V] {
	if !n.isBranch() {
		if n == nil || n.hash == leaf.hash {
			leaf.next = n.unlink(leaf.key)
			return leaf
		}
		n = &node[K, V]{children: []*node[K, V]{n}, used: 1 << slotOf(n.hash, shift)}
	}
	slot := slotOf(leaf.hash, shift)
	i, used := n.index(slot)
	if !used {
		return &node[K, V]{children: slices.Concat(n.children[:i], []*node[K, V]{leaf}, n.children[i:]), used: n.used | 1<<slot}
	}
	children := slices.Clone(n.children)
	children[i] = children[i].insert(leaf, shift+levelBits)
	return &node[K, V]{children: children, used: n.used}
}

// remove returns the subtree without key, which it must have.
func (n *node[K, V]) remove(hash uint64, key K, shift uint) *node[K, V] {
	if !n.isBranch() {
		return n.unlink(key)
	}
	slot := slotOf(hash, shift)
	i, _ := n.index(slot)
	children, used := slices.Clone(n.children), n.used
	if children[i] = children[i].remove(hash, key, shift+levelBits); children[i] == nil {
		children, used = slices.Delete(children, i, i+1), used&^(1<<slot)
	}
	if len(children) == 1 && !children[0].isBranch() {
		return children[0]
	}
	return &node[K, V]{children: children, used: used}
}

func (n *node[K, V]) walk(yield func(K, V) bool) bool {
	if n.isBranch() {
		for _, child := range n.children {
			if !child.walk(yield) {
				return false
			}
		}
		return true
	}
	for ; n != nil; n = n.next {
		if !yield(n.key, n.value) {
			return false
		}
	}
	return true
}
