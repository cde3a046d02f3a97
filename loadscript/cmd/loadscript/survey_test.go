package main

import (
	"bytes"
	"strings"
	"testing"

	"github.com/streambus/streambus/loadscript/internal/cluster/mock"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// plan --brokers says what of the plan is in use, and run --only-new-topics refuses it as bad configuration.
func TestClusterInUse(t *testing.T) {
	b, err := mock.Start(mock.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	at := strings.Join(b.ListenAddrs(), ",")
	command := func(want plan.ExitCode, args ...string) string {
		t.Helper()
		var out, errs bytes.Buffer
		if code := execute(t.Context(), args, &out, &errs); code != want {
			t.Errorf("%q: exit code %d, want %d\n%s", args, code, want, errs.String())
		}
		return out.String()
	}
	if out := command(plan.ExitPass, "plan", "../../../scripts/smoke.star", "--brokers", at); !strings.Contains(out,
		"none of the plan's topics") {
		t.Errorf("nothing is in use:\n%s", out)
	}
	if err := b.CreateTopic("loadscript-smoke", 1, nil); err != nil {
		t.Fatal(err)
	}
	out := command(plan.ExitConfig, "run", "../../../scripts/smoke.star", "--brokers", at, "--only-new-topics", "--out", t.TempDir())
	if !strings.Contains(out, "no run created these existing topics: loadscript-smoke") {
		t.Errorf("the verdict does not say why:\n%s", out)
	}
}
