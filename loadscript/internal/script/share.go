package script

import (
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

var shareConsumeTable = &Builtin{
	Name: "share_consume", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildShareConsume,
	Doc: "Consumes a topic as a work queue, with a share group (KIP-932). The members accept each record unless the script makes them " +
		"release it, reject it or crash; the scenario's seed selects the records. The run verifies all_finished() and no_redelivery_after_ack().",
	Example: `share_consume("jobs", group = "workers", members = 8, release = "5%")`,
	Params: []Param{
		{Name: "topic", Type: typeTopic, Doc: "source: a name or a topic(…) that the scenario produces to"},
		{Name: "group", Type: typeName, Doc: "share group; on the cluster, its name has a suffix that is unique to the run", Example: `"workers"`},
		{Name: "members", Type: intRange(1, plan.MaxClients), Default: starlark.MakeInt(1), Doc: "consumers in the group"},
		{Name: "think_time", Type: typeDuration, Default: starlark.String("0s"), Doc: "processing time of each delivery", Example: `"5ms"`},
		{Name: "release", Type: typePercent, Default: starlark.String("0%"), Doc: "deliveries that are released for another attempt"},
		{Name: "reject", Type: typePercent, Default: starlark.String("0%"), Doc: "records that are rejected"},
		{Name: "poison", Type: typePercent, Default: starlark.String("0%"),
			Doc: "records that are released at every delivery, until they reach the delivery limit"},
		{Name: "crash", Type: typePercent, Default: starlark.String("0%"), Example: `"0.01%"`,
			Doc: "deliveries at which the member drops its connections without acknowledging the records that it holds, and restarts"},
		{Name: "acquire", Type: choice("acquire", plan.AcquireChoices), Default: starlark.String("batch_optimized"),
			Doc: "share.acquire.mode: whether a fetch acquires whole batches, or at most max_records", Example: `"record_limit"`},
		{Name: "max_records", Type: intRange(1, 1_000_000), Default: starlark.MakeInt(500), Doc: "max.poll.records: records per fetch"},
		{Name: "delivery_limit", Type: intRange(2, 32767), Default: starlark.MakeInt(5),
			Doc: "share.delivery.count.limit: attempts per record; brokers allow at most 10 by default"},
		{Name: "dead_letter", Type: optional(typeTopic), Default: starlark.None, Example: `"dlq.jobs"`,
			Doc: `topic for records that are rejected or reach the delivery limit; brokers require the prefix "dlq." by default; None: no dead letters`},
		{Name: "order", Type: choice("order", []string{"none", "key"}), Default: starlark.String("none"), Example: `"key"`,
			Doc: `share.delivery.order: "key" delivers the records of each key one at a time, and verifies in_key_order(); StreamBus only`},
		{Name: "isolation", Type: typeIsolation, Default: starlark.String("read_uncommitted"),
			Doc: "share.isolation.level: whether records of open and aborted transactions are delivered"},
		{Name: "config", Type: typeConfig, Default: starlark.NewDict(0),
			Doc: "other group settings", Example: `{"share.record.lock.duration.ms": "15000"}`},
		{Name: "fetch_wait", Type: typeDuration, Default: starlark.String("50ms"), Example: `"100ms"`,
			Doc: "fetch.max.wait.ms; an acknowledgement waits for the member's pending fetch"},
		clientIDParam,
	},
}

func buildShareConsume(c *call) (any, error) {
	fraction := func(param string) float64 { return float64(arg[units.Percent](c, param)) }
	share := &plan.Share{
		Release: fraction("release"), Reject: fraction("reject"), Poison: fraction("poison"), Crash: fraction("crash"),
		Acquire: arg[string](c, "acquire"), MaxRecords: arg[int](c, "max_records"), DeliveryLimit: arg[int](c, "delivery_limit"),
		Config: arg[[]plan.Config](c, "config"), Ordered: arg[string](c, "order") == "key",
	}
	if c.has("dead_letter") {
		t := c.topicOf("dead_letter").Topic
		share.DeadLetter = &t
	}
	f := &plan.Consume{
		Pos: c.pos, Group: arg[string](c, "group"), Members: arg[int](c, "members"),
		ThinkTime: time.Duration(arg[units.Dur](c, "think_time")), Isolation: arg[string](c, "isolation"), Start: "latest",
		Commit: plan.Commit{Kind: "none"}, ClientID: arg[string](c, "client_id"), Fetch: plan.Fetch{MaxWait: c.positive("fetch_wait")},
		Share: share,
	}
	c.consumerDefaults(f)
	return flow{topic: c.topic(), consume: f}, nil
}
