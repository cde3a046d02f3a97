package loglimit

import (
	"slices"
	"testing"
	"time"
)

func TestInterval(t *testing.T) {
	var l Interval
	var logged []int64
	for second := int64(59); second < 200; second++ {
		if l.Due(time.Unix(second, 0), time.Minute) {
			logged = append(logged, second)
		}
	}
	if want := []int64{59, 119, 179}; !slices.Equal(logged, want) {
		t.Errorf("logged at %v, want %v", logged, want)
	}
}

func TestCounter(t *testing.T) {
	var c Counter[string]
	for _, step := range []struct {
		second          int64
		kind, countedAs string
		times           int
	}{{0, "a", "a", 1}, {1, "b", "b", 1}, {2, "c", "", 1}, {3, "d", "", 2}, {59, "a", "a", 2}, {60, "c", "c", 1}, {61, "a", "a", 1}} {
		if as, times := c.Add(time.Unix(step.second, 0), step.kind, 2); as != step.countedAs || times != step.times {
			t.Errorf("%+v: counted as %q, %d times", step, as, times)
		}
	}
}

func TestPowerOfTen(t *testing.T) {
	var logged []int
	for times := range 2000 {
		if PowerOfTen(times) {
			logged = append(logged, times)
		}
	}
	if want := []int{1, 10, 100, 1000}; !slices.Equal(logged, want) {
		t.Errorf("logged %v, want %v", logged, want)
	}
}
