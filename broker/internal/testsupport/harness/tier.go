package harness

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/streambus/streambus/broker"
	"github.com/streambus/streambus/broker/internal/base/bucket"
	"github.com/streambus/streambus/broker/internal/server/override"
	"github.com/streambus/streambus/broker/internal/testsupport/buckettest"
	"github.com/streambus/streambus/broker/internal/tier/backup"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// EagerTiering uploads at once, and deletes locally whatever is uploaded.
var EagerTiering = []string{"remote.log.storage.system.enable=true", "remote.upload.interval.ms=20",
	"log.retention.check.interval.ms=20", "log.local.retention.ms=1", "log.retention.ms=-1"}

// TieredBroker is a standalone broker with a directory store that can fail.
type TieredBroker struct {
	*Broker
	Store    *buckettest.Faulty
	Raw      *RawConn
	Adm      *kadm.Client
	Producer *kgo.Client
}

// StartTiered starts a broker with EagerTiering.
func StartTiered(t *testing.T, dir string, store *buckettest.Faulty, set ...string) *TieredBroker {
	b := StartOverridden(t, override.Parts{Bucket: store}, broker.Options{}, dir, append(slices.Clone(EagerTiering), set...)...)
	return &TieredBroker{b, store, Dial(t, b.Endpoint), b.Admin(), b.Client(ManualPartitions)}
}

// FaultyDir returns an empty directory store into which a test can inject faults.
func FaultyDir(t *testing.T) *buckettest.Faulty {
	return buckettest.Wrap(bucket.Dir(testenv.MemDir(t)))
}

// RemoteTopic creates a topic whose records [0, n) are only in the bucket.
func (b *TieredBroker) RemoteTopic(topic string, n int) {
	b.T.Helper()
	CreateTopic(b.T, b.Adm, topic, 1)
	ProduceNumbered(b.T, b.Producer, topic, 0, 0, n)
	b.Raw.AwaitOffset(topic, 0, EarliestLocal, int64(n))
}

// AwaitBackup waits for a backup in which the topics' first partitions end at the given offsets or later.
func AwaitBackup(t *testing.T, s bucket.Store, ends map[string]int64) (b *backup.Backup) {
	t.Helper()
	testenv.Eventually(t, fmt.Sprint("a backup reaches ", ends), func() bool {
		listed, _ := backup.List(t.Context(), s)
		id, err := backup.Choose(listed, time.Time{})
		if err == nil {
			b, err = backup.Read(t.Context(), s, id)
		}
		for name, end := range ends {
			if err != nil || b.Image.Topics.Get(name) == nil {
				return false
			} else if at, _ := b.Image.Tiers.Pointer(b.Image.Topics.Get(name).ID, 0); int64(at.End) < end {
				return false
			}
		}
		return err == nil
	})
	return b
}

// EndOffset returns the end offset of partition 0.
func (b *TieredBroker) EndOffset(topic string) int64 { return b.Raw.OffsetAt(topic, 0, -1) }
