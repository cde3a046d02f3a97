package mirror

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/streambus/streambus/engine/batch"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestPlanOffset(t *testing.T) {
	const none = -1
	for name, c := range map[string]struct {
		source, target                   int64
		claimed                          []int64
		inherited, moved, members, final bool
		want                             offsetAction
	}{
		"new":                             {source: 50, target: none, want: offsetCommit},
		"advanced":                        {source: 50, target: 20, claimed: []int64{20}, want: offsetCommit},
		"killed before the commit":        {source: 60, target: 20, claimed: []int64{20, 50}, want: offsetCommit},
		"killed after the commit":         {source: 60, target: 50, claimed: []int64{20, 50}, want: offsetCommit},
		"rewound on the source":           {source: 15, target: 20, claimed: []int64{20}, want: offsetCommit},
		"deleted on the source":           {source: none, target: 20, claimed: []int64{20}, want: offsetDelete},
		"equal":                           {source: 20, target: 20, claimed: []int64{20}, want: offsetEqual},
		"equal without a claim":           {source: 20, target: 20, want: offsetClaim},
		"beyond the mirrored records":     {source: 101, target: none, want: offsetCommit},
		"at the mirrored records' end":    {source: 101, target: 100, claimed: []int64{100}, want: offsetWait},
		"beyond the source's records":     {source: 101, target: none, final: true, want: offsetCommit},
		"before the target's start":       {source: 7, target: 10, claimed: []int64{10}, want: offsetEqual},
		"consumed on the target":          {source: 20, target: 90, claimed: []int64{20}, want: offsetKeep},
		"rewound on the target":           {source: 20, target: 12, claimed: []int64{20}, want: offsetKeep},
		"consumed on both":                {source: 60, target: 40, claimed: []int64{20}, want: offsetBehind},
		"moved, rewound on the source":    {source: 15, target: 20, claimed: []int64{20}, moved: true, want: offsetKeep},
		"moved, expired on the source":    {source: none, target: 20, claimed: []int64{20}, moved: true, want: offsetKeep},
		"moved, another partition":        {source: 50, target: 20, claimed: []int64{20}, moved: true, want: offsetCommit},
		"members on the target":           {source: 50, target: 20, claimed: []int64{20}, members: true, want: offsetBlocked},
		"stale from an earlier release":   {source: 50, target: 20, inherited: true, want: offsetCommit},
		"moved under an earlier release":  {source: 50, target: 90, inherited: true, want: offsetKeep},
		"committed before it is mirrored": {source: 50, target: 20, want: offsetBehind},
	} {
		p := position{
			source: commit{offset: c.source}, target: commit{offset: c.target}, claimed: c.claimed, inherited: c.inherited,
			sourceStart: 5, targetStart: 10, targetEnd: 100,
		}
		g := group{positions: []position{p}, moved: c.moved, targetMembers: c.members}
		if got := planOffset(p, g.hasMoved(), c.members, c.final); got != c.want {
			t.Errorf("%s: action %d, want %d", name, got, c.want)
		}
		if next := p.next(c.final); !c.final && next.offset > p.targetEnd {
			t.Errorf("%s: offset %d is out of range", name, next.offset)
		}
	}
}

// record applies an entry as the store would.
func record(t *testing.T, s *state, e entry, at time.Time) {
	t.Helper()
	key, err := json.Marshal(e.key)
	value, err2 := json.Marshal(e.value)
	if e.value == nil {
		value = nil
	}
	if err := errors.Join(err, err2, s.apply(key, value, at)); err != nil {
		t.Fatal(err)
	}
}

// TestClaims: wherever two processes are in their commits, neither offset looks like a consumer's.
func TestClaims(t *testing.T) {
	s, id, now := newState(), topicID{1}, time.Now()
	key := offsetsKey("c", "g", "t")
	plan := func(writer string, source int64) groupChange {
		p := position{partitionID: partitionID{"t", 0}, source: commit{offset: source}, target: commit{offset: 5},
			claimed: []int64{5}, targetEnd: 100}
		return planGroup(&group{name: "g", positions: []position{p}},
			map[string]*side{"t": {id: id, logs: make([]partitionLog, 1)}}, "c", writer, false)
	}
	a, b := plan("a", 7), plan("b", 8)
	for i, step := range []struct {
		entry
		after time.Duration
		want  []int64
	}{
		{a.before[0], 0, []int64{5, 7}},
		{b.before[0], 0, []int64{5, 7, 5, 8}},
		{b.after[0], 0, []int64{5, 7, 8}},
		{a.after[0], 0, []int64{8, 7}},
		{a.after[0], 2 * claimOverlap, []int64{7}},
	} {
		record(t, s, step.entry, now.Add(step.after))
		if got := s.claimed(key, id, 0); !slices.Equal(got, step.want) {
			t.Errorf("step %d: claimed %v, want %v", i, got, step.want)
		}
	}
	if got := s.claimed(key, topicID{2}, 0); got != nil {
		t.Errorf("a re-created topic inherits the claims %v", got)
	}
}

