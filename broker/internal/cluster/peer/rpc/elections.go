package rpc

import (
	"github.com/streambus/streambus/broker/internal/cluster/control"
	"github.com/streambus/streambus/engine/batch"
)

// These calls are made only while all brokers have the capability meta.LogElections.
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

// Log describes a replica: see control.Log.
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
}

// FromLogs converts reports to their message, in the order of the terms.
func FromLogs(all []control.Leadership, logs map[control.Leadership]control.Log) (out Logs) {
	for _, t := range all {
		if l, ok := logs[t]; ok {
			out = append(out, Log{fromLeadership(t), l.Offline, l.LastEpoch, l.Start, l.End, l.Committed, l.Suspect, l.Partial, l.Short})
		}
	}
	return out
}

// Control reverses FromLogs.
func (all Logs) Control() map[control.Leadership]control.Log {
	logs := make(map[control.Leadership]control.Log, len(all))
	for _, l := range all {
		logs[l.Leadership.control()] = control.Log{Offline: l.Offline, LastEpoch: l.LastEpoch, Start: l.Start, End: l.End,
			Committed: l.Committed, Suspect: l.Suspect, Partial: l.Partial, Short: l.Short}
	}
	return logs
}

// Objections lists the partitions of which a follower refuses to truncate committed records.
type Objections struct {
	Node  int32       `json:"Node"`
	Epoch int64       `json:"Epoch"` // broker epoch
	All   []Objection `json:"All"`
}

// Objection is the refusal for one partition: see control.Objection.
type Objection struct {
	Leadership Leadership   `json:"Term"`
	Diverges   batch.Offset `json:"Diverges"`
}

// Conflicts lists the objections that the controller rejects, because the leader has committed other records.
type Conflicts []Objection

// FromObjections converts objections to their message.
func FromObjections(all []control.Objection) []Objection {
	return mapSlice(all, func(o control.Objection) Objection { return Objection{fromLeadership(o.Leadership), o.Diverges} })
}

// Control reverses FromObjections for all of the request.
func (all Objections) Control() []control.Objection {
	return mapSlice(all.All, func(o Objection) control.Objection {
		return control.Objection{Leadership: o.Leadership.control(), Diverges: o.Diverges}
	})
}
