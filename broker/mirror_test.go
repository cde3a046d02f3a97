package broker_test

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/api"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/streambus/streambus/wire"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// TestMirrorBringsRules: the rules about what is copied come along, and whoever mirrors is told what does not.
func TestMirrorBringsRules(t *testing.T) {
	t.Parallel()
	from, to := startLocked(t, memDir(t)), startLocked(t, memDir(t))
	from.user("alice", "wonder")
	ctx := t.Context()
	source, target := connect(t, from.addr), connect(t, to.addr)
	if _, err := source.CreateTopics(ctx, admin.NewTopic{Partitions: 2, Replication: 1}, "orders-eu", "secrets"); err != nil {
		t.Fatal(err)
	}
	rule := func(permission, op, resource, name, pattern string) admin.ACL {
		return admin.ACL{Principal: "User:alice", Host: "*", Permission: permission, Operation: op, Resource: resource, Name: name, Pattern: pattern}
	}
	wanted := []admin.ACL{
		rule("ALLOW", "READ", "GROUP", "billing", "LITERAL"),
		rule("ALLOW", "ALL", "TOPIC", "orders-", "PREFIXED"),
		rule("DENY", "DELETE", "TOPIC", "orders-eu", "LITERAL"),
	}
	others := []admin.ACL{rule("ALLOW", "ALL", "CLUSTER", "kafka-cluster", "LITERAL"), rule("ALLOW", "READ", "TOPIC", "secrets", "LITERAL")}
	if _, err := source.CreateACLs(ctx, append(others, wanted...)); err != nil {
		t.Fatal(err)
	}
	var notes []string
	o := admin.Mirroring{Topics: []string{"orders-*"}, Rules: true, Until: true, Show: func(_ []admin.MirrorRow, more []string) { notes = append(notes, more...) }}
	if err := target.Mirror(ctx, source, o); err != nil {
		t.Fatal(err)
	}
	got, err := target.ACLs(ctx, admin.ACL{})
	if diff := cmp.Diff(wanted, got); diff != "" || err != nil {
		t.Errorf("%v, (-want +got):\n%s", err, diff)
	}
	for _, want := range []string{"that were brought: 3", "stay there: 2", "passwords: alice"} {
		if !strings.Contains(strings.Join(notes, "\n"), want) {
			t.Errorf("nobody says %q: %q", want, notes)
		}
	}
}

// TestTurnedOverIsNoCopy: a topic that was turned over while others are still copied keeps its records, whatever becomes of the original, and holds
// nobody up.
func TestTurnedOverIsNoCopy(t *testing.T) {
	t.Parallel()
	from, to := start(t, memDir(t)), start(t, memDir(t))
	ctx := within(t, 2*patience)
	source, target := connect(t, from.addr), connect(t, to.addr)
	write := func(topic string) {
		t.Helper()
		if err := from.client().ProduceSync(ctx, &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := source.CreateTopics(ctx, admin.NewTopic{Partitions: 1, Replication: 1}, "moved", "others"); err != nil {
		t.Fatal(err)
	}
	write("moved")
	running, stop := context.WithCancel(ctx)
	ended := make(chan error)
	go func() { ended <- target.Mirror(running, source, admin.Mirroring{}) }()
	defer func() {
		stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	ends := func(topic string) int64 {
		all, _ := to.admin().ListEndOffsets(ctx, topic)
		o, _ := all.Lookup(topic, 0)
		return o.Offset
	}
	testenv.Eventually(t, "copied", func() bool { return ends("moved") == 1 })
	if _, err := target.TurnOver(ctx, source, admin.Mirroring{Topics: []string{"moved"}}); err != nil {
		t.Fatal(err)
	}
	write("moved") // by somebody who was forgotten
	write("others")
	testenv.Eventually(t, "the other topic goes on", func() bool { return ends("others") == 1 })
	var cut kadm.Offsets
	cut.AddOffset("moved", 0, 2, -1)
	if _, err := from.admin().DeleteRecords(ctx, cut); err != nil {
		t.Fatal(err)
	}
	if err := target.Mirror(ctx, source, admin.Mirroring{Until: true}); err != nil {
		t.Fatal(err)
	}
	starts, err := to.admin().ListStartOffsets(ctx, "moved")
	if o, _ := starts.Lookup("moved", 0); err != nil || o.Offset != 0 || ends("moved") != 1 {
		t.Errorf("the topic has [%d, %d), %v", o.Offset, ends("moved"), err)
	}
}

// TestMirrorWritesOnlyToMirrorTopics: the broker refuses another cluster's batches for a topic without mirror.enable.
func TestMirrorWritesOnlyToMirrorTopics(t *testing.T) {
	t.Parallel()
	c := dial(t, start(t, memDir(t)).addr)
	c.create("t", 1)
	req := produceRequest("t", 0, built(-1, 0, 0, "x"))
	req.TransactionalID = []byte(api.MirrorID)
	var resp wire.ProduceResponse
	if c.call(9, req, &resp); resp.Topics[0].Partitions[0].ErrorCode != wire.CodePolicyViolation {
		t.Errorf("%+v", resp)
	}
	if end, _ := c.latest("t"); end != 0 {
		t.Errorf("the log ends at %d", end)
	}
}
