package mirror

import (
	"cmp"
	"context"
	"fmt"

	"github.com/streambus/streambus/broker/admin/internal/kafka"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// firstUniqueProducerID is where the producer IDs begin that no two clusters share (meta.Ambiguous).
const firstUniqueProducerID = 1 << 44

// listing has the transactional IDs that a cluster lists, and the error if some may be missing. Kafka before 3.0 lists none.
type listing struct {
	kadm.ListedTransactions
	err error
}

func (c *Cluster) transactions(ctx context.Context) listing {
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	listed, err := kadm.NewClient(c.Client).ListTransactions(ctx, nil, nil)
	return listing{listed, c.wrap(err, "list transactional IDs", "DESCRIBE on the transactional IDs")}
}

// mayHide returns the listing's error if it could hide a producer ID that the other cluster has too.
func (l listing) mayHide(other listing) error {
	if other.err != nil {
		return l.err
	}
	for _, t := range other.ListedTransactions {
		if t.ProducerID < firstUniqueProducerID {
			return l.err
		}
	}
	return nil
}

// compareTransactions returns a row for each transactional ID that has one producer ID on both clusters. The
// target could take a running producer of the source for its own, and commit a part of its transaction.
func compareTransactions(source, target listing) (checks []Check) {
	if err := cmp.Or(source.mayHide(target), target.mayHide(source)); err != nil {
		checks = append(checks, unknown("broker", "transactional-id/unknown", err))
	}
	for _, theirs := range source.Sorted() {
		if ours, ok := target.ListedTransactions[theirs.TxnID]; ok && ours.ProducerID == theirs.ProducerID {
			id := fmt.Sprint("producer=", ours.ProducerID)
			checks = append(checks, newCheck("broker", "transactional-id/"+ours.TxnID, id, id, Differs,
				"both clusters have given it the same producer ID, so its producer must not move without a restart; "+
					"restart it on an upgraded StreamBus cluster, which gives it a new ID, or stop it and pass --waive 'broker:transactional-id/*'"))
		}
	}
	return checks
}

// checkProducerIDs returns a row for each broker that could take a producer of another cluster for one of its
// own. The IDs that a broker assigns do not show that, because they come from the controller.
func (in *inspection) checkProducerIDs(ctx context.Context) (checks []Check) {
	outdated, err := in.target.outdatedBrokers(ctx)
	if err != nil {
		return []Check{unknown("broker", "producer-ids/unknown", err)}
	}
	for _, id := range outdated {
		checks = append(checks, newCheck("broker", fmt.Sprint("producer-ids/", id), "", "outdated", Differs,
			"this broker of the target may take a running producer of the source for one of its own, and drop records that it "+
				"acknowledges; upgrade and start it, or restart every producer before it moves and pass --waive 'broker:producer-ids/*'"))
	}
	return checks
}

// outdatedBrokers returns the registered brokers, running or not, that lack wire.TagChecksRetries. An outdated broker reports
// that for all of them, so its response counts only if no upgraded one responds.
func (c *Cluster) outdatedBrokers(ctx context.Context) (outdated []int32, err error) {
	m, err := c.metadata(ctx, probeName)
	if err != nil {
		return nil, err
	}
	failure := kafka.ErrOmitted
	for _, id := range m.brokers {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeFencedBrokers = true
		req.UnknownTags.Set(wire.TagChecksRetries, nil)
		resp, err := req.RequestWith(ctx, c.broker(id))
		if err == nil {
			err = kafka.Error(resp.ErrorCode, resp.ErrorMessage)
		}
		if err != nil {
			failure = err
			continue
		}
		outdated = nil
		for _, b := range resp.Brokers {
			upgraded := false
			b.UnknownTags.Each(func(tag uint32, _ []byte) { upgraded = upgraded || tag == wire.TagChecksRetries })
			if !upgraded {
				outdated = append(outdated, b.NodeID)
			}
		}
		if len(outdated) < len(resp.Brokers) {
			return outdated, nil
		}
	}
	if len(outdated) == 0 {
		return nil, c.wrap(failure, "describe the brokers", "DESCRIBE on the cluster")
	}
	return outdated, nil
}
