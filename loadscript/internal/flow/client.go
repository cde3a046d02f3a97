package flow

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

// ClientID returns the option for a flow's own client ID, if it has one. It must follow the shared options.
func ClientID(id string) []kgo.Opt {
	if id == "" {
		return nil
	}
	return []kgo.Opt{kgo.ClientID(id)}
}

// ThrottleHook passes a client's throttle times to the metrics.
type ThrottleHook struct{ To *measure.Throttle }

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (h ThrottleHook) OnBrokerThrottle(_ kgo.BrokerMetadata, d time.Duration, _ bool) {
	h.To.Record(d, time.Now())
}

// Read passes a record to the ledger.
func Read(reader *ledger.Reader, r *kgo.Record, base int64) (stamps.Stamp, bool) {
	return reader.Read(r.Partition, r.Offset+base, r.Key, r.Value, kclient.StampHeader(r))
}

// IsCorruptBatch reports whether the client failed to decode a batch. franz-go exports no error value for this.
func IsCorruptBatch(err error) bool {
	text := err.Error()
	return strings.Contains(text, "encoded crc") || strings.Contains(text, "too short to allow for a crc")
}

// IsStorageError reports whether a broker cannot read its log because of a disk failure or corruption. Another replica
// may take over.
func IsStorageError(err error) bool {
	return errors.Is(err, kerr.KafkaStorageError) || errors.Is(err, kerr.CorruptMessage)
}

// A topic may be deleted and re-created during a run. Kafka's own clients continue with the new topic. franz-go refuses
// it until the old one is purged, which each kind does. Offsets restart at 0, so the ledger gives each incarnation of
// the topic its own offset range (ledger.IncarnationStride).

// RecreateBackoff is how long a client waits before it looks up a deleted or re-created topic again.
const RecreateBackoff = 100 * time.Millisecond

// IsRecreated reports whether a client error means that the topic was re-created.
func IsRecreated(err error) bool {
	// franz-go exports no value for the error of records that were buffered during the purge.
	return errors.Is(err, kerr.UnknownTopicID) || err != nil && strings.Contains(err.Error(), "topic purged while buffered")
}

// EndTxnKey is the API key of EndTxn.
const EndTxnKey = 26

// AbortedByBroker reports whether the error proves that the broker aborted the transaction.
func AbortedByBroker(err error) bool {
	return errors.Is(err, kerr.ProducerFenced) || errors.Is(err, kerr.InvalidProducerEpoch) || errors.Is(err, kerr.TransactionAbortable)
}

// EndTxnTimeout limits the flush and the EndTxn request.
const EndTxnTimeout = 45 * time.Second
