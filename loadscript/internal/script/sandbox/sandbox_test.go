package sandbox

import (
	"context"
	"errors"
	"testing"

	"go.uber.org/goleak"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script"
)

func TestReadCancelled(t *testing.T) {
	ctx, cancel := context.WithCancelCause(context.Background())
	gone := errors.New("gone")
	cancel(gone)
	if _, err := Read(ctx, script.Options{Path: "x.star", Source: []byte(smokeExample)}); !errors.Is(err, gone) {
		t.Errorf("%v", err)
	}
}

// pools finds every pool of a plan, however deeply it is nested.
func TestPoolsAreAllFound(t *testing.T) {
	pool := plan.Value{Kind: "pool", Pool: [][]byte{[]byte("x")}}
	p := &plan.Plan{Scenarios: []plan.Scenario{{Produce: []plan.Produce{{
		Value:   plan.Value{Kind: "json", Fields: []plan.Field{{Name: "a", Value: plan.Value{Kind: "pick", List: []plan.Value{pool}}}}},
		Headers: []plan.Header{{Key: "h", Value: pool}},
		Key:     plan.Key{Kind: "file", Pool: [][]byte{[]byte("y")}},
	}}}}}
	if got := len(pools(p)); got != 3 {
		t.Errorf("%d pools, want 3", got)
	}
}

func TestMain(m *testing.M) {
	Init()
	goleak.VerifyTestMain(m)
}

var smokeExample = script.Language().Example