var readOrders = acl{
	"User:alice", "*", kmsg.ACLPermissionTypeAllow, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "orders",
	kmsg.ACLResourcePatternTypeLiteral,
}

// stored is the format of StateTopic, which every later release must read.
var stored = [][2]string{
	{`{"kind":"topic","name":"t"}`,
		`{"target_id":"a","source_cluster":"c","source_id":"b","inherited":true,"overrides":["segment.ms"],"diverged":"why"}`},
	{`{"kind":"offsets","cluster":"c","name":"g","topic":"t"}`, `{"writer":"w","target_id":"AQAAAAAAAAAAAAAAAAAAAA","offsets":{"0":[5,7]}}`},
	{`{"kind":"moved","cluster":"c","name":"g"}`, `true`},
	{`{"kind":"acl","cluster":"c","acl":{"principal":"User:alice","host":"*","permission":"ALLOW","operation":"READ","resource":"TOPIC","name":"orders","pattern":"LITERAL"}}`, `"revoked"`},
	{`{"kind":"of a later release"}`, `[]`},
}

func TestStateFormat(t *testing.T) {
	s := newState()
	for _, r := range stored {
		if err := s.apply([]byte(r[0]), []byte(r[1]), time.Time{}); err != nil {
			t.Fatal(err)
		}
	}
	got := fmt.Sprint(s.topics[topicKey("t")], s.claimed(offsetsKey("c", "g", "t"), topicID{1}, 0), s.moved[movedKey("c", "g")],
		s.aclsOf("c"), s.aclsOf("other"))
	if want := "{a c b true [segment.ms] why false [] false " + fmt.Sprint(deletion{}) + " map[] [] []} [5 7] true map[ALLOW User:alice READ on TOPIC orders:revoked] map[]"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

func FuzzState(f *testing.F) {
	for _, r := range stored {
		f.Add([]byte(r[0]), []byte(r[1]))
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := newState()
		if s.apply(key, value, time.Time{}) != nil {
			return
		}
		if err := s.apply(key, nil, time.Time{}); err != nil || len(s.topics)+len(s.claims)+len(s.moved)+len(s.acls) > 0 {
			t.Errorf("a tombstone leaves %+v, %v", s, err)
		}
	})
}

func TestPlanACLs(t *testing.T) {
	for _, c := range []struct {
		source, target bool
		before, after  aclStatus
		want           string
	}{
		{true, false, "", "", "create"},
		{true, true, "", aclMirrored, "equal"},
		{true, false, aclMirrored, aclRevoked, "revoked"},
		{true, false, aclRevoked, aclRevoked, "revoked"},
		{true, true, aclRevoked, aclMirrored, "equal"},
		{false, true, aclMirrored, aclMirrored, "delete"},
		{false, true, "", "", "target only"},
		{false, false, aclRevoked, "", ""},
	} {
		has := func(yes bool) map[acl]bool {
			if yes {
				return map[acl]bool{readOrders: true}
			}
			return nil
		}
		state := map[acl]aclStatus{readOrders: c.before}
		p := planACLs(has(c.source), has(c.target), state, func(acl) bool { return true })
		maps.Copy(state, p.statuses)
		got := strings.Repeat("create", len(p.create)) + strings.Repeat("delete", len(p.delete)) + strings.Repeat("equal", len(p.equal)) +
			strings.Repeat("revoked", len(p.revoked)) + strings.Repeat("target only", len(p.targetOnly))
		if got != c.want || state[readOrders] != c.after {
			t.Errorf("%+v: %s, and then %q", c, got, state[readOrders])
		}
	}
}

func TestSelection(t *testing.T) {
	for topic, want := range map[string][2]bool{
		"orders": {true, true}, "_schemas": {false, true}, "__consumer_offsets": {false, false}, StateTopic: {false, false},
	} {
		if got := [2]bool{selection{}.includes(topic), selection{"*"}.includes(topic)}; got != want {
			t.Errorf("%s by default and by *: %v, want %v", topic, got, want)
		}
	}
	prefixed := readOrders
	prefixed.Pattern = kmsg.ACLResourcePatternTypePrefixed
	for pattern, want := range map[string]bool{"orders-eu": true, "ord*": true, "ord?rs-eu": true, "orders-*": true,
		"ord": false, "pay*": false} {
		if got := (selection{pattern}).covers(prefixed); got != want {
			t.Errorf("%s is covered by the prefix orders: %t", pattern, got)
		}
	}
}

