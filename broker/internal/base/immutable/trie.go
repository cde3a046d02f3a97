package immutable

import (
	"math/bits"
	"slices"
)

// node is a branch if it has children, and otherwise a leaf. A branch holds at least two distinct hashes, so the shape
// of a trie depends on its keys only.
//
// It has no type parameters, because the compiler would compile its methods again for each kind of Map, in each package
// that can reach one. Most packages of the broker can reach a dozen.
type node struct {
	children []*node // one for each bit set in used
	used     uint32

	hash  uint64
	key   any
	value any
	next  *node // another key with the same hash
}

// levelBits is how many bits of a hash select a child.
const levelBits = 5

func diff(a, b *node, shift uint, equal func(a, b any) bool, yield func(key any) bool) bool {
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
	return a.walk(func(key, value any) bool {
		other := b.find(key)
		return other != nil && equal(other.value, value) || yield(key)
	}) && b.walk(func(key, _ any) bool { return a.find(key) != nil || yield(key) })
}

func (n *node) isBranch() bool { return n != nil && n.children != nil }

func slotOf(hash uint64, shift uint) uint64 { return hash >> shift & (1<<levelBits - 1) }

// index returns where in children a slot is or would be.
func (n *node) index(slot uint64) (i int, used bool) {
	return bits.OnesCount32(n.used & (1<<slot - 1)), n.used&(1<<slot) != 0
}

// child returns the subtree in a slot, or nil. A leaf is its own subtree in the slot of its hash.
func (n *node) child(slot uint64, shift uint) *node {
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
func (n *node) leaf(hash uint64) *node {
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
func (n *node) find(key any) *node {
	for n != nil && n.key != key {
		n = n.next
	}
	return n
}

// unlink returns a leaf's collision chain without key.
func (n *node) unlink(key any) *node {
	if n == nil {
		return nil
	}
	if n.key == key {
		return n.next
	}
	return &node{hash: n.hash, key: n.key, value: n.value, next: n.next.unlink(key)}
}

func (n *node) insert(leaf *node, shift uint) *node {
	if !n.isBranch() {
		if n == nil || n.hash == leaf.hash {
			leaf.next = n.unlink(leaf.key)
			return leaf
		}
		n = &node{children: []*node{n}, used: 1 << slotOf(n.hash, shift)}
	}
	slot := slotOf(leaf.hash, shift)
	i, used := n.index(slot)
	if !used {
		return &node{children: slices.Concat(n.children[:i], []*node{leaf}, n.children[i:]), used: n.used | 1<<slot}
	}
	children := slices.Clone(n.children)
	children[i] = children[i].insert(leaf, shift+levelBits)
	return &node{children: children, used: n.used}
}

// remove returns the subtree without key, which it must have.
func (n *node) remove(hash uint64, key any, shift uint) *node {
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
	return &node{children: children, used: used}
}

func (n *node) walk(yield func(key, value any) bool) bool {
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

// trie is a Map without its types.
type trie struct {
	root *node
	size int
}

func (t trie) with(hash uint64, key, value any) trie {
	if t.root.leaf(hash).find(key) == nil {
		t.size++
	}
	t.root = t.root.insert(&node{hash: hash, key: key, value: value}, 0)
	return t
}

func (t trie) without(hash uint64, key any) trie {
	if t.root.leaf(hash).find(key) == nil {
		return t
	}
	return trie{t.root.remove(hash, key, 0), t.size - 1}
}
