package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/decisions"
	"github.com/streambus/streambus/engine/batch"
)

// The calls of elections that compare logs.
const (
	CallSurvey int8 = 25 // Survey -> Logs; any broker
	CallObject int8 = 26 // Objections -> Conflicts
)

func (Survey) message()     {}
func (Logs) message()       {}
func (Objections) message() {}
func (Conflicts) message()  {}

// Survey asks a broker about its replicas.
type Survey struct {
	Index uint64      `json:"Index"` // of the metadata that has the terms
	All   Leaderships `json:"All"`
}

// Logs has the replicas of a Survey that the broker can describe already.
type Logs []Log

// Log describes a replica: see decisions.Log.
type Log struct {
	Leadership Leadership   `json:"Term"`
	Offline    bool         `json:"Offline,omitzero"`
	LastEpoch  batch.Epoch  `json:"LastEpoch"`
	Start      batch.Offset `json:"Start"`
	End        batch.Offset `json:"End"`
	Committed  batch.Offset `json:"Committed"`
	Suspect    bool         `json:"Suspect,omitzero"`
	Partial    bool         `json:"Partial,omitzero"`
	Short      bool         `json:"Short,omitzero"`
	LostHeld   bool         `json:"LostHeld,omitzero"`

	Earlier [decisions.EarlierEpochs]epochEnd `json:"Earlier,omitzero"`
}

// epochEnd is a decisions.EpochEnd.
type epochEnd struct {
	Epoch batch.Epoch  `json:"Epoch,omitzero"`
	End   batch.Offset `json:"End,omitzero"`
}

// FromLogs converts reports to their message, in the order of the terms.
func FromLogs(all []decisions.Leadership, logs map[decisions.Leadership]decisions.Log) (out Logs) {
	for _, t := range all {
		if l, ok := logs[t]; ok {
			message := Log{Leadership: fromLeadership(t), Offline: l.Offline, LastEpoch: l.LastEpoch, Start: l.Start, End: l.End,
				Committed: l.Committed, Suspect: l.Suspect, Partial: l.Partial, Short: l.Short, LostHeld: l.LostHeld}
			for i, at := range l.Earlier {
				message.Earlier[i] = epochEnd(at)
			}
			out = append(out, message)
		}
	}
	return out
}

// Decisions reverses FromLogs.
func (all Logs) Decisions() map[decisions.Leadership]decisions.Log {
	logs := make(map[decisions.Leadership]decisions.Log, len(all))
	for _, l := range all {
		log := decisions.Log{Offline: l.Offline, LastEpoch: l.LastEpoch, Start: l.Start, End: l.End,
			Committed: l.Committed, Suspect: l.Suspect, Partial: l.Partial, Short: l.Short, LostHeld: l.LostHeld}
		for i, at := range l.Earlier {
			log.Earlier[i] = decisions.EpochEnd(at)
		}
		logs[l.Leadership.decisions()] = log
	}
	return logs
}

// Objections lists the partitions of which a follower refuses to truncate committed records.
type Objections struct {
	Node  int32       `json:"Node"`
	Epoch int64       `json:"Epoch"` // broker epoch
	All   []Objection `json:"All"`
}

// Objection is the refusal for one partition: see decisions.Objection.
type Objection struct {
	Leadership Leadership   `json:"Term"`
	Diverges   batch.Offset `json:"Diverges"`
}

// Conflicts lists the objections that the controller rejects, because the leader has committed other records.
type Conflicts []Objection

// FromObjections converts objections to their message.
func FromObjections(all []decisions.Objection) []Objection {
	return mapSlice(all, func(o decisions.Objection) Objection { return Objection{fromLeadership(o.Leadership), o.Diverges} })
}

// Decisions reverses FromObjections for all of the request.
func (all Objections) Decisions() []decisions.Objection {
	return mapSlice(all.All, func(o Objection) decisions.Objection {
		return decisions.Objection{Leadership: o.Leadership.decisions(), Diverges: o.Diverges}
	})
}