// TestPlanSettingsOfOldKafka covers what the scenarios' sources cannot have.
func TestPlanSettingsOfOldKafka(t *testing.T) {
	const unlimited = "9223372036854775807"
	source := settings{
		timestampDifference: {unlimited, false}, "message.format.version": {"2.8", true}, "remote.storage.enable": {"true", true},
		"cleanup.policy": {"delete,compact", false}, "flush.messages": {unlimited, false},
		"leader.replication.throttled.replicas": {"0:1", true},
	}
	target := settings{
		"message.timestamp.after.max.ms": {"3600000", false}, "message.timestamp.before.max.ms": {unlimited, false},
		"remote.storage.enable": {"false", false}, "cleanup.policy": {"compact,delete", false}, "flush.messages": {"1", false},
		"leader.replication.throttled.replicas": {"", false},
	}
	got := fmt.Sprint(planSettings(source.translated(), target, nil))
	if want := "{map[default.message.timestamp.after.max.ms:" + unlimited +
		"] [] [] [remote.storage.enable=true]}"; got != want {
		t.Errorf("got %s\nwant %s", got, want)
	}
}

// batchAt has one record for each letter.
func batchAt(base batch.Offset, letters string) batch.Batch {
	var b batch.Builder
	for _, letter := range []byte(letters) {
		b.Add(time.UnixMilli(1), nil, []byte{letter})
	}
	out := b.Batch()
	out.Stamp(base, 0)
	return out
}

func TestTailMatches(t *testing.T) {
	for name, c := range map[string]struct {
		source, target   batch.Batch
		plain, compacted bool
	}{
		"the same":               {batchAt(8, "ab"), batchAt(8, "ab"), true, true},
		"other records":          {batchAt(8, "ab"), batchAt(8, "ax"), false, false},
		"other bounds":           {batchAt(9, "bc"), batchAt(8, "ab"), false, false},
		"gone on the source":     {batchAt(12, "z"), batchAt(8, "ab"), false, true},
		"a gap on both":          {nil, batch.Placeholder(9), true, true},
		"a record where none is": {batchAt(9, "b"), batch.Placeholder(9), false, false},
	} {
		last := tail{offset: 9, source: c.source, target: c.target}
		if last.matches(false) != c.plain || last.matches(true) != c.compacted {
			t.Errorf("%s: %t, and %t if compacted", name, last.matches(false), last.matches(true))
		}
	}
}

func TestEmptyFetchIsNoEvidence(t *testing.T) {
	if !(tail{target: batchAt(0, "a")}).inconclusive() || (tail{target: batch.Placeholder(0)}).inconclusive() {
		t.Error("only a placeholder explains that the source returns nothing")
	}
}

func TestCutChunk(t *testing.T) {
	whole := slices.Concat(batchAt(8, "ab"), batchAt(20, "c"))
	c, err := cutChunk(slices.Concat(whole, batchAt(21, "d")[:40]), 9)
	if err != nil || len(c.batches) != len(whole) || c.base != 8 || c.next != 21 || c.records != 3 || !c.gaps {
		t.Errorf("%+v, %v", c, err)
	}
	for offset, gaps := range map[int64]bool{7: true, 8: false, 9: false} {
		if c, _ := cutChunk(slices.Concat(batchAt(8, "ab"), batchAt(10, "c")), offset); c.gaps != gaps {
			t.Errorf("from offset %d: %+v", offset, c)
		}
	}
	if c, _ := cutChunk(batch.Placeholder(8), 8); !c.gaps {
		t.Errorf("an emptied batch: %+v", c)
	}
	old := batchAt(0, "a")[:34] // a message of format 1 may be shorter than a batch header
	old[16] = 1
	if _, err := cutChunk(old, 0); !errors.Is(err, errOldFormat) || !permanent(err) {
		t.Errorf("an old format: %v", err)
	}
}

func FuzzCutChunk(f *testing.F) {
	f.Add([]byte(slices.Concat(batchAt(8, "ab"), batchAt(20, "c"))), int64(9))
	f.Fuzz(func(t *testing.T, fetched []byte, offset int64) {
		if c, err := cutChunk(fetched, offset); err == nil && (c.next < offset || len(c.batches) > len(fetched)) {
			t.Errorf("%+v", c)
		}
	})
}
