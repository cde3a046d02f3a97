package groups

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/broker/internal/coordination"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// A transactional producer keeps running while its broker returns to a backup. It must not commit the part of its
// transaction that the broker has, and it commits the whole after a restart, also on another disk.
func TestTransactionAcrossARestore(t *testing.T) {
	t.Parallel()
	move := func(t *testing.T, dir, _ string) string {
		to := testenv.MemDir(t)
		harness.Must(t, os.CopyFS(to, os.DirFS(dir)))
		return to
	}
	for name, restore := range map[string]func(t *testing.T, dir, backup string) string{
		"restart": func(_ *testing.T, dir, _ string) string { return dir },
		"moved":   move,
		"moved and upgraded": func(t *testing.T, dir, backup string) string {
			harness.Must(t, os.WriteFile(filepath.Join(dir, "identity"), []byte("2026-12-24T10:00:00.5Z\n"), 0o600))
			return move(t, dir, backup)
		},
		"restored": func(t *testing.T, _, backup string) string {
			harness.Must(t, coordination.MarkRestored(backup))
			return backup
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			dir, backup := testenv.MemDir(t), testenv.MemDir(t)
			b := harness.Start(t, dir)
			address := "listeners=PLAINTEXT://" + b.Endpoint
			b.CreatePartitionedTopic("t", 2)
			producers := map[string]*kgo.Client{}
			for _, when := range []string{"between", "middle"} {
				for protocol, produce := range map[int]int16{1: 11, 2: 13} {
					id, versions := fmt.Sprint(when, protocol), harness.MaxProduceVersion(produce)
					if protocol == 1 {
						versions.SetMaxKeyVersion(26, 4) // EndTxn
					}
					producers[id] = b.Client(kgo.TransactionalID(id), kgo.MaxVersions(versions), kgo.RecordPartitioner(kgo.ManualPartitioner()))
				}
			}
			send := func(id string, partition int32, value string) error {
				record := &kgo.Record{Topic: "t", Partition: partition, Value: []byte(id + " " + value)}
				return producers[id].ProduceSync(harness.Context(t), record).FirstErr()
			}
			commit := func(id string) error { return producers[id].EndTransaction(harness.Context(t), kgo.TryCommit) }
			var want []string
			for id, c := range producers {
				harness.Must(t, c.BeginTransaction())
				harness.Must(t, send(id, 0, "early"))
				if id < "middle" {
					harness.Must(t, commit(id))
					harness.Must(t, c.BeginTransaction())
					want = append(want, id+" early")
				}
			}
			b.Stop()
			harness.Must(t, os.CopyFS(backup, os.DirFS(dir)))
			b = harness.Start(t, dir, address)
			for id := range producers {
				harness.Must(t, send(id, 0, "after the backup"))
			}
			b.Stop()

			next := restore(t, dir, backup)
			b = harness.Start(t, next, address)
			for id := range producers {
				err := send(id, 1, "late")
				if err == nil {
					err = commit(id)
				}
				if (err == nil) != (next != backup) {
					t.Fatalf("producer %s: the commit returned %v", id, err)
				}
				if err == nil {
					want = append(want, id+" early", id+" after the backup", id+" late")
				}
			}

			// The IDs have new producers, whose transactions survive the next restart.
			for id := range producers {
				producers[id] = b.Client(kgo.TransactionalID(id))
				harness.Must(t, producers[id].BeginTransaction())
				harness.Must(t, send(id, 0, "new"))
			}
			b.Stop()
			b = harness.Start(t, next, address)
			for id := range producers {
				harness.Must(t, commit(id))
				want = append(want, id+" new")
			}
			slices.Sort(want)
			if got := harness.ReadAll(t, b, "t", kgo.ReadCommitted()); !slices.Equal(got, slices.Compact(want)) {
				t.Errorf("committed %q, want %q", got, want)
			}
		})
	}
}
