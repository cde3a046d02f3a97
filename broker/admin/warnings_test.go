package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/broker/internal/base/problem"
)

// nodesOf makes brokers 1, 2, … from their racks. An upper-case rack marks a voter, and a trailing ! a broker that is
// down.
func nodesOf(racks string) (all []Node) {
	for i, text := range strings.Fields(racks) {
		rack, down := strings.CutSuffix(text, "!")
		b := Node{ID: int32(i + 1), Rack: strings.ToLower(rack), Votes: rack != strings.ToLower(rack), State: "here", Controller: i == 0}
		if down {
			b.State = "away"
		}
		all = append(all, b)
	}
	return all
}

// checkWarnings requires one warning for each element of want, containing it.
func checkWarnings(t *testing.T, name string, got, want []string) {
	t.Helper()
	ok := len(got) == len(want)
	for i := 0; ok && i < len(want); i++ {
		ok = strings.Contains(got[i], want[i])
	}
	if !ok {
		t.Errorf("%s:\n got %q\nwant %q", name, got, want)
	}
}

func TestQuorumWarnings(t *testing.T) {
	t.Parallel()
	for racks, want := range map[string][]string{
		"A B C a":     nil,
		"A A A":       nil,
		"A b":         nil,
		"A A B b c c": {"Rack a holds 2 of 3 quorum voters (brokers 1, 2): if it fails, no leader can be elected and the metadata cannot change. `streambus cluster voters move 2 5`"},
		"A A B b":     {"start a broker in a third rack"},
		"A A B c!":    {"start a broker in a third rack"},
		"A B C! a c":  {"Quorum voter 3 is down: 2 of 3 voters are left, and the metadata quorum needs 2. `streambus cluster voters move 3 5`"},
		"A B! C! c":   {"Quorum voters 2, 3 are down: 1 of 3"},
	} {
		checkWarnings(t, racks, quorumWarnings(nodesOf(racks)), want)
	}
	if got := quorumWarnings(nodesOf("A B C! a")); strings.Contains(got[0], "move") {
		t.Errorf("advises a move that gives rack a the majority: %s", got)
	}
}

func TestCheckMove(t *testing.T) {
	t.Parallel()
	v := quorumView{brokers: nodesOf("A B C a b")}
	for _, b := range v.brokers {
		to := &v.Observers
		if b.Votes {
			to = &v.CurrentVoters
		}
		*to = append(*to, kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: b.ID})
	}
	for move, want := range map[[2]int32]string{
		{1, 4}: "", {4, 1}: "", {1, 5}: "rack b would hold a majority", {1, 1}: "named twice",
		{1, 2}: "2 is a voter already", {4, 5}: "4 is not a voter", {1, 9}: "9 is not a member",
	} {
		if err := v.checkMove(move[0], move[1]); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%v: %v, want %q", move, err, want)
		}
	}
}

// TestLagWarnings checks that only a broker with observed progress is said to catch up, and that a replica being added
// is not reported.
func TestLagWarnings(t *testing.T) {
	t.Parallel()
	const out = "Broker 3 is out of the ISR of partition t-0: "
	for name, c := range map[string]struct {
		topic, racks, minISR, throttled string
		adding, offline                 []int32
		heard                           probeResult
		progress                        progress
		want                            []string
	}{
		"catching up": {progress: advancing, want: []string{out + "it is catching up"}},
		"cut link":    {progress: stalled, want: []string{out + "it replicated nothing from the leader, broker 1"}},
		"no report":   {want: []string{out + "it did not report"}},
		"full disk":   {heard: probeResult{full: nameList{"3"}}, want: []string{"disk of broker 3 is full", out + "it cannot replicate"}},
		"silent": {heard: probeResult{silent: []Node{{ID: 3}}},
			want: []string{"Broker 3 did not respond", out + "it does not respond"}},
		"demoted": {heard: probeResult{problems: brokerProblems{3: {{Code: problem.Demoted, CaughtUp: true}}}},
			want: []string{out + "it is demoted.", "On broker 3"}},
		"demoted and behind": {heard: probeResult{problems: brokerProblems{3: {{Code: problem.Demoted}}}},
			want: []string{out + "it is demoted, and has not caught up", "On broker 3"}},
		"fenced":        {racks: "a b c!", want: []string{"Broker 3 is down"}},
		"offline":       {offline: []int32{3}, want: []string{out + "its replica is offline"}},
		"throttled":     {throttled: "1:1, 0:3", progress: stalled, want: []string{out + "replication is throttled"}},
		"being added":   {adding: []int32{3}, minISR: "3"},
		"below min ISR": {minISR: "3", want: []string{"t-0 cannot be written with acks=all", out}},
		"internal topic": {topic: "__consumer_offsets", minISR: "3",
			want: []string{"__consumer_offsets-0 is below min ISR: the consumer groups", "out of the ISR"}},
	} {
		if c.topic == "" {
			c.topic = "t"
		}
		if c.racks == "" {
			c.racks = "a b c"
		}
		all := []kmsg.MetadataResponseTopic{{Topic: &c.topic, Partitions: []kmsg.MetadataResponseTopicPartition{
			{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, OfflineReplicas: c.offline},
		}}}
		o, running := Overview{Brokers: nodesOf(c.racks)}, map[partitionKey]reassignment{{c.topic, 0}: {adding: c.adding}}
		o.count(all, running)
		f := diagnose(&o, all, running, map[string]map[string]string{c.topic: {minISR: c.minISR, throttledReplicas: c.throttled}})
		f.probeResult = c.heard
		for i := range f.laggards {
			f.laggards[i].progress = c.progress
		}
		checkWarnings(t, name, f.warnings(&o), c.want)
		if behind := o.Brokers[2].Behind; behind != 1-len(c.adding) {
			t.Errorf("%s: %d replicas behind", name, behind)
		}
	}
}
