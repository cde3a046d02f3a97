package runner

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/wire/client"
)

// A run that lacks a permission ends before it sends anything, and names the ACL that it needs.
func TestMissingACLs(t *testing.T) {
	t.Parallel()
	bubble(t, func(t *testing.T) {
		allow := func(kind kmsg.ACLResourceType, operations ...kmsg.ACLOperation) (list []kfake.ACL) {
			for _, op := range operations {
				list = append(list, kfake.ACL{Resource: kind, Name: "*", Pattern: kmsg.ACLResourcePatternTypeLiteral,
					Operation: op, Allow: true})
			}
			return list
		}
		also := func(list []kfake.ACL, kind kmsg.ACLResourceType, operations ...kmsg.ACLOperation) []kfake.ACL {
			return append(slices.Clone(list), allow(kind, operations...)...)
		}
		write := allow(kmsg.ACLResourceTypeTopic, kmsg.ACLOperationCreate, kmsg.ACLOperationDescribe, kmsg.ACLOperationWrite)
		read := also(write, kmsg.ACLResourceTypeTopic, kmsg.ACLOperationRead)
		group := also(read, kmsg.ACLResourceTypeGroup, kmsg.ACLOperationRead)
		c := fake(t, kfake.EnableSASL(), kfake.EnableACLs(), kfake.SeedTopics(1, "orders"),
			kfake.User("PLAIN", "nobody", "secret"),
			kfake.User("PLAIN", "writer", "secret", write...),
			kfake.User("PLAIN", "load", "secret", read...),
			kfake.User("PLAIN", "member", "secret", group...))
		for _, run := range []struct {
			user, why string
			code      plan.ExitCode
			flows     func(*plan.Scenario)
		}{
			{"nobody", "TOPIC_AUTHORIZATION_FAILED", plan.ExitUnreachable, nil},
			{"writer", "do not let this run read topic orders", plan.ExitUnreachable, nil},
			{"load", "", plan.ExitPass, nil},
			{"load", "GROUP_AUTHORIZATION_FAILED", plan.ExitUnreachable, withGroup(1)},
			{"member", "TRANSACTIONAL_ID_AUTHORIZATION_FAILED", plan.ExitUnreachable, processed(0)},
		} {
			p := load(func(sc *plan.Scenario) {
				sc.Produce[0].Topic.Name = "orders"
				if run.flows != nil {
					run.flows(sc)
				}
				sc.Stages = []plan.Stage{{Kind: "hold", Name: "steady", Duration: 200 * time.Millisecond, From: 1000, To: 1000}}
			})
			res := Run(t.Context(), p,
				options(c, Options{Security: client.Security{Mechanism: "PLAIN", User: run.user, Password: "secret"}, Note: t.Logf}))
			expect(t, res, run.code)
			reasons := strings.Join(res.Verdict.Reasons, "\n")
			if run.code != plan.ExitPass && (!strings.Contains(reasons, run.why) || strings.Contains(reasons+res.Verdict.Meaning, "reached") ||
				!strings.Contains(reasons, "acl create --allow "+run.user)) {
				t.Errorf("%s: the reasons do not say %q, or not what allows it:\n%s", run.user, run.why, reasons)
			}
			for _, s := range res.Scenarios {
				if run.code != plan.ExitPass && s.Ran {
					t.Errorf("%s: load was sent", run.user)
				}
			}
		}
	})
}
