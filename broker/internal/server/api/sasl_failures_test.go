package api

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"
)

// Password guessing gets growing delays, and can neither flood the log nor exhaust memory.
func TestAuthFailures(t *testing.T) {
	const first = 100 * time.Millisecond
	for n, want := range map[int]time.Duration{1: first, 10: first, 11: 2 * first, 15: 6 * first, 19: time.Second, 1000: time.Second} {
		if got := delayOf(first, n); got != want {
			t.Errorf("failure %d waits %v, want %v", n, got, want)
		}
	}
	if got := delayOf(0, 1000) + delayOf(5*time.Second, 1000) - 5*time.Second; got != 0 {
		t.Errorf("the configured delay is off by %v", got)
	}
	var log strings.Builder
	f := &authFailures{logger: slog.New(slog.NewTextHandler(&log, nil))}
	r := &request{caller: caller{id: &Identity{Listener: "L"}, client: strings.Repeat("c", 30_000)}}
	r.s = new(Server)
	for i := range 10 * maxKinds {
		f.log(r, fmt.Sprint(i, strings.Repeat("u", 60_000)), "wrong password")
	}
	for range 100 {
		f.log(r, "alice", "wrong password")
	}
	// If the minute ends meanwhile, everything may be logged again.
	if lines := strings.Count(log.String(), "\n"); lines < maxKinds || lines > 2*(maxKinds+4) || log.Len() > 1000*lines {
		t.Errorf("%d lines, %d bytes", lines, log.Len())
	}
}
