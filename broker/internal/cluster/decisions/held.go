package decisions

import (
	"fmt"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// A record may be committed while one replica holds it only in memory. That replica loses it in a crash, so it needs a second
// log before it may lead (C11). Another eligible one will do, and election.clean compares those. This file covers the case in
// which it is the only eligible replica that is running.
//
// A leader does without a flush only while all replicas are in the ISR and none is being reassigned. So every other replica
// has either flushed what the crashed one lacks, or has joined the ISR later with those records on its disk. The crashed log
// is then a prefix of that replica's. If it is no prefix of a longer log, it therefore lacks nothing.

// EpochEnd is where a leader epoch ends in a log. The zero value is none.
type EpochEnd struct {
	Epoch batch.Epoch
	End   batch.Offset
}

// EarlierEpochs is how many leader epochs before the last one a Log describes.
const EarlierEpochs = 3

// continues reports whether a log has another as its prefix, and further records. If known is false, the reports do not tell.
func (l Log) continues(prefix Log) (continues, known bool) {
	switch {
	case l.End <= prefix.End:
		return false, true
	case l.Start < prefix.Start:
		// Either its deletion of those records was still to come, or it would bring them back.
		return false, false
	case prefix.Start == prefix.End || l.Start >= prefix.End:
		return true, true
	}

	for _, at := range append([]EpochEnd{{l.LastEpoch, l.End}}, l.Earlier[:]...) {
		if at.End > 0 && at.Epoch <= prefix.LastEpoch {
			return at.Epoch == prefix.LastEpoch && at.End >= prefix.End, true
		}
	}
	// The log has only later epochs. Unless the report omits some, they begin inside the other log.
	return false, l.Earlier[EarlierEpochs-1].End == 0
}

// confirm returns the replica that leads in place of a lone eligible one that has lost what it held. That may be the same
// replica. If no other log can tell, it returns NoBroker and the obstacle.
func (e election) confirm(crashed int32) (leader int32, obstacle string) {
	own := e.logs[crashed]
	var longer []int32
	confirmed, empty := false, 0
	others := minus(e.at.Brokers, append([]int32{crashed}, e.at.Adding...))
	for _, b := range e.reported(others) {
		other := e.logs[b]
		if other.Short {
			continue
		}
		// An empty log may be on a new disk, unless its mark shows that it has been in the ISR.
		if other.End == 0 && own.End > 0 && !other.LostHeld {
			empty++
			continue
		}
		continues, known := other.continues(own)
		if continues {
			longer = append(longer, b)
		}
		confirmed = confirmed || known
	}

	switch {
	case len(longer) > 0:
		return e.best(longer), ""
	// If all other logs are empty, as in a new partition, no broker can return with more.
	case confirmed || empty == len(others):
		return crashed, ""
	}
	return meta.NoBroker, fmt.Sprintf("the replica on broker %d has crashed, and may lack committed records that brokers %v have flushed",
		crashed, others)
}
