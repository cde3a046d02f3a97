//go:build e2e

package durability

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// A directory left by Kafka blocks creating the topic or partition of that name, and the error names the directory.
func TestForeignDirectoryBlocksCreation(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	foreign := []string{filepath.Join(dir, "orders-0"), filepath.Join(dir, "grows-1"), filepath.Join(dir, "auto-0")}
	for _, name := range foreign {
		if err := errors.Join(os.Mkdir(name, 0o700),
			os.WriteFile(filepath.Join(name, "00000000000000000000.log"), []byte("Kafka's"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	b := harness.Start(t, dir)
	a := harness.Connect(t, b.Endpoint)
	refused := func(err error, path string) {
		t.Helper()
		if !errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(),
			"directory "+path+" was not created") || !strings.Contains(err.Error(), "move it out") {
			t.Errorf("%v", err)
		}
	}
	create := func(name string) error {
		_, err := a.CreateTopics(harness.Context(t), admin.NewTopic{Partitions: 1, Replication: 1}, name)
		return err
	}
	refused(create("orders"), foreign[0])
	if err := create("grows"); err != nil {
		t.Fatal(err)
	}
	all, err := b.Admin().UpdatePartitions(harness.Context(t), 2, "grows")
	if err != nil || !errors.Is(all["grows"].Err, kerr.KafkaStorageError) {
		t.Errorf("add a partition: %v, %+v", err, all)
	}

	late := filepath.Join(dir, "late-0") // it appears while the broker runs, which must not treat it as a disk failure
	if err := errors.Join(os.Mkdir(late, 0o700),
		os.WriteFile(filepath.Join(late, "00000000000000000000.log"), []byte("Kafka's"), 0o600)); err != nil {
		t.Fatal(err)
	}
	refused(create("late"), late)
	if err := errors.Join(os.RemoveAll(late), create("late")); err != nil {
		t.Errorf("without the directory: %v", err)
	}

	cl := b.Client(kgo.DefaultProduceTopic("auto"), kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(-1))
	written := make(chan error, 1)
	cl.Produce(harness.Context(t), kgo.StringRecord("x"), func(_ *kgo.Record, err error) { written <- err })
	testenv.Eventually(t, "the log names the directory",
		func() bool { return strings.Contains(b.Logs.String(), "directory "+foreign[2]+" was not created") })
	for _, name := range foreign {
		if err := os.Rename(name, filepath.Join(t.TempDir(), "away")); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(create("orders"), <-written); err != nil {
		t.Errorf("without the directories: %v", err)
	}
}
