package sandbox

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"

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

// Pools are not in the plan's JSON, so each must cross the process boundary separately.
func TestPoolsReachTheParent(t *testing.T) {
	s, err := script.Load(t.Context(), script.Options{Path: "../testdata/design/x.star", Source: []byte(`
lines = gen.file("lib/orders.ndjson")
scenario("s", produce("a", value = lines, key = gen.file("lib/customers.txt"), headers = {"h": lines}),
    produce("b", key = lines, value = gen.protobuf("lib/shop.desc", gen.json({"id": gen.seq()}), message = "shop.Order")),
    process("a", to = "c", group = "g", value = lines), rate = 5, duration = "5s")
scenario("decoded", produce("a", key = gen.uuid()), consume("a", schema = "lib/shop.desc", message = "shop.Order"),
    replies("e", schema = "lib/shop.desc", message = "shop.Order"), rate = 5, duration = "5s")
`)})
	if err != nil {
		t.Fatal(err)
	}
	response := pack(s, nil)
	got, err := response.unpack()
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(s.Plan, got.Plan, cmpopts.EquateEmpty()); diff != "" {
		t.Error(diff)
	}
}

func TestMain(m *testing.M) {
	Init()
	goleak.VerifyTestMain(m)
}

var smokeExample = script.Language().Example
