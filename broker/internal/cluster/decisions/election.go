package decisions

import (
	"fmt"
	"slices"

	"github.com/streambus/streambus/broker/internal/cluster/meta"
	"github.com/streambus/streambus/engine/batch"
)

// A member of a live ISR has been running since it last acknowledged, so it leads at once. Without a live ISR, the
// metadata says only which replicas had all committed records when they stopped. A disk may have come back with fewer:
// recovery discards a corrupt last frame as torn, and a restored snapshot looks like any crashed directory. So the
// controller first surveys the logs (C7).

// Log is a replica's report on its log, for a partition in one leader epoch.
type Log struct {
	Offline    bool        // the replica cannot be opened; the other fields are zero
	LastEpoch  batch.Epoch // of its last record; NoEpoch if it is empty
	Start, End batch.Offset
	Committed  batch.Offset // its high watermark, or 0 if an unclean election has voided that
	Suspect    bool         // it may have lost its tail since it was last in the ISR
	Partial    bool         // it is corrupt or Short, so it may lack records below End
	Short      bool         // it is known to lack committed records, as while it starts over
	LostHeld   bool         // it has crashed since it was last in the ISR, and may lack records that it held in memory

	Earlier [EarlierEpochs]EpochEnd // the leader epochs before LastEpoch, from the newest
}

// ahead reports whether a log is more up to date than another, as in Raft. Retention may have emptied either.
func (l Log) ahead(o Log) bool {
	if l.LastEpoch != o.LastEpoch && l.LastEpoch != batch.NoEpoch && o.LastEpoch != batch.NoEpoch {
		return l.LastEpoch > o.LastEpoch
	}
	return l.End > o.End
}

// refutes reports whether a log proves that another lacks committed records.
func (l Log) refutes(o Log) bool { return l.ahead(o) && l.Committed > o.End }

// extends reports whether a log has all of another's records, and more. A later epoch does not prove that: an older
// epoch's records may have been committed afterwards.
func (l Log) extends(o Log) bool {
	return l.LastEpoch == o.LastEpoch && l.End > o.End && l.Start >= o.Start
}

// Survey holds the replicas' reports for one decision. The zero value has none.
type Survey struct {
	// Awaited has the brokers that are running, and should soon report or be unfenced. An election may wait for them.
	Awaited map[int32]bool

	logs map[Leadership]map[int32]Log
}

// Add records a report. p is from LeadershipOf, so the report expires with the partition's next change.
func (s *Survey) Add(p Leadership, broker int32, l Log) {
	if s.logs == nil {
		s.logs = map[Leadership]map[int32]Log{}
	}
	if s.logs[p] == nil {
		s.logs[p] = map[int32]Log{}
	}
	s.logs[p][broker] = l
}

// Leaderless returns the partitions that need a Survey for their election, under each broker that has a replica.
// unfencing is a broker that the decision is about to unfence, or NoBroker.
func (r Policy) Leaderless(i *meta.Image, unfencing int32) map[int32][]Leadership {
	c, out := r.on(i), map[int32][]Leadership{}
	candidate := func(b int32) bool { return b == unfencing || c.alive(b) }
	for t := range i.Topics.Values() {
		for p, at := range t.Replicas.All() {
			if at.Leader != meta.NoBroker || !slices.ContainsFunc(at.Brokers, candidate) {
				continue
			}
			// A sole replica leads in any case, so only noteLoss needs its report.
			if len(at.Brokers) == 1 && (at.Brokers[0] != unfencing || !c.canLose(t, unfencing)) {
				continue
			}
			for _, b := range at.Brokers {
				out[b] = append(out[b], LeadershipOf(Partition{t.ID, int32(p)}, at))
			}
		}
	}
	return out
}

// elect chooses the leader of a partition without a live ISR, or NoBroker. complete are the replicas that should have
// all committed records; it returns those of which that still holds.
func (c *change) elect(t *meta.Topic, partition int32, r meta.Replicas, complete []int32) (leader int32, _ []int32, unclean bool) {
	old := t.Replicas.At(int(partition))
	if len(r.Brokers) == 1 {
		offline := c.offlineReplicas(old)
		leader = c.first(r.Brokers, minus(complete, offline))
		if leader != meta.NoBroker || !c.policy.Unclean(t) {
			return leader, complete, false
		}
		return c.first(r.Brokers, minus(r.Brokers, offline)), complete, true
	}
	e := election{c, r, complete, c.policy.Survey.logs[LeadershipOf(Partition{t.ID, partition}, old)]}
	if old.Leader != meta.NoBroker || e.logs == nil {
		return meta.NoBroker, complete, false
	}
	leader, obstacle := e.clean()
	unclean = obstacle != "" && c.policy.Unclean(t)
	if unclean && !slices.ContainsFunc(r.Brokers, e.starting) {
		leader = e.best(slices.DeleteFunc(e.reported(r.Brokers), func(b int32) bool { return !c.alive(b) }))
	}
	if leader != meta.NoBroker {
		return leader, slices.DeleteFunc(complete, e.refuted), unclean
	}
	if obstacle != "" && c.policy.Blocked != nil {
		c.policy.Blocked(t.Name, partition, obstacle)
	}
	return meta.NoBroker, complete, false
}

