package web

import "github.com/streambus/streambus/broker/internal/console/observe"

// expiringAt is the fraction of the retention from which a queue's page warns, as StreamBusShareRecordsExpiring does.
const expiringAt = 0.5

// queueNotices is the data of templates/_queue.html: the warnings on the page of a share group, beside its diagnosis.
type queueNotices struct {
	Lost     int64
	Expiring *observe.PartitionLag // the worst partition, or nil
}

func queueNoticesOf(all []observe.PartitionLag) *queueNotices {
	q := new(queueNotices)
	for i := range all {
		p := &all[i]
		q.Lost += p.Lost
		if p.Waiting() && p.Retention > expiringAt && (q.Expiring == nil || p.Retention > q.Expiring.Retention) {
			q.Expiring = p
		}
	}
	return q
}

// Percent returns how much of the retention the Expiring partition's oldest record has used.
func (q *queueNotices) Percent() int64 { return int64(100 * q.Expiring.Retention) }
