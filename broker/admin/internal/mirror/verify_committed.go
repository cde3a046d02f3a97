package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"golang.org/x/sync/errgroup"
)

// A mirror reads as a consumer does, up to the high watermark. A log can still grow after its producers have stopped:
// records that were acknowledged with acks=1 wait above the high watermark for a follower, and a transaction whose commit
// was acknowledged waits for its markers.

// belowMinISRWait is how long a check waits for a high watermark below min ISR. Only older releases of Kafka advance it there.
const belowMinISRWait = time.Second

var errUncommitted = errors.New("the leader has records above its high watermark")

// belowMinISR reports whether one of the topic's partitions has too few in-sync replicas to commit records.
func (s *side) belowMinISR(l *partitionLog) bool {
	return l.inSync < min(int(number(s.settings["min.insync.replicas"].value)), l.replicas)
}

// sourcesOf returns the source's sides of some topics, by name.
func sourcesOf(topics []*topic) map[string]*side {
	sides := map[string]*side{}
	for _, t := range topics {
		if t.source != nil && t.source.err == nil {
			sides[t.name] = t.source
		}
	}
	return sides
}

// readLogEnds puts the source's log end offsets into the snapshot. It returns the topics that it has asked about, and the failures.
func (in *inspection) readLogEnds(ctx context.Context) (map[string]*side, map[partitionID]error) {
	if in.Force {
		// A forced cutover has no time to wait, and reports uncommitted records in checkAbandoned.
		return nil, nil
	}
	cutOver := slices.DeleteFunc(in.s.with(actionNone), func(t *topic) bool { return t.source == nil || t.source.settings.mirrored() })
	sides := sourcesOf(slices.Concat(in.s.with(actionFollow), cutOver))
	return sides, in.source.listLogEnds(ctx, logsOf(sides))
}

// checkLogEnds fails if a leader with followers does not report its log end offset. A full ISR proves nothing, because a
// follower that has stalled stays in it for replica.lag.time.max.ms.
func (in *inspection) checkLogEnds(context.Context) []Check {
	sides, failures := in.logEnds()
	for _, l := range logsOf(sides) {
		if l.replicas > 1 && errors.Is(failures[l.partitionID], errNoLogEnd) {
			return []Check{unknown("partition", "*/log-end", permanentf("%w, so records written with acks=1 may still wait for "+
				"a follower; stop such producers a minute before the cutover, and pass --waive 'partition:*/log-end'", errNoLogEnd))}
		}
	}
	return nil
}

// checkCommitted compares the source's log end offsets with the snapshot's high watermarks.
// A busy log always has some records in between, so those count as lag if the source goes on to commit them.
func (in *inspection) checkCommitted(ctx context.Context) (checks []Check) {
	sides, failures := in.logEnds()
	logs := slices.DeleteFunc(logsOf(sides), func(l *partitionLog) bool { return l.err != nil })

	var ahead []*partitionLog
	wait := belowMinISRWait
	for _, l := range logs {
		switch err := failures[l.partitionID]; {
		case errors.Is(err, errNoLogEnd) && l.inSync >= l.replicas:
			// checkLogEnds reports this under another name, so that its waiver does not cover the next case.
		case errors.Is(err, errNoLogEnd):
			checks = append(checks, unknown("partition", uncommittedName(l),
				permanentf("%w, and a replica is out of sync, so records may wait for it; restore it, or waive this check", err)))
		case err != nil:
			checks = append(checks, unknown("partition", uncommittedName(l), err))
		case l.logEnd > l.end:
			ahead = append(ahead, new(*l))
			if !sides[l.topic].belowMinISR(l) {
				wait = in.source.Timeout
			}
		}
	}
	// Each partition's row reports the outcome.
	_ = retry(ctx, wait, func() error {
		in.source.listOffsets(ctx, ahead)
		if slices.ContainsFunc(ahead, func(l *partitionLog) bool { return l.err == nil && l.end < l.logEnd }) {
			return errUncommitted
		}
		return nil
	})
	for _, l := range ahead {
		switch {
		case l.err != nil:
			checks = append(checks, unknown("partition", uncommittedName(l), l.err))
		case l.end < l.logEnd:
			checks = append(checks, uncommitted(l, "restore the source's replicas, and run the command again"))
		default:
			checks = append(checks, newCheck("partition", "*", "", "", Differs,
				"the source has received records during the comparison; stop the producers and "+runMirror).lagging())
		}
	}
	slices.SortFunc(checks, func(a, b Check) int { return cmp.Compare(a.String(), b.String()) })
	return slices.CompactFunc(checks, sameRow)
}

func uncommittedName(l *partitionLog) string { return l.String() + "/uncommitted" }

func uncommitted(l *partitionLog, advice string) Check {
	return newCheck("partition", uncommittedName(l), fmt.Sprintf("%d..%d", l.end, l.logEnd), "-", Differs,
		fmt.Sprintf("offsets %d to %d may have been acknowledged, but lie above the source's high watermark, where no mirror "+
			"can read them (%d of %d replicas are in sync); %s", l.end, l.logEnd-1, l.inSync, l.replicas, advice))
}

// observeLogEnds remembers the source's log end offsets for checkAbandoned, because the source may fail at any time.
func (f *failover) observeLogEnds(ctx context.Context, s *snapshot) {
	sides := sourcesOf(s.with(actionFollow))
	logs := logsOf(sides)
	failures := f.source.listLogEnds(ctx, logs)
	for _, l := range logs {
		if failures[l.partitionID] == nil {
			f.lastSeen[l.partitionID] = sides[l.topic]
		}
	}
}

