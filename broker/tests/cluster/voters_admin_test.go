package cluster

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
)

// TestOperatorMovesVotes has brokers 1 to 3 in three racks, and broker 4 in the rack of broker 1.
func TestOperatorMovesVotes(t *testing.T) {
	t.Parallel()
	c := harness.StartCluster(t)
	fourth := harness.Start(t, harness.MemDir(t), append(c.Members.Settings(harness.NewMember(t, 4)), "broker.rack=rack-1")...)
	ctx, a := harness.Within(t, 2*harness.Timeout), harness.Connect(t, c.Brokers[1].Endpoint)
	votersOf := func(all []admin.QuorumMember) (ids []int32) {
		for _, m := range all {
			if m.Role != "observer" {
				ids = append(ids, m.ID)
			}
		}
		return ids
	}
	testenv.Eventually(t, "broker 4 observes", func() bool {
		all, _ := a.Voters(ctx)
		return len(all) == 4 && all[3].Lag == 0 && all[3].State == "here" && slices.Equal(votersOf(all), []int32{1, 2, 3})
	})
	for _, step := range []struct {
		name    string
		do      func() ([]admin.QuorumMember, error)
		want    []int32
		refusal string
	}{
		{"add 4", func() ([]admin.QuorumMember, error) { return a.AddVoter(ctx, 4) }, []int32{2, 3, 4}, ""},
		{"add 4 again", func() ([]admin.QuorumMember, error) { return a.AddVoter(ctx, 4) }, []int32{2, 3, 4}, ""},
		{"remove 2", func() ([]admin.QuorumMember, error) { return a.RemoveVoter(ctx, 2) }, []int32{2, 3, 4}, "rack"},
		{"move 3 1", func() ([]admin.QuorumMember, error) { return a.MoveVoter(ctx, 3, 1) }, []int32{2, 3, 4},
			"rack-1 would hold a majority"},
		{"remove 4", func() ([]admin.QuorumMember, error) { return a.RemoveVoter(ctx, 4) }, []int32{1, 2, 3}, ""},
		{"move 1 4", func() ([]admin.QuorumMember, error) { return a.MoveVoter(ctx, 1, 4) }, []int32{2, 3, 4}, ""},
	} {
		all, err := step.do()
		if (err != nil) != (step.refusal != "") || err != nil && !strings.Contains(err.Error(), step.refusal) {
			t.Fatalf("%s: %v, want %q", step.name, err, step.refusal)
		}
		if err != nil {
			all, err = a.Voters(ctx)
		}
		if got := votersOf(all); err != nil || !slices.Equal(got, step.want) {
			t.Fatalf("%s: voters %v, want %v (%v)", step.name, got, step.want, err)
		}
	}

	// Any broker may have been the controller. The refused changes of brokers 2 and 3 leave no line.
	logs := fourth.Logs.String()
	for _, b := range c.Brokers {
		logs += b.Logs.String()
	}
	for _, message := range []string{"voter added", "voter removed"} {
		if !regexp.MustCompile(`msg="` + message + `".* audit\.broker=4\b`).MatchString(logs) {
			t.Errorf("no audit line says %q of broker 4", message)
		}
	}
	if line := regexp.MustCompile(`msg="voter (added|removed)".* audit\.broker=[23]\b`).FindString(logs); line != "" {
		t.Errorf("a change that did not happen is audited: %s", line)
	}
}
