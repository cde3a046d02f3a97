//go:build e2e

package security

import (
	"fmt"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// 10,000 ACLs created in one request survive kill -9.
func TestACLsSurviveKill9(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	list := func(b *harness.Process) int {
		filter := kadm.NewACLs().AnyResource().ResourcePatternType(kadm.ACLPatternAny).Operations().Allow().Deny().AllowHosts().DenyHosts()
		found, err := kadm.NewClient(harness.Client(t, b.Endpoint)).DescribeACLs(harness.Context(t), filter)
		if err != nil || len(found) == 0 {
			t.Fatal(found, err)
		}
		n := 0
		for _, f := range found {
			n += len(f.Described)
		}
		return n
	}
	b := harness.SpawnBroker(t, dir, "PLAINTEXT://127.0.0.1:0", harness.EnforceACLs, "super.users=User:ANONYMOUS")
	b.WaitReady()
	req := kmsg.NewPtrCreateACLsRequest()
	for i := range 10_000 {
		one := kmsg.NewCreateACLsRequestCreation()
		one.ResourceType, one.ResourceName, one.ResourcePatternType = kmsg.ACLResourceTypeTopic, fmt.Sprint("topic-", i),
			kmsg.ACLResourcePatternTypeLiteral
		one.Principal, one.Host, one.Operation, one.PermissionType = fmt.Sprint("User:", i%100), "*",
			kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
		req.Creations = append(req.Creations, one)
	}
	if resp, err := req.RequestWith(harness.Context(t), harness.Client(t, b.Endpoint)); err != nil ||
		len(resp.Results) != len(req.Creations) || resp.Results[0].ErrorCode != 0 {
		t.Fatal(err)
	}
	b.Kill()
	b = harness.SpawnBroker(t, dir, "PLAINTEXT://127.0.0.1:0", harness.EnforceACLs, "super.users=User:ANONYMOUS")
	b.WaitReady()
	if n := list(b); n != len(req.Creations) {
		t.Errorf("%d ACLs are left", n)
	}
}
