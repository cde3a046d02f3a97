package tier

import (
	"errors"
	"log/slog"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/config"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
)

// Neither a topic's setting nor a broker's missing one gives up the records that only the bucket has.
func TestRemoteRecordsNeedConsentToGo(t *testing.T) {
	t.Parallel()
	dir := harness.MemDir(t)
	b := harness.StartTiered(t, dir, harness.FaultyDir(t))
	b.RemoteTopic("t", 10)
	if err := harness.AlterTopic(t, b.Adm, "t", "remote.storage.enable=false"); !errors.Is(err, kerr.InvalidConfig) {
		t.Fatalf("remote.storage.enable=false without remote.log.delete.on.disable=true: %v", err)
	}
	b.Stop()

	c, err := config.Load(config.Sources{DataDir: dir, Set: append([]string{"listeners=PLAINTEXT://127.0.0.1:0"}, harness.SmallDisk...)})
	harness.Must(t, err)
	started, err := broker.New(t.Context(), broker.Options{Config: c, FS: harness.DiskOf(dir), Logger: slog.New(slog.DiscardHandler)})
	if err == nil {
		harness.Must(t, started.Close())
	}
	if err == nil || !strings.Contains(err.Error(), "this broker has no remote.storage.url") {
		t.Errorf("a start without a bucket: %v", err)
	}
}
