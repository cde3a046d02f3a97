package mirror

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/streambus/streambus/internal/text"
)

// Row is the progress of one topic.
type Row struct {
	Topic      string
	Partitions int
	Records    int64 // replicated by this process
	Lag        int64 // offsets; a partition whose lag is unknown counts as at least 1
	LagUnknown bool
	Groups     int
	Err        error // why the topic, or one of its partitions, is not being replicated

	CaughtUp time.Time // when every partition last had all of the source's records; zero if one has not had them
}

// Status says how far the target is from being able to take over.
type Status struct {
	Rows            []Row
	OffsetsCaughtUp time.Time // when the committed offsets of all groups were last mirrored
	MissingUsers    int       // -1 if unknown
	DeletedTopics   int       // whose copies the target keeps
	Differences     []Check   // those that lag does not explain, and that no waiver covers
}

// progress collects what rounds find for the goroutine that shows it.
type progress struct {
	mu      sync.Mutex
	topics  []topic        // copies, because the round goes on changing its own
	groups  map[string]int // by topic
	notes   []string
	byTopic map[string][]string // notes that may concern thousands of topics, and those topics
	seen    map[string]bool
	status  Status

	recorded map[string]bool // topics whose currency is in the state
}

// update changes the status.
func (p *progress) update(change func(*Status)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change(&p.status)
}

// maxSeen bounds the memory for notes that are not repeated.
const maxSeen = 100_000

// isNew reports whether a note has not been made before. The caller holds mu.
func (p *progress) isNew(text string) bool {
	if p.seen[text] {
		return false
	}
	if p.seen == nil || len(p.seen) >= maxSeen {
		p.seen = map[string]bool{}
	}
	p.seen[text] = true
	return true
}

// note tells the operator something, once.
func (p *progress) note(text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.isNew(text) {
		p.notes = append(p.notes, text)
	}
}

// noteTopic is note for a text that is shown in one line for all its topics.
func (p *progress) noteTopic(topic, text string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.byTopic == nil {
		p.byTopic = map[string][]string{}
	}
	if p.isNew(topic + ": " + text) {
		p.byTopic[text] = append(p.byTopic[text], topic)
	}
}

func (p *progress) takeNotes() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	notes := p.notes
	for _, note := range slices.Sorted(maps.Keys(p.byTopic)) {
		noun := "topic"
		if len(p.byTopic[note]) > 1 {
			noun = "topics"
		}
		notes = append(notes, fmt.Sprintf("%s %s: %s", noun, text.Abridge(p.byTopic[note], 5, ", "), note))
	}
	p.notes, p.byTopic = nil, nil
	return notes
}

func (p *progress) publish(s *snapshot) {
	clone := func(s *side) *side {
		if s == nil {
			return &side{}
		}
		return &side{logs: slices.Clone(s.logs)}
	}
	topics := []topic{}
	for _, t := range s.topics {
		if t.action != actionNone && t.action != actionSkip {
			topics = append(topics, topic{name: t.name, source: clone(t.source), target: clone(t.target), action: t.action, err: t.err})
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.topics = topics
}

func (p *progress) publishRecorded(topics []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.recorded = map[string]bool{}
	for _, name := range topics {
		p.recorded[name] = true
	}
}

// statusWith returns the status with some rows. A topic has not caught up until a failover could know that.
func (p *progress) statusWith(rows []Row) Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.status
	s.Rows = slices.Clone(rows)
	for i, r := range rows {
		if !p.recorded[r.Topic] {
			s.Rows[i].CaughtUp = time.Time{}
		}
	}
	return s
}

func (p *progress) publishGroups(groups []*group) {
	counts := map[string]int{}
	for _, g := range groups {
		for i, at := range g.positions {
			if i == 0 || g.positions[i-1].topic != at.topic {
				counts[at.topic]++
			}
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.groups = counts
}

// rows combines the last snapshot with the streams. It returns nil before the first snapshot.
func (p *progress) rows(streams *replicator) []Row {
	p.mu.Lock()
	topics, groups := p.topics, p.groups
	p.mu.Unlock()
	if topics == nil {
		return nil
	}
	rows := make([]Row, len(topics))
	for i := range topics {
		t := &topics[i]
		r := Row{
			Topic: t.name, Partitions: len(t.source.logs), Records: streams.replicated(t.name), Groups: groups[t.name],
			LagUnknown: t.action != actionFollow, Err: streams.errorOf(t),
		}
		for j, source := range t.source.logs {
			s, end := streams.state(source.partitionID), source.start
			if j == 0 || s.caughtUp.Before(r.CaughtUp) {
				r.CaughtUp = s.caughtUp
			}
			if j < len(t.target.logs) {
				end = max(end, t.target.logs[j].end)
			}
			lag := max(source.end, s.highWatermark) - max(end, s.written)
			if !s.confirmed {
				lag, r.LagUnknown = max(lag, 1), true
			}
			r.Lag += max(lag, 0)
		}
		if r.LagUnknown {
			r.Lag = max(r.Lag, 1)
		}
		rows[i] = r
	}
	return rows
}