// election compares the logs of one partition.
type election struct {
	*change
	at       meta.Replicas
	complete []int32
	logs     map[int32]Log
}

// clean returns a leader that has all committed records. Without one, obstacle says what it takes to get one; it is
// empty if the election only waits for a broker that is starting.
func (e election) clean() (leader int32, obstacle string) {
	witnesses := slices.DeleteFunc(e.reported(e.complete), func(b int32) bool { return e.logs[b].Short })
	absent := slices.DeleteFunc(minus(e.complete, witnesses), func(b int32) bool { return e.logs[b].Offline || e.logs[b].Short })
	// Two disks do not lose the same records, so the better of two has all. A single one may be an old snapshot.
	alone := len(witnesses) < 2
	// So may one of two, and the other may have lost what it held. Then only a third log has those records.
	lostHeld := slices.ContainsFunc(witnesses, func(b int32) bool { return e.logs[b].LostHeld })
	if (alone || lostHeld) && slices.ContainsFunc(e.at.Brokers, func(b int32) bool { _, ok := e.logs[b]; return !ok && e.starting(b) }) {
		return meta.NoBroker, ""
	}
	leader = e.best(witnesses)
	if leader == meta.NoBroker {
		if short := e.reported(e.complete); len(short) > 0 {
			return leader, fmt.Sprintf("the replicas on brokers %v lack committed records, and no other eligible replica is available", short)
		}
		return leader, fmt.Sprintf("none of the eligible replicas %v is available", e.complete)
	}
	// A log that continues a crashed replica's may well refute it, so the confirmation comes first.
	waits := alone && len(absent) > 0 && e.logs[leader].Suspect
	if alone && e.logs[leader].LostHeld && !waits {
		leader, obstacle = e.confirm(leader)
		if leader == meta.NoBroker {
			return leader, obstacle
		}
	}
	if waits || (len(absent) > 0 && e.refuted(leader)) {
		return meta.NoBroker, fmt.Sprintf("the replica on broker %d may have lost records that brokers %v have", leader, absent)
	}
	eligible := e.logs[leader]
	if better := e.best(slices.DeleteFunc(e.reported(minus(e.at.Brokers, e.at.Adding)), func(b int32) bool {
		l := e.logs[b]
		continues, _ := l.continues(eligible)
		return l.Partial || !(l.refutes(eligible) || (alone && l.extends(eligible)) || (lostHeld && continues))
	})); better != meta.NoBroker {
		leader = better
	}
	switch {
	case e.refuted(leader):
		return meta.NoBroker, fmt.Sprintf("the replica on broker %d lacks committed records, and the one that has them cannot lead", leader)
	case !e.alive(leader):
		return meta.NoBroker, ""
	}
	return leader, ""
}

// reported returns those of some brokers that have reported a log, and are unfenced or about to be. They are in
// assignment order.
func (e election) reported(some []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(e.at.Brokers), func(b int32) bool {
		l, ok := e.logs[b]
		return !ok || l.Offline || !slices.Contains(some, b) || !e.alive(b) && !e.policy.Survey.Awaited[b]
	})
}

// starting reports whether a broker should soon become a candidate.
func (e election) starting(b int32) bool {
	_, ok := e.logs[b]
	return e.policy.Survey.Awaited[b] && (!ok || !e.alive(b))
}

// refuted reports whether a replica is known to lack committed records.
func (e election) refuted(b int32) bool {
	own, ok := e.logs[b]
	return ok && !own.Offline && (own.Short || slices.ContainsFunc(e.at.Brokers, func(other int32) bool { return e.logs[other].refutes(own) }))
}

// best returns the broker with the most up-to-date log, or NoBroker. Among equals it prefers one that is unfenced, then
// one that is intact, and then as first does.
func (e election) best(brokers []int32) int32 {
	if len(brokers) == 0 {
		return meta.NoBroker
	}
	top := brokers[0]
	for _, b := range brokers {
		if e.logs[b].ahead(e.logs[top]) {
			top = b
		}
	}
	equal := slices.DeleteFunc(slices.Clone(brokers), func(b int32) bool { return e.logs[top].ahead(e.logs[b]) })
	intact := slices.DeleteFunc(slices.Clone(equal), func(b int32) bool { return e.logs[b].Partial })
	for _, some := range [][]int32{intact, equal} {
		if b := e.first(brokers, some); b != meta.NoBroker {
			return b
		}
	}
	return top
}
