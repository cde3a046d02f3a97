package incident

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// State is the cluster as one poll found it. Times are on the load clock.
type State struct {
	At         time.Duration
	Brokers    map[int32]Broker       // those that have responded at least once
	Partitions map[Partition]Replicas // the latest that are known
}

// Broker is the state of one broker.
type Broker struct {
	Addr        string
	Listed      bool          // in the latest metadata
	Responds    bool          // to the latest request that has completed
	RespondedAt time.Duration // when it last did
	Disconnects int           // connections to it that have closed so far
}

// Partition identifies a partition. The topic's ID distinguishes it from that of a re-created topic.
type Partition struct {
	Topic   string
	TopicID [16]byte
	Index   int32
}

// Replicas is the state of one partition.
type Replicas struct {
	Leader, Epoch int32 // Leader is -1 if there is none
	Assigned, ISR []int32
}

const (
	// mergeWindow is how long after its end an incident takes further changes, such as the return of leaderships.
	mergeWindow = 5 * time.Second
	// removalTime is how long a broker without replicas must be unlisted to count as removed from the cluster.
	removalTime = time.Minute
)

// symptom is what is wrong with a broker, from the least to the most severe.
type symptom int

const (
	outOfSync symptom = iota + 1
	disconnected
	down
)

func (s symptom) String() string {
	return [...]string{outOfSync: "out of sync", disconnected: "disconnected", down: "down"}[s]
}

// Tracker turns successive states into incidents. The first state is the baseline: what is wrong in it is no incident.
// The zero value is ready to use.
type Tracker struct {
	last       State
	partitions map[Partition]*partition
	incidents  []*incident // those that can still change, in order of beginning
	begun      time.Duration
	restarted  map[int32]bool // has the brokers of the baseline
}

// partition is what the Tracker remembers of a partition.
type partition struct {
	Replicas
	lastLeader int32   // the latest one that it had, or -1
	synced     []int32 // the assigned replicas that have been in the ISR
}

type incident struct {
	begin, end time.Duration // end is 0 while it lasts
	brokers    map[int32]string
	worst      symptom
	elections  int
	topics     map[string]bool // of the elections
	shrunk     map[Partition]bool
	reported   report.Event
}

// Observe takes the next state and returns the incidents that began, changed or ended. Event.TNs identifies an incident.
// One that has ended may resume within mergeWindow.
func (t *Tracker) Observe(s State) (changed []report.Event) {
	t.incidents = slices.DeleteFunc(t.incidents, func(in *incident) bool { return in.end > 0 && s.At-in.end > mergeWindow })
	elected, missing := t.updatePartitions(s)
	symptoms := t.symptoms(s, missing)
	t.noteRestarts(s, symptoms)
	var fresh *incident // brokers that fail together share an incident
	for _, id := range slices.Sorted(maps.Keys(symptoms)) {
		in := t.find(func(in *incident) bool { _, ok := in.brokers[id]; return ok })
		// Stale metadata can make a broker look down again, but only a second stop makes it silent again.
		if b, ok := s.Brokers[id]; in != nil && in.end > 0 && in.worst == down && ok && !b.Responds {
			t.incidents, in = slices.DeleteFunc(t.incidents, func(x *incident) bool { return x == in }), nil
		}
		if in == nil {
			// A broker that shuts down gives up its leaderships first.
			fresh = cmp.Or(fresh, t.find(func(in *incident) bool { return len(in.brokers) == 0 }))
			if b, ok := s.Brokers[id]; fresh == nil && ok && !b.Responds {
				fresh = t.begin(min(b.RespondedAt, t.last.At))
			} else if fresh == nil {
				fresh = t.begin(t.last.At)
			}
			in = fresh
		}
		in.brokers[id], in.worst, in.end = s.Brokers[id].Addr, max(in.worst, symptoms[id]), 0
		for _, p := range missing[id] {
			in.shrunk[p] = true
		}
	}
	if len(elected) > 0 {
		in := t.find(func(*incident) bool { return true })
		if in == nil {
			in = t.begin(t.last.At)
		}
		in.elections, in.end = in.elections+len(elected), 0
		for _, p := range elected {
			in.topics[p.Topic] = true
		}
	}
	for _, in := range t.incidents {
		lasts := false
		for id := range in.brokers {
			lasts = lasts || symptoms[id] > 0
		}
		if !lasts && in.end == 0 {
			in.end = max(s.At, in.begin)
		}
		if e := in.event(); e != in.reported {
			in.reported, changed = e, append(changed, e)
		}
	}
	t.last = s
	return changed
}

