//go:build e2e

package durability

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/wire"
)

// A broker without its metadata refuses to start and names the repair, which restores the topics and records. Leader
// epochs keep increasing, so consumers can resume.
func TestRebuildMetadata(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	for i := range 3 {
		b := harness.Start(t, dir)
		c := harness.Dial(t, b.Endpoint)
		if i == 0 {
			c.CreateTopic("t", 2)
		}
		putRecords(c, "t")
		b.Stop()
	}
	if _, err := broker.RebuildMetadata(t.Context(), dir); err == nil {
		t.Error("intact metadata was rebuilt")
	}
	if err := os.RemoveAll(filepath.Join(dir, "__cluster_metadata-0")); err != nil {
		t.Fatal(err)
	}
	c, err := config.Load(config.Sources{DataDir: dir, Set: append([]string{"listeners=PLAINTEXT://127.0.0.1:0"}, harness.SmallDisk...)})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := broker.New(t.Context(),
		broker.Options{Config: c, Logger: slog.New(slog.DiscardHandler)}); !errors.Is(err, engine.ErrCorrupt) ||
		!strings.Contains(err.Error(), "--new-metadata "+dir) {
		t.Fatalf("%v; want ErrCorrupt and the repair command", err)
	}
	found, err := broker.RebuildMetadata(t.Context(), dir)
	if err != nil || len(found) != 1 || found[0] != (broker.FoundTopic{Topic: "t", Partitions: 2}) {
		t.Fatalf("%v, %v", found, err)
	}
	b := harness.Start(t, dir)
	raw := harness.Dial(t, b.Endpoint)
	if p := putRecords(raw, "t"); p.ErrorCode != wire.CodeNone || p.BaseOffset != 3 {
		t.Errorf("%+v, want offset 3", p)
	}
	if _, epoch := raw.Latest("t"); epoch < 3 {
		t.Errorf("leader epoch %d is reused", epoch)
	}
}
