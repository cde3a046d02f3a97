package mirror

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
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
