package mirror

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstUniqueID is the lowest producer ID that only one cluster assigns (meta.Ambiguous in the broker).
const firstUniqueID = 1 << 44

// transactions returns the transactional IDs that the cluster lists. Kafka before 3.0 lists none.
func (c *Cluster) transactions(ctx context.Context) kadm.ListedTransactions {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	listed, _ := kadm.NewClient(c.Client).ListTransactions(ctx, nil, nil)
	return listed
}

// compareTransactions returns a row with a result for each transactional ID that has one producer ID on both clusters. The
// target could take a running producer of the source for its own, and commit a part of its transaction.
func compareTransactions(source, target kadm.ListedTransactions, result string) (checks []Check) {
	for _, theirs := range source.Sorted() {
		if ours, ok := target[theirs.TxnID]; ok && ours.ProducerID == theirs.ProducerID {
			id := fmt.Sprint("producer=", ours.ProducerID)
			checks = append(checks, Check{"broker", "transactional-id/" + ours.TxnID, id, id, result,
				"both clusters have given it the same producer ID, so its producer must not move without a restart; " +
					"a producer that starts on an upgraded StreamBus cluster gets a new one"})
		}
	}
	return checks
}

// checkProducerIDs returns a row for each broker that still counts producer IDs from 0. It skips those that do not answer.
func (c *Cluster) checkProducerIDs(ctx context.Context) (checks []Check) {
	m, _ := c.metadata(ctx, probeName)
	for _, id := range m.brokers {
		resp, err := send[*kmsg.InitProducerIDResponse](ctx, c, c.broker(id), kmsg.NewPtrInitProducerIDRequest())
		if err == nil && resp.ErrorCode == 0 && resp.ProducerID < firstUniqueID {
			checks = append(checks, Check{"broker", fmt.Sprint("producer-ids/", id), "?", "", Differs,
				"it or its controller runs a release that may take a producer of the source for one of its own, and drop " +
					"its records; restart every producer before it moves here"})
		}
	}
	return checks
}
