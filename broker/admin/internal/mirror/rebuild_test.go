package mirror

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

func TestSiblingName(t *testing.T) {
	name := siblingName(strings.Repeat("x", 249), topicID{1})
	if len(name) > 249 || (selection{"*"}).includes(name) || name == siblingName(strings.Repeat("x", 249), topicID{2}) {
		t.Error(name)
	}
	if want := "__streambus_mirror_old." + strings.Repeat("x", 200) + ".AQAAAAAAAAAAAAAAAAAAAA"; name != want {
		t.Errorf("brokers would not recognize %s", name)
	}
}

// An old copy is deleted only when nothing suggests that it has records of its own.
func TestSupersedes(t *testing.T) {
	endingAt := func(end int64) *side {
		return &side{id: topicID{1}, logs: []partitionLog{{route: route{partitionID: partitionID{"t", 0}}, end: end}},
			settings: settings{"cleanup.policy": {value: "compact"}}}
	}
	for name, c := range map[string]struct {
		source, target int64
		unproven       bool
		sourceID       string
		ready, kept    bool
	}{
		"caught up":            {source: 20, target: 20, ready: true},
		"behind the old copy":  {source: 20, target: 9},
		"in its grace period":  {source: 20, target: 20, unproven: true},
		"the source is short":  {source: 9, target: 9, kept: true},
		"the source is others": {source: 20, target: 20, sourceID: "other", kept: true},
	} {
		s := newState()
		now := &topic{name: "t", source: endingAt(c.source), target: endingAt(c.target), record: &topicRecord{SourceID: c.sourceID}}
		s.copies[copyKey(partitionID{"t", 0})] = copyRecord{TargetID: now.target.id.String(), Proven: !c.unproven}
		if ready, err := s.supersedes(now, oldCopy{}, endingAt(10)); ready != c.ready || permanent(err) != c.kept {
			t.Errorf("%s: %t, %v", name, ready, err)
		}
	}
}

// A takeover fails on a copy that has crossed a gap without a passed audit, and mentions one that was never audited.
func TestFailoverReportsDoubtfulCopies(t *testing.T) {
	id := partitionID{"t", 0}
	now := &topic{name: "t", target: &side{logs: []partitionLog{{route: route{partitionID: id}}},
		settings: settings{"cleanup.policy": {value: "compact"}}}}
	for name, c := range map[string]struct {
		record         *copyRecord
		defect, doubts bool
	}{
		"proven":              {record: &copyRecord{Proven: true}},
		"stale":               {record: &copyRecord{Stale: "why"}, defect: true},
		"in its grace period": {record: &copyRecord{}, defect: true},
		"never audited":       {doubts: true},
	} {
		s := newState()
		if c.record != nil {
			s.copies[copyKey(id)] = *c.record
		}
		defects, rows := knownDefects(s, now), fmt.Sprint(uncertainties(s, now, time.Time{}))
		if (len(defects) > 0) != c.defect || strings.Contains(rows, "no audit") != c.doubts {
			t.Errorf("%s: %v, %s", name, defects, rows)
		}
	}
}
