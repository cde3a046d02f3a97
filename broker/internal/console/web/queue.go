package web

import (
	"context"
	"strconv"
	"time"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/console/observe"
	"github.com/streambus/streambus/broker/internal/security/acl"
)

// A queue's page counts this many pending dead letters at most, for this long.
const maxCountedLetters, countLettersTime = 1000, 2 * time.Second

// expiringAt is the fraction of the retention from which a queue's page warns, as StreamBusShareRecordsExpiring does.
const expiringAt = 0.5

// queueNotices is the data of templates/_queue.html: the warnings on the page of a share group, beside its diagnosis.
type queueNotices struct {
	Lost, Dead, Dropped int64
	Expiring            *observe.PartitionLag // the worst partition, or nil
	Dropping            *observe.PartitionLag // the partition that has dropped the most, or nil

	DeadLetterTopic, LettersURL string // empty if there is none, or the user may not know it
	Pending                     int    // dead letters that are not redriven, up to maxCountedLetters; or Unknown
	Capped                      bool   // there may be more
}

func (r *request) queueNotices(group string, all []observe.PartitionLag) *queueNotices {
	q := &queueNotices{Pending: observe.Unknown}
	for i := range all {
		p := &all[i]
		q.Lost, q.Dead, q.Dropped = q.Lost+p.Lost, q.Dead+p.DeadLetters, q.Dropped+p.Dropped
		if p.Dropped > 0 && (q.Dropping == nil || p.Dropped > q.Dropping.Dropped) {
			q.Dropping = p
		}
		if p.Waiting() && p.Retention > expiringAt && (q.Expiring == nil || p.Retention > q.Expiring.Retention) {
			q.Expiring = p
		}
	}
	q.findLetters(r, group)
	return q
}

// findLetters looks for the dead letters as far as the user may. Asking anyway would audit a denial at each refresh.
func (q *queueNotices) findLetters(r *request, group string) {
	if !r.may(permission{acl.DescribeConfigs, acl.Group, group}) {
		return
	}
	settings, err := r.admin.Settings(r.optional, admin.Resource{Group: group}, true, "errors.deadletterqueue.topic.name")
	r.warnOptional(err)
	if len(settings) == 0 || settings[0].Value == "" {
		return
	}
	q.DeadLetterTopic = settings[0].Value
	q.LettersURL = pathTo(topicPath(q.DeadLetterTopic), "q", "header:__dlq.errors.group="+strconv.Quote(group))
	for _, topic := range []string{q.DeadLetterTopic, admin.ReceiptTopic(q.DeadLetterTopic)} {
		if !r.may(permission{acl.Read, acl.Topic, topic}) {
			return
		}
	}
	// An error leaves the number unknown, unless there are rows: a letter that cannot be redriven is pending too.
	ctx, cancel := context.WithTimeout(r.optional, countLettersTime)
	defer cancel()
	rows, err := r.admin.Redrive(ctx, admin.RedriveOptions{Group: group, Max: maxCountedLetters, DryRun: true})
	if err == nil || len(rows) > 0 && ctx.Err() == nil {
		q.Pending, q.Capped = len(rows), len(rows) >= maxCountedLetters
	}
}

// Percent returns how much of the retention the Expiring partition's oldest record has used.
func (q *queueNotices) Percent() int64 { return int64(100 * q.Expiring.Retention) }
