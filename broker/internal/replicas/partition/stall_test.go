package partition

import (
	"slices"
	"testing"
	"time"
)

// TestStalledBy checks that a replica is reported after stallThreshold, and for as long as it holds back commits.
func TestStalledBy(t *testing.T) {
	p := openAs(t, leaderOfThree(1, 0, 1, 2, 3))
	has := func(broker int32, records int) {
		t.Helper()
		at := Position{Broker: broker, Epoch: 1, LastEpoch: -1}
		at.End = 0
		if records > 0 {
			at.LastEpoch, at.End = 1, p.log.EndOffset()
		}
		if _, err := (Leader{p}).RecordFetch(at, eligible); err != nil {
			t.Fatal(err)
		}
	}
	check := func(when string, seconds int, want ...int32) {
		t.Helper()
		if by := (Leader{p}).StalledBy(noon.Add(time.Duration(seconds) * time.Second)); !slices.Equal(by, want) {
			t.Errorf("%s, after %d s: brokers %v, want %v", when, seconds, by, want)
		}
	}
	has(2, 0)
	has(3, 0)
	check("nothing is written", 0)
	check("nothing is written", 100)
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(1), nil, w); return err })
	has(2, 1)
	check("broker 3 lacks a record", 101)
	check("broker 3 lacks a record", 103)
	check("broker 3 lacks a record", 106, 3)
	check("broker 3 lacks a record", 200, 3)
	has(3, 1)
	check("fully replicated", 201)
	write(t, p, func(w Waiter) error { _, err := p.AppendLocal(records(1), nil, w); return err })
	check("the next record is in flight", 202)
	check("the next record is in flight", 204)
}
