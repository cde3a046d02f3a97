package runner

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

func TestRefusedTopicIsNotAnUnreachableCluster(t *testing.T) {
	for refusal, want := range map[*kerr.Error]plan.ExitCode{
		kerr.InvalidConfig: plan.ExitConfig, kerr.InvalidReplicationFactor: plan.ExitConfig, kerr.InvalidPartitions: plan.ExitConfig,
		kerr.PolicyViolation: plan.ExitConfig, kerr.UnknownServerError: plan.ExitUnreachable,
	} {
		bubble(t, func(t *testing.T) {
			c := fake(t)
			c.ControlKey(int16(kmsg.CreateTopics), func(r kmsg.Request) (kmsg.Response, error, bool) {
				request := r.(*kmsg.CreateTopicsRequest)
				response := request.ResponseKind().(*kmsg.CreateTopicsResponse)
				response.Topics = []kmsg.CreateTopicsResponseTopic{
					{Topic: request.Topics[0].Topic, ErrorCode: refusal.Code, ErrorMessage: new("the broker's reason")},
				}
				return response, nil, true
			})
			res := Run(t.Context(), load(func(*plan.Scenario) {}), options(c, Options{Note: t.Logf}))
			expect(t, res, want)
			if reasons := strings.Join(res.Verdict.Reasons, "\n"); !strings.Contains(reasons, "the broker's reason") ||
				(want == plan.ExitConfig && strings.Contains(reasons, "reached")) {
				t.Errorf("%s: %s", refusal.Message, reasons)
			}
		})
	}
}

func TestIdleMembersAreNoted(t *testing.T) {
	for partitions, want := range map[int]bool{1: true, 3: false} {
		res := runVirtual(t, load(func(sc *plan.Scenario) {
			sc.Produce[0].Topic.Partitions = partitions
			withGroup(3)(sc)
		}))
		notes := strings.Join(res.Scenarios[0].Notes, "\n")
		if strings.Contains(notes, "idle") != want || (want && !strings.Contains(notes, "2 of the 3 members")) {
			t.Errorf("%d partitions: %s", partitions, notes)
		}
	}
}
