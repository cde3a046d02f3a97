package group

import (
	"errors"
	"fmt"
	"log/slog"
	"testing"

	"github.com/streambus/streambus/broker/internal/partition"
)

// A full budget refuses new groups and offsets only, and follows deletions and the end of a coordinator.
func TestBudget(t *testing.T) {
	budget, log := &Budget{Limit: 20 << 10, Logger: slog.New(slog.DiscardHandler)}, &memLog{}
	c := startOn(t, Limits{Budget: budget}, log)
	commit := func(group string, p int32) error {
		return c.Commit(t.Context(), group, Identity{}, NoGeneration, []Committed{at("t", p, 1)}, partition.NewFuture())
	}
	var err error
	for n := 0; err == nil && n < 100; n++ {
		err = commit(fmt.Sprint("g", n), 0)
	}
	if !errors.Is(err, ErrOffsetsSize) {
		t.Fatalf("%v with %d bytes", err, budget.Used())
	}
	if err := commit("g0", 0); err != nil {
		t.Errorf("an existing offset: %v", err)
	}
	if r := wait(t, c.Join("new", "app", anyJoin(""))); !errors.Is(r.Err, ErrMaxSize) {
		t.Errorf("a new classic group: %v", r.Err)
	}
	full := budget.Used()
	if err := c.Admin.Delete(t.Context(), "g1", partition.NewFuture()); err != nil || budget.Used() >= full {
		t.Errorf("after a deletion: %v, %d of %d bytes", err, budget.Used(), full)
	}
	before := budget.Used()
	if r := wait(t, c.Join("g0", "app", anyJoin(""))); !errors.Is(r.Err, ErrMemberIDRequired) {
		t.Errorf("a group that has offsets: %v", r.Err)
	}
	if c.Close(); budget.Used() != 0 {
		t.Errorf("%d bytes after Close", budget.Used())
	}
	c = startOn(t, Limits{Budget: budget}, log)
	defer c.Close()
	if budget.Used() != before {
		t.Errorf("%d bytes are loaded, want %d", budget.Used(), before)
	}
}
