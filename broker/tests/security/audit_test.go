package security

import (
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDestructiveRequestsAreAudited(t *testing.T) {
	t.Parallel()
	b := harness.Start(t, harness.MemDir(t))
	ctx, client := harness.Context(t), b.Client(kgo.ClientID("tool"), kgo.DefaultProduceTopic("orders"))
	adm := kadm.NewClient(client)
	must := func(_ any, err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	audited := func(message, details string) {
		t.Helper()
		b.WantLog(`msg="`+message+`"`, "audit.principal=User:ANONYMOUS", "audit.address=127.0.0.1", "audit.client=tool", details)
	}
	at := func(offset int64) kadm.Offsets { return kadm.Offsets{"orders": {0: {Topic: "orders", At: offset}}} }

	must(adm.CreateTopic(ctx, 1, 1, nil, "orders"))
	audited("topic created", "audit.topic=orders")
	must(client.ProduceSync(ctx, kgo.StringRecord("a"), kgo.StringRecord("b")).First())

	// Failed requests and commits by group members leave no line.
	member := b.Client(kgo.ConsumerGroup("live"), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	harness.ReadValues(t, member, 2)
	must(nil, member.CommitUncommittedOffsets(ctx))
	must(adm.CommitOffsets(ctx, "live", at(0)))
	must(adm.DeleteOffsets(ctx, "live", kadm.TopicsSet{"orders": {0: {}}}))
	must(adm.DeleteGroups(ctx, "live"))
	must(adm.DeleteRecords(ctx, at(99)))
	if logs := b.Logs.String(); strings.Contains(logs, "audit.group=") || strings.Contains(logs, "records deleted") {
		t.Errorf("a change that did not happen is audited:\n%s", logs)
	}
	member.Close()

	must(adm.CommitOffsets(ctx, "billing", at(1)))
	audited("offsets altered", `audit.group=billing audit.offsets="orders-0=1"`)
	must(adm.DeleteOffsets(ctx, "billing", kadm.TopicsSet{"orders": {0: {}}}))
	audited("offsets deleted", "audit.group=billing audit.partitions=orders-0")
	must(adm.DeleteGroup(ctx, "live"))
	audited("group deleted", "audit.group=live")
	must(adm.DeleteRecords(ctx, at(2)))
	audited("records deleted", `audit.topic=orders audit.log_start_offsets="0=2"`)
	must(adm.DeleteTopic(ctx, "orders"))
	audited("topic deleted", "audit.topic=orders")
}
