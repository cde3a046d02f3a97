package runner

import (
	"errors"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/streambus/streambus/loadscript/internal/cluster/kclient"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/records/stamps"
)

// clientID returns the option for a flow's own client ID, if it has one. It must follow the shared options.
func clientID(id string) []kgo.Opt {
	if id == "" {
		return nil
	}
	return []kgo.Opt{kgo.ClientID(id)}
}

// throttleHook passes a client's throttle times to the metrics.
type throttleHook struct{ to *measure.Throttle }

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (h throttleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	h.to.Record(d, time.Now())
}

// read passes a record to the ledger.
func read(reader *ledger.Reader, r *kgo.Record, base int64) (stamps.Stamp, bool) {
	return reader.Read(r.Partition, r.Offset+base, r.Key, r.Value, kclient.StampHeader(r))
}

// isCorruptBatch reports whether the client failed to decode a batch. franz-go exports no error value for this.
func isCorruptBatch(err error) bool {
	text := err.Error()
	return strings.Contains(text, "encoded crc") || strings.Contains(text, "too short to allow for a crc")
}

// isStorageError reports whether a broker cannot read its log because of a disk failure or corruption. Another replica
// may take over.
func isStorageError(err error) bool {
	return errors.Is(err, kerr.KafkaStorageError) || errors.Is(err, kerr.CorruptMessage)
}

// A topic may be deleted and re-created during a run. Kafka's own clients continue with the new topic. franz-go refuses
// it until the old one is purged, which each kind does. Offsets restart at 0, so the ledger gives each incarnation of
// the topic its own offset range (ledger.IncarnationStride).

// recreateBackoff is how long a client waits before it looks up a deleted or re-created topic again.
const recreateBackoff = 100 * time.Millisecond

// isRecreated reports whether a client error means that the topic was re-created.
func isRecreated(err error) bool {
	// franz-go exports no value for the error of records that were buffered during the purge.
	return errors.Is(err, kerr.UnknownTopicID) || err != nil && strings.Contains(err.Error(), "topic purged while buffered")
}

// endTxnKey is the API key of EndTxn.
const endTxnKey = 26

// abortedByBroker reports whether the error proves that the broker aborted the transaction.
func abortedByBroker(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.TransactionAbortable)
}

// endTxnTimeout limits the flush and the EndTxn request.
const endTxnTimeout = 45 * time.Second
