package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestCaptureTimes(t *testing.T) {
	now := time.Date(2026, 11, 27, 10, 0, 0, 0, time.FixedZone("", 3600))
	for value, want := range map[string]time.Duration{
		"now": 0, "15m": -15 * time.Minute, "-1h": -time.Hour, "+5m": 5 * time.Minute, "2026-11-27 09:00": -time.Hour,
		"2026-11-27T09:00:00Z": 0, "2026-11-27": -10 * time.Hour, "1795770000001": time.Millisecond,
	} {
		if got, err := parseTime("--from", value, "start", now); err != nil || got.Sub(now) != want {
			t.Errorf("%s: got %s, %v", value, got, err)
		}
	}
}

func TestFailedCaptureLeavesTheFileAlone(t *testing.T) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "empty"), kfake.AllowAutoTopicCreation())
	defer cluster.Close()
	path := filepath.Join(t.TempDir(), "c")
	if err := os.WriteFile(path, []byte("earlier"), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"": "needs topics", "empty": "pass --force", "empty --force": "no records", "missing --force": "does not exist",
		"empty --from now --to 5m": "is not before", "empty --from monday": "want start, now",
	} {
		var out strings.Builder
		code := execute(t.Context(), append([]string{"capture", "--brokers", cluster.ListenAddrs()[0], "-o", path}, strings.Fields(args)...), &out, &out)
		content, _ := os.ReadFile(path)
		files, _ := filepath.Glob(path + "*")
		if code != plan.ExitConfig || !strings.Contains(out.String(), want) || string(content) != "earlier" || len(files) != 1 {
			t.Errorf("%s: exit code %d, files %q: %s", args, code, files, &out)
		}
	}
}