func (t *Tracker) noteRestarts(s State, symptoms map[int32]symptom) {
	if t.restarted == nil {
		t.restarted = map[int32]bool{}
		for id := range s.Brokers {
			t.restarted[id] = false
		}
	}
	for id, was := range t.restarted {
		t.restarted[id] = was || symptoms[id] >= disconnected
	}
}

// Restarted divides the brokers of the baseline into those that have since been down or disconnected, and the others.
func (t *Tracker) Restarted() (restarted, others []int32) {
	for _, id := range slices.Sorted(maps.Keys(t.restarted)) {
		if t.restarted[id] {
			restarted = append(restarted, id)
		} else {
			others = append(others, id)
		}
	}
	return restarted, others
}

// updatePartitions returns the partitions that have elected a leader, and for each broker those that miss it.
func (t *Tracker) updatePartitions(s State) (elected []Partition, missing map[int32][]Partition) {
	known, missing := t.partitions, map[int32][]Partition{}
	t.partitions = make(map[Partition]*partition, len(s.Partitions))
	for key, now := range s.Partitions {
		p := known[key]
		if p == nil {
			p = &partition{Replicas: now, lastLeader: now.Leader}
		}
		t.partitions[key] = p
		if now.Epoch >= p.Epoch { // otherwise the broker that responded has stale metadata
			if now.Leader >= 0 && (now.Leader != p.Leader || now.Epoch > p.Epoch) {
				elected, p.lastLeader = append(elected, key), now.Leader
			}
			p.Replicas = now
		}
		var synced []int32
		for _, id := range p.Assigned {
			inSync := slices.Contains(p.ISR, id) && (p.Leader >= 0 || id != p.lastLeader)
			if inSync || slices.Contains(p.synced, id) {
				synced = append(synced, id)
				if !inSync {
					missing[id] = append(missing[id], key)
				}
			}
		}
		p.synced = synced
	}
	return elected, missing
}

// symptoms returns the most severe symptom of each broker that has one.
func (t *Tracker) symptoms(s State, missing map[int32][]Partition) map[int32]symptom {
	found := map[int32]symptom{}
	for id := range missing {
		found[id] = outOfSync
	}
	for id, b := range s.Brokers {
		before, known := t.last.Brokers[id]
		switch {
		case !known:
		case !b.Listed && len(missing[id]) == 0 && s.At-b.RespondedAt > removalTime:
		case !b.Listed || !b.Responds:
			found[id] = down
		case b.Disconnects > before.Disconnects:
			found[id] = disconnected
		}
	}
	return found
}

// find returns the latest incident that matches, or nil.
func (t *Tracker) find(match func(*incident) bool) *incident {
	for _, in := range slices.Backward(t.incidents) {
		if match(in) {
			return in
		}
	}
	return nil
}

// begin adds an incident that began after the given time, when the cluster was last seen without it.
func (t *Tracker) begin(after time.Duration) *incident {
	t.begun = max(after, t.begun+1)
	in := &incident{begin: t.begun, brokers: map[int32]string{}, topics: map[string]bool{}, shrunk: map[Partition]bool{}}
	t.incidents = append(t.incidents, in)
	return in
}

func (in *incident) event() report.Event {
	e := report.Event{Kind: report.KindIncident, TNs: int64(in.begin), EndNs: int64(in.end)}
	var ids, addrs, details []string
	for _, id := range slices.Sorted(maps.Keys(in.brokers)) {
		ids, addrs = append(ids, fmt.Sprint(id)), append(addrs, cmp.Or(in.brokers[id], "address unknown"))
	}
	switch len(ids) {
	case 0:
		e.Name, e.Target = "leader change", text.Abridge(slices.Sorted(maps.Keys(in.topics)), 3, ", ")
	case 1:
		e.Name, e.Target = fmt.Sprintf("broker %s %s", ids[0], in.worst), addrs[0]
	default:
		e.Name, e.Target = fmt.Sprintf("brokers %s %s", strings.Join(ids, ", "), in.worst), text.Abridge(addrs, 3, ", ")
	}
	if in.elections > 0 {
		details = append(details, text.Plural(in.elections, "leader election"))
	}
	if len(in.shrunk) > 0 {
		details = append(details, text.Plural(len(in.shrunk), "partition")+" lost an in-sync replica")
	}
	e.Detail = strings.Join(details, ", ")
	return e
}