// checkAbandoned names the records that a forced cutover leaves above the source's high watermarks.
func (in *inspection) checkAbandoned(context.Context) (checks []Check) {
	for _, t := range in.s.with(actionOpen) {
		for i, target := range t.target.logs {
			source := in.forced.lastSeen[target.partitionID]
			if source == nil {
				continue
			}
			l := source.logs[i]
			l.end = max(l.end, target.end)
			if l.logEnd <= l.end {
				continue
			}
			c := uncommitted(&l, "once its replicas are back, save them with `streambus mirror reverse` or a consumer")
			if in.forced.verified == nil && !source.belowMinISR(&l) {
				// They are a part of a busy source's backlog.
				c.Result = Note
			}
			checks = append(checks, c)
		}
	}
	return checks
}

// checkMarkers finds transactions that the source has committed, and that a cutover would abort for lack of their markers.
// It precedes checkCommitted and checkGroups, which notice a marker that arrives meanwhile.
func (in *inspection) checkMarkers(ctx context.Context) (checks []Check) {
	if in.Force {
		// A forced cutover names every transaction that it aborts.
		return nil
	}
	open, err := in.target.orphans(ctx, namesOf(in.s.with(actionFollow)))
	if len(open) == 0 {
		return unlessDenied("partition", "*/markers", err)
	}
	stuck, err := in.source.awaitMarkers(ctx, func(txn kadm.DescribedTransaction) bool {
		return slices.ContainsFunc(open, func(x transaction) bool { return txn.Topics.Lookup(x.topic, x.index) })
	})
	if errors.Is(err, errNoTransactionStates) {
		for _, x := range open {
			// A running producer usually has a transaction open, so a rehearsal accepts one.
			checks = append(checks, newCheck("partition", x.String()+"/markers", "?", "open", Differs, err.Error()+", so a cutover might abort "+
				"a committed one; stop its producer, and wait until the source has ended it (transaction.timeout.ms)").lagging())
		}
		return slices.CompactFunc(checks, sameRow)
	}
	for _, txn := range stuck.Sorted() {
		for _, x := range open {
			if txn.Topics.Lookup(x.topic, x.index) {
				checks = append(checks, newCheck("partition", x.String()+"/markers", txn.State, "open", Differs,
					"the source has committed a transaction of "+txn.TxnID+" but has not written its marker, so a cutover would "+
						"abort it; restore the source's replicas, and run the command again"))
			}
		}
	}
	return union(checks, unlessDenied("partition", "*/markers", err))
}

// checkPendingOffsets finds groups whose offsets the source may have committed in a transaction that lacks its marker. Until
// then, OffsetFetch returns the previous ones. Like checkMarkers, it precedes checkGroups.
func (in *inspection) checkPendingOffsets(ctx context.Context) (checks []Check) {
	topics := sourcesOf(in.s.with(actionFollow))
	if in.Force || len(topics) == 0 || in.source.nothingCommitting(ctx) {
		return nil
	}
	pending, err := in.source.groupsWithPendingOffsets(ctx, topics)
	if errors.Is(err, errNoStableOffsets) {
		return []Check{newCheck("group", "*/markers", "?", "-", Note, "not verified: "+err.Error()+"; if applications commit offsets "+
			"in transactions, cut over only while all of the source's brokers run, or they may process records twice")}
	} else if err != nil || len(pending) == 0 {
		return unlessDenied("group", "*/markers", err)
	}
	// The offsets of a transaction that is still open do not count. Any other may be theirs, because its description omits
	// __consumer_offsets unless the principal may describe that topic.
	stuck, err := in.source.awaitMarkers(ctx, func(kadm.DescribedTransaction) bool { return true })
	for _, group := range pending {
		c := newCheck("group", group+"/markers", "pending", "-", Differs, "its offsets wait for a marker, so it might process records twice: ")
		switch {
		case errors.Is(err, errNoTransactionStates):
			c.Detail += err.Error() + "; stop its producer, and wait until the source has ended the transaction (transaction.timeout.ms)"
			c = c.lagging()
		case err != nil:
			c = unknown(c.Kind, c.Name, fmt.Errorf("%s%w", c.Detail, err))
		case len(stuck) > 0:
			c.Detail += "the source has committed a transaction of " + stuck.Sorted()[0].TxnID + " but has not completed it; restore " +
				"the source's replicas, and run the command again"
		default:
			continue
		}
		checks = append(checks, c)
	}
	return checks
}

// groupsWithPendingOffsets returns the sorted groups for which hasPendingOffsets holds.
func (c *Cluster) groupsWithPendingOffsets(ctx context.Context, topics map[string]*side) ([]string, error) {
	const concurrentRequests = 8
	listed, err := c.listGroups(ctx)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex
	var pending []string
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(concurrentRequests)
	for name, group := range listed {
		if group.IsShare() {
			continue
		}
		g.Go(func() error {
			found, err := c.hasPendingOffsets(ctx, name, topics)
			mu.Lock()
			defer mu.Unlock()
			if found {
				pending = append(pending, name)
			}
			if denied(err) { // checkGroups reports that
				return nil
			}
			return err
		})
	}
	err = g.Wait()
	slices.Sort(pending)
	return pending, err
}
