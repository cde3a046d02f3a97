package script

import (
	"fmt"
	"slices"

	"go.starlark.net/lib/json"
	starlarkmath "go.starlark.net/lib/math"
	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// since is the first version of the language.
const since = "0.1"

// smokeExample is the shortest useful script.
const smokeExample = `scenario("smoke", produce("orders"), rate = "1k/s", duration = "30s")`

// builtins lists every function that a script can call, in documentation order.
var builtins = slices.Concat(scenarioTables, replayTables, stageTables, executorTables, valueTables, entityTables,
	distributionTables, faultTables, invariantTables, checkTables, settingTables)

var clientIDParam = Param{Name: "client_id", Type: optional(typeString), Default: starlark.None, Example: `"checkout"`,
	Doc: "client.id of the flow's clients, which selects their quota; None: a name that starts with loadscript-"}

// scenarioTables define scenarios and their flows.
var scenarioTables = []*Builtin{
	{
		Name: "scenario", Since: since, Max: 1, Effect: true, Example: smokeExample, build: buildScenario,
		Doc: "Declares a load test: its flows and their rate over time. Scenarios run sequentially in declaration order, " +
			"unless beside is set. Define the load with stages, with rate and duration, or with an executor.",
		Rest: &Param{Name: "flows", Type: typeFlow,
			Doc: "produce(…), lifecycle(…), replay(…), consume(…), share_consume(…), process(…), watch(…) and replies(…); produce flows without their own rate share the scenario's rate, evenly or by weight"},
		Params: []Param{
			{Name: "name", Type: typeName, Doc: "unique name, shown in the report", Example: `"spike"`},
			{Name: "stages", Type: optional(typeStages), Default: starlark.None,
				Doc: "the load over time: hold(…), ramp(…), wave(…), steps(…), shape.…"},
			{Name: "rate", Type: optional(typeRate), Default: starlark.None,
				Unit: "records per second, all producers together", Doc: "constant rate, used with duration or with executor = records(…)"},
			{Name: "duration", Type: optional(typeDuration), Default: starlark.None,
				Doc: "length of the load; in a consumer-only scenario, set it without rate"},
			{Name: "executor", Type: optional(typeExecutor), Default: starlark.None,
				Doc: "load without a rate schedule: clients(…), full_speed(…), records(…), find_max_rate(…)"},
			{Name: "arrivals", Type: typeArrivals, Default: starlark.String("uniform"),
				Doc: `spacing of send times: "uniform" is evenly spaced, "poisson" models many independent users`},
			{Name: "start", Type: typeDuration, Default: starlark.String("0s"),
				Doc: "delay between setup and the first record", Example: `"5s"`},
			{Name: "beside", Type: optional(typeName), Default: starlark.None,
				Doc:     "an earlier scenario to run concurrently with; each keeps its own stages, thresholds and start; None: run after the earlier scenarios",
				Example: `"orders"`},
			{Name: "warmup", Type: optional(typeWarmup), Default: starlark.None,
				Doc:     "initial period that is verified but excluded from metrics; or steady(…), which runs before the stages",
				Example: `"10s"`},
			{Name: "faults", Type: typeFaults, SkipBadItems: true, Default: starlark.NewList(nil), Doc: "faults to inject: fault.…"},
			{Name: "cluster", Type: optional(typeCluster), Default: starlark.None,
				Doc: "a cluster that the run starts: local(…); None: --brokers, or one embedded broker"},
			{Name: "verify", Type: typeVerify, Default: starlark.String("auto"),
				Doc: `invariants to verify; "auto": no_loss() with acks = "all", no_duplicates() and in_order() with idempotent producers, exactly_once() with process(…), all_finished() and no_redelivery_after_ack() with share_consume(…), in_key_order() with its order = "key", read_committed() with transactions and a read_committed consumer, and always no_corruption(); []: none`},
			{Name: "thresholds", Type: typeLimits, SkipBadItems: true, Default: starlark.NewList(nil),
				Doc: "pass/fail criteria: strings, threshold(…), trend(…); see `loadscript doc thresholds`"},
			{Name: "targets", Type: typeLimits, SkipBadItems: true, Default: starlark.NewList(nil), Since: "0.10",
				Doc:     "limits on latency that the summary reports as met or missed; unlike thresholds, they never change the exit code",
				Example: `["e2e.latency.p99 < 50ms"]`},
			{Name: "seed", Type: optional(typeCount), Default: starlark.None, Example: "7",
				Doc: "seed for keys, values and Poisson arrivals; each scenario gets its own random values, unless two name the same seed; --seed overrides it; " +
					"None: new keys and values in each run, and the arrivals and faults of seed 1"},
			{Name: "max_in_flight", Type: typeFlight, Default: starlark.String("auto"), Unit: "records",
				Doc: "limit on unacknowledged records in the scenario; records that it delays count as late and are eventually dropped; " +
					"auto allows 50,000 records and 256 MiB, or 32 MiB with a streamed file"},
			{Name: "drain", Type: typeDuration, Default: starlark.String("60s"),
				Doc: "how long consumers may take to catch up after the last stage, and how long verification may make no progress"},
			{Name: "allow_repeated_ids", Type: typeBool, Default: starlark.False, Example: "True",
				Doc: "your application does not deduplicate by what each run repeats (sequences, files, pools, replays, a given seed), so the run need not warn of that"},
		},
	},
	{
		Name: "topic", Since: since, Max: 1, Returns: "a topic, for produce() and consume()", build: buildTopic,
		Doc:     "Defines a topic. The run creates it if it is missing. A plain topic name, without topic(…), uses the broker's defaults.",
		Example: `topic("orders", partitions = 12, replication = 3)`,
		Params: []Param{
			{Name: "name", Type: &argType{name: "string", want: "a topic name", example: `"orders"`,
				unpack: unpackTopicName}, Doc: "topic name"},
			{Name: "partitions", Type: optional(intRange(1, plan.MaxPartitions)), Default: starlark.None,
				Doc: "number of partitions; None: the broker's default", Example: "12"},
			{Name: "replication", Type: optional(intRange(1, 100)), Default: starlark.None,
				Doc: "replication factor; None: 3, or the number of brokers if lower", Example: "3"},
			{Name: "min_insync", Type: optional(intRange(1, 100)), Default: starlark.None,
				Doc: "min.insync.replicas: in-sync replicas required for a write with acks = \"all\"; None: the broker's default", Example: "2"},
			{Name: "config", Type: typeConfig, Default: starlark.NewDict(0), Doc: "other topic configs, by their Kafka names"},
			{Name: "keep", Type: typeBool, Default: starlark.False,
				Doc: "keep the topic after the run; the run deletes only topics that it created"},
		},
	},
	{
		Name: "produce", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildProduce,
		Doc: "Produces records to a topic from one or more producers. The flows of a scenario run concurrently, each at its own rate or " +
			`sharing the scenario's. A threshold can select one topic: "produce.latency.p99{topic=orders} < 50ms".`,
		Example: `produce("orders", producers = 4, value = gen.bytes("1KiB"), key = keys.zipf(100000))`,
		Params: append([]Param{
			{Name: "topic", Type: typeTopics,
				Doc: "destination: a name or a topic(…); a list makes one flow for each topic, and divides rate and weight among them"},
			producerParams[0], // A second positional argument most likely means producers.
			{Name: "value", Type: typeRecordValue, Default: defaultValue, Doc: valueDoc},
			{Name: "key", Type: typeKey, Default: starlark.None,
				Doc: "a generator such as keys.zipf(1000), gen.uuid() or gen.avro(…), a dict or a constant string; None: no key"},
			{Name: "rate", Type: optional(typeRate), Default: starlark.None, Unit: ratesUnit, Doc: ownRateDoc, Example: `"50/s"`},
			weightParam,
		}, producerParams[1:]...),
	},
	{
		Name: "consume", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildConsume,
		Doc: "Consumes records from a topic. A group's members share the partitions; without a group, one consumer reads them all. " +
			"With start_after, or in a scenario without produce(…), consumers begin with a backlog, and consume.catch_up measures how long that takes.",
		Example: `consume("orders", group = "billing", members = 4)`,
		Params: []Param{
			{Name: "topic", Type: typeTopics,
				Doc: "source: a name or a topic(…); a list makes one flow for each topic, and divides rate among them"},
			{Name: "group", Type: optional(typeName), Default: starlark.None,
				Doc: "consumer group; None: one consumer without a group", Example: `"billing"`},
			{Name: "members", Type: intRange(1, plan.MaxClients), Default: starlark.MakeInt(1), Doc: "consumers in the group"},
			{Name: "think_time", Type: typeDuration, Default: starlark.String("0s"),
				Doc: "pause after each record, to simulate a slow application", Example: `"200us"`},
			{Name: "rate", Type: optional(typeRecordRate), Default: starlark.None,
				Unit: "records per second, all members together", Doc: "rate limit; None: unlimited", Example: `"1k/s"`},
			{Name: "commit", Type: typeCommit, Default: starlark.String("auto"),
				Doc:     `when the group commits offsets: "auto" (every 5s), "poll" (after each poll), "none", or an interval such as "1s"`,
				Example: `"1s"`},
			{Name: "isolation", Type: typeIsolation, Default: starlark.String("read_uncommitted"),
				Doc: "isolation.level: whether records of open and aborted transactions are delivered"},
			{Name: "start", Type: typeStart, Default: starlark.String("earliest"),
				Doc: "auto.offset.reset: where a group without committed offsets starts"},
			{Name: "start_after", Type: optional(typeDuration), Default: starlark.None, Example: `"30s"`,
				Doc: "read nothing until this long after the load begins; the flow counts in e2e.latency only once it has caught up; " +
					"None: read from before the load"},
			{Name: "protocol", Type: typeProtocol, Default: starlark.String("classic"),
				Doc: `group.protocol: "classic", or "consumer" for the rebalance protocol of KIP-848`, Example: `"consumer"`},
			{Name: "fetch_min", Type: optional(typeSize), Default: starlark.None,
				Doc: "fetch.min.bytes: data that the broker waits for before it responds; None: 1B", Example: `"64KiB"`},
			{Name: "fetch_max", Type: optional(typeSize), Default: starlark.None,
				Doc: "fetch.max.bytes: limit on a fetch response; None: 50MiB", Example: `"100MiB"`},
			{Name: "fetch_partition_max", Type: optional(typeSize), Default: starlark.None,
				Doc: "max.partition.fetch.bytes: limit per partition in a fetch response; None: 1MiB", Example: `"4MiB"`},
			{Name: "fetch_wait", Type: optional(typeDuration), Default: starlark.None,
				Doc: "fetch.max.wait.ms: how long the broker waits for fetch_min; None: 500ms", Example: `"100ms"`},
			clientIDParam,
			{Name: "latency", Type: choice("latency", []string{"own", "timestamp"}), Default: starlark.String("own"), Since: "0.9", Example: `"timestamp"`,
				Doc: `which records count in e2e.latency: the run's own, or with "timestamp" also those that others write during the run, from their Kafka timestamps`},
			{Name: "expect", Type: optional(typeConditions), Default: starlark.None, Since: "0.9", Example: `["value.amount > 0"]`,
				Doc: "conditions that each record must meet, as for replies(…); consume.wrong counts the others, which fail the run unless a threshold allows them"},
			decodingParams[0], decodingParams[1],
		},
	},
	{
		Name: "process", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildProcess,
		Doc: "Runs an exactly-once consume-transform-produce loop, like Kafka Streams. Each transaction contains the output records and " +
			"the group's offsets. A record keeps its key and partition number. process.latency measures the time to commit. " +
			`Consume the output topic with isolation = "read_committed" to exclude aborted transactions.`,
		Example: `process("orders", to = "invoices", group = "billing", members = 2)`,
		Params: []Param{
			{Name: "topic", Type: typeTopic,
				Doc: "input: a name or a topic(…) written by a produce(…) or an earlier process(…) of the scenario"},
			{Name: "to", Type: typeTopic,
				Doc: "output topic; it gets the input's partition count unless topic(…) sets one", Example: `"invoices"`},
			{Name: "group", Type: typeName, Doc: "consumer group", Example: `"billing"`},
			{Name: "members", Type: intRange(1, plan.MaxClients), Default: starlark.MakeInt(1), Doc: "application instances"},
			{Name: "value", Type: optional(typeValue), Default: starlark.None,
				Doc: "generator for output values; None: copy the input value"},
			{Name: "think_time", Type: typeDuration, Default: starlark.String("0s"), Doc: "processing time per record", Example: `"200us"`},
			{Name: "commit", Type: typeDuration, Default: starlark.String("100ms"),
				Doc: "transaction length, like commit.interval.ms in Kafka Streams"},
			{Name: "transaction", Type: optional(typeTxn), Default: starlark.None,
				Doc: "txn(…): also end a transaction at a record count, and abort some so that their records are reprocessed"},
		},
	},
	{
		Name: "watch", Since: since, Max: 1, Returns: "a flow, for scenario()", build: buildWatch,
		Doc: "Measures your application's consumer group from its committed offsets, without joining it. Thresholds use consume.rate, " +
			"consume.lag, consume.lag_time, consume.catch_up and consume.drain_time. They select the group by label, as in " +
			"consume.lag.max{group=billing} < 50k, unless it is the only consumer. The run is invalid " +
			"if the group has no committed offset in a topic that the scenario writes, or in topic if that is given.",
		Example: `watch("billing")`,
		Params: []Param{
			{Name: "group", Type: typeName, Doc: "consumer group"},
			{Name: "topic", Type: optional(typeName), Default: starlark.None,
				Doc: "measure lag only on this topic; None: on every topic with committed offsets", Example: `"orders"`},
			{Name: "drain", Type: typeBool, Default: starlark.True, Example: "False",
				Doc: "wait until the group has committed the load, and fail if that takes longer than the scenario's drain"},
		},
	},
	shareConsumeTable,
	repliesTable,
	lifecycleTable,
	stepTable,
	{
		Name: "txn", Since: since, Max: 1,
		Returns: "transactions, for produce(transaction = …) and process(transaction = …)", build: buildTxn,
		Doc:     "Groups the records of each producer into transactions.",
		Example: `produce("payments", transaction = txn(records = 50, abort = 0.05))`,
		Params: []Param{
			{Name: "records", Type: intRange(1, 1_000_000), Doc: "records per transaction", Example: "50"},
			{Name: "abort", Type: typePercent, Default: starlark.Float(0),
				Doc: "fraction of transactions to abort deliberately", Example: "0.05"},
		},
	},
}

// invariantTables define the invariants.
var invariantTables = []*Builtin{
	invariantTable(plan.NoLoss, "Every acknowledged record is delivered."),
	invariantTable(plan.NoDuplicates, "No record appears in the log twice."),
	invariantTable(plan.InOrder, "Each producer's records are delivered in send order within a partition."),
	invariantTable(plan.NoCorruption, "Every delivered record matches its checksum."),
	invariantTable(plan.AllFinished,
		"The share group finishes every acknowledged record: a member accepts or rejects it, or it reaches the delivery limit. "+
			"With a dead-letter topic, every record that was not accepted is there. Needs share_consume(…)."),
	invariantTable(plan.NoRedeliveryAfterAck,
		"The share group never delivers a record again after the broker confirmed the acknowledgement that finished it. Needs share_consume(…)."),
	invariantTable(plan.InKeyOrder,
		`The share group delivers a record only after the earlier ones with its key are finished. Needs share_consume(…), usually with order = "key".`),
	invariantTable(plan.ExactlyOnce,
		"Every input record of a process(…) yields exactly one output record, as seen by a read_committed consumer."),
	invariantTable(plan.ReadCommitted,
		"A read_committed consumer receives every record of committed transactions and none of aborted ones."),
	invariantTable(plan.CommittedOffsets,
		"A group never commits beyond the records delivered to it, and never resumes before a committed offset."),
}

// checkTables define thresholds and trends.
var checkTables = []*Builtin{
	{
		Name: "threshold", Since: since, Max: 1, Returns: "a threshold, for scenario(thresholds = …)", build: buildThreshold,
		Doc:     "A threshold with options. A plain string is enough if none is needed.",
		Example: `threshold("produce.latency.p99 < 50ms", window = "1m", of_windows = 0.999)`,
		Params: []Param{
			{Name: "expr", Type: typeExpr, Doc: "metric.stat op value; see `loadscript doc thresholds`"},
			{Name: "during", Type: optional(typeName), Default: starlark.None,
				Doc: "evaluate only this stage; None: the whole run after the warm-up", Example: `"peak"`},
			{Name: "window", Type: optional(typeDuration), Default: starlark.None,
				Doc: "evaluate each window of this length separately; None: the whole period at once", Example: `"1m"`},
			{Name: "of_windows", Type: optional(typePercent), Default: starlark.None,
				Doc: "fraction of the windows that must pass; None: all", Example: "0.999"},
			{Name: "outside_faults", Type: typeBool, Default: starlark.False,
				Doc: "exclude the time from each fault's start to its recovery, but at most a minute after its end, or its own duration if that is longer"},
			{Name: "abort", Type: typeBool, Default: starlark.False, Doc: "abort the run as soon as the threshold can no longer pass"},
		},
	},
	{
		Name: "trend", Since: since, Max: 1, Returns: "a threshold on a slope, for scenario(thresholds = …)", build: buildTrend,
		Doc: "Limits a metric's slope, to detect leaks and gradual degradation. The slope is a least-squares fit to the second half of each " +
			"process lifetime, so neither start-up nor restarts affect it. A run shorter than the slope's unit of time, or than 40 s, is invalid, " +
			"or fails if the metric grows by more than start-up explains.",
		Example: `trend("broker.memory.rss", slope = "< 1MiB/h")`,
		Params: []Param{
			{Name: "metric", Type: typeSeries, Doc: "a metric with a per-second series; see `loadscript doc thresholds`",
				Example: `"broker.memory.rss"`},
			{Name: "slope", Type: typeString,
				Doc: "an operator, then a value in the metric's unit or as a percentage of its mean, per unit of time", Example: `"< 2%/h"`},
			{Name: "optional", Type: typeBool, Default: starlark.False, Since: "0.10", Doc: "only warn if the run is too short for the trend"},
		},
	},
}

// settingTables define parameters and plain values.
var settingTables = []*Builtin{
	{
		Name: "param", Since: since, Max: 2, Returns: "the value, with the same type as the default", build: buildParam,
		Doc: "Declares a parameter that the command line can set. Use --name value or -p name=value. The value has the type of the default " +
			"(string, int, float, bool or dur). spike_rate and --spike-rate are equivalent. A parameter named brokers is the run's --brokers.",
		Example: `rate = param("rate", "2k/s", help = "records per second")`,
		Params: []Param{
			{Name: "name", Type: typeString, Doc: "letters, digits and _", Example: `"rate"`},
			{Name: "default", Type: typeAny, Doc: "value used if the command line does not set it", Example: `"2k/s"`},
			{Name: "help", Type: typeString, Default: starlark.String(""),
				Doc: "description shown by `loadscript run script.star --help`", Example: `"records per second"`},
		},
	},
	{
		Name: "dur", Since: since, Max: 1, Returns: "a duration that supports + - * / // % and comparisons", build: buildDur,
		Doc: "Parses a duration for use in arithmetic. Duration arguments also accept plain strings. The value prints in " +
			`script syntax ("4m56s") and has the attribute seconds.`,
		Example: `rest = dur("5m") - 2 * dur("2s")`,
		Params:  []Param{{Name: "text", Type: typeDuration, Doc: "the duration"}},
	},
	{
		Name: "per_second", Since: since, Max: 1, Returns: "a rate that supports + - * / and comparisons", build: buildPerSecond,
		Doc: "Parses a rate for use in arithmetic. A rate times a dur(…) is a number of records or bytes. " +
			`The value prints in script syntax ("1500/s").`,
		Example: `peak = 3 * per_second("500/s")`,
		Params:  []Param{{Name: "text", Type: typeRate, Doc: "the rate"}},
	},
	{
		Name: "fail", Since: since, Max: 1, Effect: true, build: buildFail,
		Doc:     "Stops the script with an error, for example to reject inconsistent parameters.",
		Example: `fail("the spike of %s does not fit into %s" % (spike, total))`,
		Params:  []Param{{Name: "msg", Type: typeString, Doc: "the error message"}},
	},
}

func invariantTable(inv plan.Invariant, doc string) *Builtin {
	return &Builtin{Name: string(inv), Doc: doc, Since: since, Returns: "an invariant, for scenario(verify = …)",
		Example: fmt.Sprintf("verify = [%s()]", inv),
		build:   func(*call) (any, error) { return inv, nil }}
}

// moduleDocs describes the modules.
var moduleDocs = []Module{
	{"shape", "Common load shapes, as lists of stages."},
	{"gen", "Record value generators."},
	{"sizes", "Distributions of value sizes."},
	{"keys", "Generators of numbered IDs, for keys, values and headers."},
	{"delays", "Distributions of the time between the steps of a lifecycle."},
	{"timestamps", "Distributions of event times, relative to the send time."},
	{"target", "Fault targets. Roles such as leader are resolved when the fault starts."},
	{"fault", "Fault injection."},
}

// predeclared returns the names that are visible in every file.
func (s *session) predeclared() starlark.StringDict {
	env := starlark.StringDict{"math": starlarkmath.Module, "json": json.Module}
	for _, m := range moduleDocs {
		env[m.Name] = &namespace{name: m.Name}
	}
	if s.testing {
		env["assert"], env["plan"] = &namespace{name: "assert"}, s.planFunction()
	}
	for _, t := range s.tables {
		f := s.builtin(t)
		if module, member, ok := cutMember(t.Name); ok {
			ns := env[module].(*namespace)
			ns.names, ns.members = append(ns.names, member), append(ns.members, f)
		} else {
			env[t.Name] = f
		}
	}
	env.Freeze()
	return env
}
