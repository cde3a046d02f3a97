package web

import (
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker/internal/console/observe"
)

func TestRankUsers(t *testing.T) {
	load := func(principal, client string, requests int64, work time.Duration) observe.Load {
		return observe.Load{Principal: principal, ClientID: client, Host: "h", Period: 10 * time.Second, Requests: requests, Work: work}
	}
	got := rankUsers([]observe.Load{
		load("User:ANONYMOUS", "x", 10, time.Second), load("User:ann", "b", 20, 3*time.Second),
		load("User:ANONYMOUS", "y", 1000, 4*time.Second), load("User:ann", "a", 30, 2*time.Second),
	})
	want := []loadRow{{"User:ann", 5, 0, 50, "b", "h", 30}, {"User:ANONYMOUS", 100, 0, 40, "y", "h", 40}, {"User:ANONYMOUS", 1, 0, 10, "x", "h", 10}}
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
