package script

import (
	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

// faultTables define targets and faults.
var faultTables = []*Builtin{
	targetTable("target.leader", "The leader of a partition when the fault starts.",
		"target.leader(\"orders\", partition = 0)", 2, targetTopic, targetPartition),
	targetTable("target.follower", "A follower of a partition when the fault starts.",
		"target.follower(\"orders\", partition = 0)", 2, targetTopic, targetPartition),
	targetTable("target.controller", "The active controller when the fault starts.", "target.controller()", 0),
	targetTable("target.coordinator", "The coordinator of a consumer group when the fault starts.", `target.coordinator("billing")`, 1,
		Param{Name: "group", Type: typeName, Doc: "a consumer group of the scenario", Example: `"billing"`}),
	targetTable("target.broker", "The broker with this ID.", "target.broker(1)", 1,
		Param{Name: "id", Type: intRange(0, 1<<30), Doc: "node.id of the broker", Example: "1"}),
	targetTable("target.brokers", "All brokers.", "target.brokers()", 0),
	targetTable("target.random", "A random broker, chosen again at each occurrence from the scenario's seed.", "target.random()", 0),
	targetTable("target.rolling", "Each broker in sequence, one per occurrence.", "target.rolling()", 0),
	targetTable("target.client", "The connections from a flow's clients to all brokers.", `target.client("consume:orders:billing")`, 1,
		Param{Name: "flow", Type: typeFlowName,
			Doc:     `a produce(…) or consume(…) of the scenario, or its name: "produce:orders", "consume:orders", "consume:orders:billing"`,
			Example: `"produce:orders"`}),

	faultTable("fault.kill", "Kills the broker process, simulating a crash: no flush and no controlled shutdown.",
		`fault.kill(target.leader("orders", partition = 0), at = "30s", restart_after = "20s")`,
		Param{Name: "restart_after", Type: optional(typeDuration), Default: starlark.None,
			Doc: "delay before the broker restarts; None: after the last stage", Example: `"20s"`}),
	faultTable("fault.pause", "Suspends the broker process, simulating a long GC or VM pause.",
		`fault.pause(target.controller(), at = "90s", duration = "15s")`, faultDuration),
	faultTable("fault.restart", "Shuts the broker down gracefully and restarts it, as in a rolling upgrade.",
		`fault.restart(target.rolling(), every = "6h")`),
	faultTable("fault.partition", "Isolates the target from other brokers and clients. Traffic is dropped silently, as in a network partition.",
		`fault.partition([target.controller()], at = "140s", duration = "20s")`, faultDuration,
		Param{Name: "symmetric", Type: typeBool, Default: starlark.True,
			Doc: "block both directions; False: drop only the target's outgoing traffic", Example: "False"}, linkTo),
	faultTable("fault.latency", "Adds network latency in each direction.",
		`fault.latency(target.brokers(), delay = "80ms", jitter = "20ms", at = "190s", duration = "30s")`,
		Param{Name: "delay", Type: typeDuration, Doc: "added in each direction", Example: `"80ms"`},
		Param{Name: "jitter", Type: typeDuration, Default: starlark.String("0s"),
			Doc: "uniform random variation of the delay, plus or minus", Example: `"20ms"`}, faultDuration, linkTo),
	faultTable("fault.packet_loss", "Simulates packet loss. TCP retransmits lost packets, so clients see stalls.",
		`fault.packet_loss(target.brokers(), loss = "1%", at = "60s", duration = "30s")`,
		Param{Name: "loss", Type: typePercent, Doc: "fraction of packets lost", Example: `"1%"`}, faultDuration, linkTo),
	faultTable("fault.bandwidth", "Limits network bandwidth in each direction.",
		`fault.bandwidth(target.client("produce:orders"), limit = "1MiB/s", at = "60s", duration = "30s")`,
		Param{Name: "limit", Type: typeBytesRate, Doc: "bytes per second", Example: `"1MiB/s"`}, faultDuration, linkTo),
	faultTable("fault.slow_disk", "Delays or pauses the disk writes and flushes of a broker. Requires a StreamBus broker that the run starts.",
		`fault.slow_disk(target.leader("orders", partition = 0), delay = "20ms", at = "60s", duration = "30s")`,
		Param{Name: "delay", Type: optional(typeDuration), Default: starlark.None,
			Doc: "added to each write and each flush; an acknowledgement waits for several; None: use pause", Example: `"200ms"`},
		Param{Name: "pause", Type: optional(typeDuration), Default: starlark.None, Since: "0.10",
			Doc: "time for which the disk starts no write or flush, once in each period; None: use delay", Example: `"100ms"`},
		Param{Name: "period", Type: optional(typeDuration), Default: starlark.None, Since: "0.10",
			Doc: "time from the start of a disk's pause to its next; several targets take turns within it", Example: `"6s"`},
		faultDuration),
	faultTable("fault.disk_full", "Simulates a full disk. New allocations fail, but as on a real disk the broker can still write to space that it preallocated. Requires a StreamBus broker that the run starts.",
		`fault.disk_full(target.broker(1), at = "60s", duration = "30s")`, faultDuration),
	faultTable("fault.clock_skew", "Shifts a broker's wall clock. This affects timestamp validation and, unless a majority of brokers outvotes it, timestamps and retention. Timeouts use the monotonic clock. Requires a StreamBus broker that the run starts.",
		`fault.clock_skew(target.broker(1), skew = "-5s", at = "60s", duration = "30s")`,
		Param{Name: "skew", Type: typeSkew, Doc: "clock offset, up to ten years; negative sets the clock back",
			Example: `"-5s"`}, faultDuration),
	faultTable("fault.corrupt_disk", "Simulates bit rot. It shuts the broker down, flips one bit in each of its partitions, and restarts it. Requires a StreamBus broker that the run starts.",
		`fault.corrupt_disk(target.leader("orders", partition = 0), at = "60s")`,
		Param{Name: "metadata", Type: typeBool, Default: starlark.False, Doc: "also flip a bit in its metadata log", Example: "True"}),
	faultTable("fault.rollback_disk", "Simulates a restore from an old volume snapshot. It copies the broker's data directory, later kills the broker, and restarts it on the copy. A broker that another fault has stopped by then stays down. Requires a StreamBus broker that the run starts.",
		`fault.rollback_disk(target.leader("orders", partition = 0), at = "60s", duration = "10s")`,
		Param{Name: "duration", Type: typeDuration, Doc: "time from the snapshot to the rollback"}),
	{
		Name: "fault.rebalance", Since: since, Max: 1, Returns: "a fault, for scenario(faults = …)", build: buildRebalance,
		Doc:     "Adds or removes consumer group members to trigger a rebalance.",
		Example: `fault.rebalance("billing", leave = 1, rejoin_after = "30s", every = "1h")`,
		Params: []Param{
			{Name: "group", Type: typeName, Doc: "a consumer group of the scenario", Example: `"billing"`},
			{Name: "join", Type: intRange(0, plan.MaxClients), Default: starlark.MakeInt(0), Doc: "members to add", Example: "1"},
			{Name: "leave", Type: intRange(0, plan.MaxClients), Default: starlark.MakeInt(0), Doc: "members to remove", Example: "1"},
			{Name: "rejoin_after", Type: optional(typeDuration), Default: starlark.None,
				Doc: "delay after which removed members rejoin and added members leave; None: never", Example: `"30s"`},
			faultAt, faultEvery,
		},
	},
	{
		Name: "fault.restart_application", Since: since, Max: 1, Returns: "a fault, for scenario(faults = …)", build: buildRestartApplication,
		Doc:     "Restarts your own application with the command of --hook application=COMMAND.",
		Example: `fault.restart_application("billing", at = "30s")`,
		Params: []Param{
			{Name: "group", Type: optional(typeName), Default: starlark.None, Example: `"billing"`,
				Doc: "its consumer group, which the hook finds in $GROUP; the fault lasts until a new member joins it; None: until the hook exits"},
			faultAt, faultEvery,
		},
	},
	{
		Name: "fault.random", Since: since, Max: 1, Returns: "a fault, for scenario(faults = …)", build: buildRandomFault,
		Doc:     "Repeatedly injects a fault chosen at random from a list. The listed faults must not set at or every.",
		Example: `fault.random([fault.kill(target.random(), restart_after = "10s"), fault.pause(target.random(), duration = "5s")], every = "1m")`,
		Params: []Param{
			{Name: "choices", Type: typeFaults, Doc: "faults to choose from", Example: `[fault.pause(target.random(), duration = "5s")]`},
			{Name: "every", Type: typeDuration, Doc: "interval between faults", Example: `"1m"`},
			{Name: "seed", Type: typeCount, Default: starlark.MakeInt(1), Doc: "the same seed gives the same faults", Example: "7"},
			faultAt,
		},
	},
}

var (
	targetTopic     = Param{Name: "topic", Type: typeTopic, Doc: "a topic of the scenario"}
	targetPartition = Param{Name: "partition", Type: intRange(0, plan.MaxPartitions), Default: starlark.MakeInt(0),
		Doc: "partition number", Example: "0"}
	linkTo = Param{Name: "to", Type: optional(typeTargets), Default: starlark.None,
		Doc: "affect only traffic between the target and these; None: all of the target's traffic", Example: "target.controller()"}
	faultDuration = Param{Name: "duration", Type: typeDuration, Doc: "how long the fault lasts"}
	faultAt       = Param{Name: "at", Type: optional(typeAt), Default: starlark.None, Example: `"peak+5s"`,
		Doc: `start time, relative to the first record or to a stage, as in "peak" or "peak+5s"; None: after one interval of every`}
	faultEvery = Param{Name: "every", Type: optional(typeDuration), Default: starlark.None,
		Doc: "repeat at this interval until the last stage ends; None: once", Example: `"1h"`}
)

func targetTable(name, doc, example string, positional int, params ...Param) *Builtin {
	return &Builtin{Name: name, Doc: doc, Example: example, Max: positional, Params: params, Since: since,
		Returns: "a target, for fault.…", build: buildTarget}
}

// faultTable adds the parameters that all faults share.
func faultTable(name, doc, example string, params ...Param) *Builtin {
	all := []Param{{Name: "target", Type: typeTargets, Doc: "what the fault affects: target.…, or a list of targets",
		Example: "target.random()"}}
	all = append(append(all, params...), faultAt, faultEvery)
	return &Builtin{Name: name, Doc: doc, Example: example, Max: 1, Params: all, Since: since,
		Returns: "a fault, for scenario(faults = …)", build: buildFault}
}
