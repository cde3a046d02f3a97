package pace

import "time"

// timerHeap is a min-heap of entities by the time of their next step. Unlike container/heap, it does not allocate for
// each entry. Four children share a cache line, which matters with a million entries.
type timerHeap []timer

type timer struct {
	due    time.Duration
	entity *Entity
}

const heapArity = 4

func (h *timerHeap) push(t timer) {
	*h = append(*h, t)
	list, i := *h, len(*h)-1
	for i > 0 && list[(i-1)/heapArity].due > t.due {
		list[i] = list[(i-1)/heapArity]
		i = (i - 1) / heapArity
	}
	list[i] = t
}

func (h *timerHeap) pop() *Entity {
	list, n := *h, len(*h)-1
	top, last := list[0], list[n]
	i := 0
	for child := 1; child < n; child = i*heapArity + 1 {
		least := child
		for j := child + 1; j < min(child+heapArity, n); j++ {
			if list[j].due < list[least].due {
				least = j
			}
		}
		if list[least].due >= last.due {
			break
		}
		list[i], i = list[least], least
	}
	list[i] = last
	list[n] = timer{}
	*h = list[:n]
	return top.entity
}
