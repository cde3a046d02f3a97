package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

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

// checkProducerIDs returns a row with a result for each broker that could take a producer of another cluster for one of its
// own. The IDs that a broker assigns do not show that, because they come from the controller. It skips brokers that are down.
func (c *Cluster) checkProducerIDs(ctx context.Context, result string) (checks []Check) {
	m, _ := c.metadata(ctx, probeName)
	for _, id := range slices.Sorted(slices.Values(m.brokers)) {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.UnknownTags.Set(wire.TagChecksRetries, nil)
		resp, err := send[*kmsg.DescribeClusterResponse](ctx, c, c.broker(id), req)
		if err != nil {
			continue
		}
		upgraded := false
		resp.UnknownTags.Each(func(tag uint32, _ []byte) { upgraded = upgraded || tag == wire.TagChecksRetries })
		if !upgraded {
			checks = append(checks, Check{"broker", fmt.Sprint("producer-ids/", id), "", "outdated", result,
				"this broker of the target may take a running producer of the source for one of its own, and drop records that it " +
					"acknowledges; upgrade it, or restart every producer before it moves and pass --waive 'broker:producer-ids/*'"})
		}
	}
	return checks
}
