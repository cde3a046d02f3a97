package partition

import (
	"math"
	"testing"
)

// With this many partitions, the result is the absolute value of Java's String.hashCode.
func TestForKey(t *testing.T) {
	for key, want := range map[string]int{
		"": 0, "hello": 99162322, "é": 233, "a😀b": 57849694, "\xff": 0xfffd,
		"polygenelubricants": 0, // its hash is the smallest int32
	} {
		if got := ForKey(key, math.MaxInt32); got != want {
			t.Errorf("%q: got %d, want %d", key, got, want)
		}
	}
}
