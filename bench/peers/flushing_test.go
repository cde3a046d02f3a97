//go:build linux

package main

import (
	"context"
	"slices"
	"strings"
	"testing"
)

// creations records the settings of each topic that is created.
type creations struct {
	driver
	settings []string
}

func (c *creations) create(_ context.Context, _ string, _ int, settings ...string) error {
	c.settings = append(c.settings, strings.Join(settings, " "))
	return nil
}

func TestOnlyTheAddedSidesChangeTheDurability(t *testing.T) {
	c := &creations{}
	for _, b := range withUnflushed(withFlushing([]*broker{{side: &side{name: streambus}, d: c}, {side: &side{name: "kafka"}, d: c}})) {
		if _, err := b.topic(t.Context(), 1, "a=b"); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"a=b", "a=b", "flush.messages=1 a=b", "flush.messages=1000000000000 a=b"}; !slices.Equal(c.settings, want) {
		t.Errorf("got %q, want %q", c.settings, want)
	}
}

func TestOverloadedRoundsAreReported(t *testing.T) {
	all := results{streambus: {overloaded(), overloaded()}, "kafka": {overloaded(), {"e2e-p99": 5}}}
	want := []comparison{{"kafka", "1\t+Inf streambus\t+Inf peer\t1 x-peer"}, {"kafka", "1\t+Inf streambus\t5 peer\t+Inf x-peer"}}
	if got := compareAll(all, streambus, []string{"kafka"}, "e2e-p99"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
