package api

import (
	"testing"
	"time"

	"github.com/streambus/streambus/engine"
)

func TestFloodOfProducersLeavesRoomForOthers(t *testing.T) {
	var x newProducers
	now, pool := time.Now(), engine.ProducerPool{Limit: 1000}
	add := func(holder string) (n int) {
		x.rotate(now)
		for ; n < 10_000; n++ {
			if !x.admit(holder, pool) {
				break
			}
			pool.Used++
		}
		return n
	}
	if flood, other := add("careless"), add("careful"); flood != 1000 || other < 190 || pool.Used > 1250 {
		t.Fatalf("the first user adds %d producers, and the second %d", flood, other)
	}
	now, pool.Used = now.Add(engine.MinProducerExpiration), 1000
	if n := add("careless"); n > 0 {
		t.Errorf("a new period admits %d more to a full pool", n)
	}
	if holder, added := x.largest(); holder != "careless" || added != 1000 {
		t.Errorf("the largest holder is %q with %d", holder, added)
	}
	now = now.Add(engine.MinProducerExpiration)
	if add("careless") == 0 {
		t.Error("a user that has stopped is still refused")
	}
}
