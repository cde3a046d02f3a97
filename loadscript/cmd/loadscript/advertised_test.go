package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/tools/standins"
	"github.com/streambus/streambus/tools/testenv"
)

func TestWrongAdvertisedAddressIsNamed(t *testing.T) {
	testenv.RealTime(t)
	advertised := standins.HTTP(t)
	bootstrap, listen := standins.Misadvertised(t, advertised)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.ListenFn(listen), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for _, command := range []string{
		"run --topic orders --rate 50/s --duration 1s --correctness-only --prepare-limit 1s",
		"run --topic orders --size 100 --rate 50/s --duration 1s --correctness-only --prepare-limit 1s",
		"capture orders --timeout 1s",
	} {
		var out strings.Builder
		args := append(strings.Fields(command), "--brokers", bootstrap, "--out", filepath.Join(t.TempDir(), "out"))
		code := execute(t.Context(), args, &out, &out)
		said := strings.Join(strings.Fields(out.String()), " ")
		for _, want := range []string{"address " + bootstrap + " answers", "advertises " + advertised, "advertised.listeners"} {
			if code != plan.ExitUnreachable || !strings.Contains(said, want) {
				t.Errorf("%s: exit code %d, want %q in %s", command, code, want, said)
			}
		}
	}

	var out strings.Builder
	execute(t.Context(), []string{"plan", filepath.Join(testenv.Root(), "scripts", "sizing.star"), "--brokers", bootstrap}, &out, &out)
	if said := strings.Join(strings.Fields(out.String()), " "); !strings.Contains(said, "advertises "+advertised) {
		t.Errorf("plan does not name %s: %s", advertised, said)
	}
}
