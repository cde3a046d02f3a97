package groups

import (
	"errors"
	"strings"
	"testing"

	"github.com/streambus/streambus/broker/brokertest"
	"github.com/streambus/streambus/broker/internal/testsupport/harness"
	"github.com/streambus/streambus/tools/testenv"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The controller refuses a dead-letter topic that can never work, whichever broker coordinates the group, and the
// coordinator reports one that may.
func TestShareDeadLetterSetting(t *testing.T) {
	testenv.RealTime(t)
	t.Parallel()
	c := brokertest.Start(t, brokertest.Brokers(3), spreadCoordinators, brokertest.Topic("jobs", 1))
	cl := harness.QuickClient(t.Context(), t, c.Addrs())
	defer cl.Close()
	adm := kadm.NewClient(cl)
	if _, err := adm.CreateTopic(t.Context(), 1, -1, map[string]*string{"errors.deadletterqueue.group.enable": new("true")},
		"dlq.jobs"); err != nil {
		t.Fatal(err)
	}
	consume := func(group, topic string) {
		req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: group, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}}}}}
		testenv.Eventually(t, "the group has a position", func() bool {
			resp, err := req.RequestWith(t.Context(), cl)
			return err == nil && resp.ErrorCode == 0 && resp.Topics[0].Partitions[0].ErrorCode == 0
		})
	}
	// refused tries both APIs. A coordinator that is moving refuses nothing, so it only validates, and may try again.
	refused := func(group, topic, reason string) {
		const key = "errors.deadletterqueue.topic.name"
		incremental := &kmsg.IncrementalAlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &topic}}}}}
		whole := &kmsg.AlterConfigsRequest{ValidateOnly: true, Resources: []kmsg.AlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
			Configs: []kmsg.AlterConfigsRequestResourceConfig{{Name: key, Value: &topic}}}}}
		is := func(code int16, message *string) bool {
			return errors.Is(kerr.ErrorForCode(code), kerr.InvalidConfig) && strings.Contains(*message, reason)
		}
		testenv.Eventually(t, topic+" is refused for "+group, func() bool {
			a, errA := incremental.RequestWith(t.Context(), cl)
			b, errB := whole.RequestWith(t.Context(), cl)
			return errA == nil && errB == nil && is(a.Resources[0].ErrorCode, a.Resources[0].ErrorMessage) &&
				is(b.Resources[0].ErrorCode, b.Resources[0].ErrorMessage)
		})
	}
	for _, group := range []string{"a", "b", "c"} { // one for each partition of __consumer_offsets
		consume(group, "dlq.jobs")
		refused(group, "dlq.jobs", "consumes only that topic")
	}
	if _, err := adm.CreateTopic(t.Context(), 1, -1, nil, "dlq.a.b"); err != nil {
		t.Fatal(err)
	}
	refused("a", "dlq.a_b", "cannot be created")

	consume("a", "jobs")
	harness.ConfigureShareGroup(t, cl, "a", "errors.deadletterqueue.topic.name=dlq.jobs")
	harness.ConfigureShareGroup(t, cl, "new", "errors.deadletterqueue.topic.name=dlq.later")
	for _, want := range []string{"group=a dead_letter_topic=dlq.jobs reason=consumed", "group=new dead_letter_topic=dlq.later reason=missing"} {
		testenv.Eventually(t, "the log has "+want, func() bool { return strings.Contains(c.Logs(), want) })
	}
}
