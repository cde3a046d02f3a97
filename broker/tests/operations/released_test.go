package operations

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/engine"
	"github.com/streambus/streambus/internal/release"
	"github.com/twmb/franz-go/pkg/kgo"
)

func lastRelease() string {
	earlier := release.Earlier()
	return earlier[len(earlier)-1].Version
}

// The data directories of the last releases open whole after a kill, also after a repair. 0.6 kept no copy of its
// checkpoint.
func TestDirectoryOfTheLastRelease(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"0.6", "0.7", "0.8", lastRelease()} {
		t.Run(version, func(t *testing.T) { opensWhole(t, version) })
	}
}

func opensWhole(t *testing.T, version string) {
	for _, repaired := range []bool{false, true} {
		dir := harness.ReleasedDir(t, version)
		if fs := harness.DiskOf(dir); repaired {
			harness.Must(t, errors.Join(fs.Remove(filepath.Join(dir, "checkpoint")), engine.RebuildCheckpoint(fs, dir)))
		}
		// The records are older than their topics' retention time.
		b := harness.Start(t, dir, "log.retention.check.interval.ms=86400000")
		for topic, want := range map[string]int{"durable": 1000, "interval": 1000, "page-cache": 1000, "large": 1012, "rolled": 1000,
			"recompressed": 1000, "transactions": 70, "trimmed": 500} {
			if got := len(harness.ReadAll(t, b, topic, kgo.ReadUncommitted())); got != want {
				t.Errorf("repaired %t: %s has %d records, want %d", repaired, topic, got, want)
			}
		}
		b.Stop()
	}
}
