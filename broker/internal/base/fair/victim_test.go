package fair

import (
	"slices"
	"testing"
)

func TestVictim(t *testing.T) {
	uses := []Use{{"modest", 1, false}, {"greedy", 2, true}, {"greedy", 5, false}, {"greedy", 3, false}, {"greedy", 4, false}}
	var l Ledger
	for _, u := range uses {
		l.Add(u.Holder, 1)
	}
	for holder, want := range map[string]Use{"new": {"greedy", 3, false}, "modest": {}, "greedy": {}} {
		if got, found := Victim(&l, holder, slices.Values(uses), func(u Use) Use { return u }); got != want || found != (want != Use{}) {
			t.Errorf("%s displaces %+v (%t), want %+v", holder, got, found, want)
		}
	}
}
