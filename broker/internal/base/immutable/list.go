package immutable

import (
	"iter"
	"slices"
)

// List is a sequence in chunks, of which an update copies only those that it changes. The zero value is empty. A List never
// changes, so it is safe for concurrent use.
type List[T any] struct {
	chunks [][]T // all but the last are full
}

const chunkSize = 64

// ListOf returns a List of a copy of the values.
func ListOf[T any](values ...T) List[T] { return List[T]{}.With(len(values), slices.All(values)) }

// Len returns the number of values.
func (l List[T]) Len() int {
	if len(l.chunks) == 0 {
		return 0
	}
	return (len(l.chunks)-1)*chunkSize + len(l.chunks[len(l.chunks)-1])
}

// At returns the value at an index, and panics if there is none.
func (l List[T]) At(i int) T { return l.chunks[i/chunkSize][i%chunkSize] }

// All iterates over the indexes and values, in order.
func (l List[T]) All() iter.Seq2[int, T] {
	return func(yield func(int, T) bool) {
		for c, chunk := range l.chunks {
			for i := range chunk {
				if !yield(c*chunkSize+i, chunk[i]) {
					return
				}
			}
		}
	}
}

// ContainsFunc reports whether any value satisfies f.
func (l List[T]) ContainsFunc(f func(T) bool) bool {
	return slices.ContainsFunc(l.chunks, func(chunk []T) bool { return slices.ContainsFunc(chunk, f) })
}

// With returns the List cut or padded with zero values to a length, and with new values at some indexes below it.
func (l List[T]) With(length int, changes iter.Seq2[int, T]) List[T] {
	chunks := make([][]T, (length+chunkSize-1)/chunkSize)
	copy(chunks, l.chunks)
	for c, old := range chunks {
		if size := min(length-c*chunkSize, chunkSize); size != len(old) {
			chunks[c] = make([]T, size)
			copy(chunks[c], old)
		}
	}
	next := List[T]{chunks}
	for i, value := range changes {
		c := i / chunkSize
		if next.shares(l, c) {
			chunks[c] = slices.Clone(chunks[c])
		}
		chunks[c][i%chunkSize] = value
	}
	return next
}

func (l List[T]) shares(other List[T], chunk int) bool {
	return chunk < len(other.chunks) && &l.chunks[chunk][0] == &other.chunks[chunk][0]
}

// ChangedSince iterates in order over the indexes at which an earlier List has another value, or none. It skips the chunks
// that both share.
func (l List[T]) ChangedSince(before List[T], equal func(a, b T) bool) iter.Seq[int] {
	return func(yield func(int) bool) {
		for c, chunk := range l.chunks {
			if l.shares(before, c) {
				continue
			}
			for at := range chunk {
				if i := c*chunkSize + at; (i >= before.Len() || !equal(before.At(i), chunk[at])) && !yield(i) {
					return
				}
			}
		}
	}
}
