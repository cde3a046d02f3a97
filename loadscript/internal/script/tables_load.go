package script

import (
	"math"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
)

const ratesUnit = "records per second, all producers together"

// stageTables define stages and load shapes.
var stageTables = []*Builtin{
	{
		Name: "hold", Since: since, Max: 2, Returns: "a stage, for scenario(stages = …)", build: buildHold,
		Doc: "A stage with a constant rate.", Example: `hold("30s", "2k/s")`,
		Params: []Param{
			{Name: "duration", Type: typeDuration, Doc: "length of the load"},
			{Name: "rate", Type: typeRate, Unit: ratesUnit, Doc: "the constant rate", Example: `"2k/s"`},
			stageName(`kind and position, such as "hold-1"`),
		},
	},
	{
		Name: "ramp", Since: since, Max: 2, Returns: "a stage, for scenario(stages = …)", build: buildRamp,
		Doc:     "A stage whose rate changes linearly. It starts at the previous stage's final rate, or at 0 if it is the first.",
		Example: `ramp("2s", "20k/s")`,
		Params: []Param{
			{Name: "duration", Type: typeDuration, Doc: "length of the load", Example: `"2s"`},
			{Name: "to", Type: typeRate, Unit: ratesUnit, Doc: "final rate"},
			stageName(`kind and position, such as "ramp-2"`),
			{Name: "from_", Type: optional(typeRate), Default: starlark.None,
				Doc: "initial rate; None: the previous stage's final rate", Example: `"1k/s"`},
		},
	},
	{
		Name: "wave", Since: since, Max: 2, Returns: "a stage, for scenario(stages = …)", build: buildWave,
		Doc:     "A stage whose rate follows a sine wave, such as a daily cycle. It starts at the mean and rises first.",
		Example: `wave("2k/s", "1k/s", period = "10m", duration = "1h")`,
		Params: []Param{
			{Name: "mean", Type: typeRate, Unit: ratesUnit, Doc: "mean rate", Example: `"2k/s"`},
			{Name: "amplitude", Type: typeRate, Doc: "maximum deviation from the mean; at most the mean", Example: `"1k/s"`},
			{Name: "period", Type: typeDuration, Doc: "length of one cycle", Example: `"10m"`},
			{Name: "duration", Type: typeDuration, Doc: "length of the stage", Example: `"1h"`},
			stageName(`kind and position, such as "wave-1"`),
		},
	},
	{
		Name: "steps", Since: since, Max: 2, Returns: "a list of hold(…) stages, for scenario(stages = …)", build: buildSteps,
		Doc:     "Raises or lowers the rate in steps of equal length. The last step is at to. The stages are named step-1, step-2 and so on.",
		Example: `steps("5k/s", "50k/s", step = "5k/s", each = "30s")`,
		Params:  stepParams,
	},
	{
		Name: "shape.spike", Since: since, Max: 2, Returns: "a list of stages named before, up, peak, down, after", build: buildSpike,
		Doc:     "A spike test: baseline load, a sudden peak, then baseline load again.",
		Example: `shape.spike("1k/s", "10k/s", hold = "30s")`,
		Params: []Param{
			{Name: "base", Type: typeRate, Unit: ratesUnit, Doc: "baseline rate", Example: `"1k/s"`},
			{Name: "peak", Type: typeRate, Unit: ratesUnit, Doc: "peak rate", Example: `"10k/s"`},
			{Name: "before", Type: typeDuration, Default: starlark.String("30s"), Doc: "length of the baseline before the spike"},
			{Name: "ramp", Type: typeDuration, Default: starlark.String("2s"),
				Doc: "length of the ramp up, and of the ramp down", Example: `"2s"`},
			{Name: "hold", Type: typeDuration, Default: starlark.String("30s"), Doc: "length of the peak"},
			{Name: "after", Type: typeDuration, Default: starlark.String("1m"), Doc: "length of the baseline after the spike"},
		},
	},
	{
		Name: "shape.stress", Since: since, Max: 2, Returns: "a list of hold(…) stages named step-1, step-2, …, after", build: buildStress,
		Doc:     "A stress test: load rises in steps, then returns to the first step to check recovery.",
		Example: `shape.stress("10k/s", "100k/s", step = "10k/s", each = "30s")`,
		Params:  stepParams[:len(stepParams)-1],
	},
	{
		Name: "shape.curve", Since: since, Max: 1, Returns: "a list of ramp(…) stages named curve-1, curve-2, …", build: buildCurve,
		Doc: "Replays a recorded rate curve. The CSV file has a time and a rate per row, and the rate is interpolated linearly. Times are " +
			"clock times, dates, Unix times (seconds to nanoseconds), durations or seconds. Exports of Grafana, pandas and spreadsheets work: " +
			"any common delimiter, title rows, an index column, decimal commas and gaps. An ambiguous file is an error. The file must be under the script's directory or a path of --allow-read.",
		Example: `shape.curve("lib/monday.csv", duration = "10m", peak = "5k/s")`,
		Params: []Param{
			{Name: "path", Type: typeString, Doc: "relative to the script's directory", Example: `"lib/monday.csv"`},
			{Name: "duration", Type: optional(typeDuration), Default: starlark.None,
				Doc: "scale the curve to this length; None: as recorded", Example: `"10m"`},
			{Name: "peak", Type: optional(typeRate), Default: starlark.None, Unit: ratesUnit,
				Doc: "scale the curve to this peak rate; None: as recorded", Example: `"5k/s"`},
			{Name: "stages", Type: intRange(1, 1000), Default: starlark.MakeInt(30),
				Doc: "approximate the curve with at most this many ramps, preserving the highest peaks", Example: "30"},
			{Name: "column", Type: optional(typeString), Default: starlark.None,
				Doc: "the rate column's header, or its number from 1; None: the column after the time", Example: `"orders"`},
		},
	},
}

var stepParams = []Param{
	{Name: "from_", Type: typeRate, Unit: ratesUnit, Doc: "rate of the first step", Example: `"5k/s"`},
	{Name: "to", Type: typeRate, Unit: ratesUnit, Doc: "rate of the last step", Example: `"50k/s"`},
	{Name: "step", Type: typeRate, Doc: "rate change per step; subtracted if to is below from_", Example: `"5k/s"`},
	{Name: "each", Type: typeDuration, Doc: "length of each step"},
	{Name: "name", Type: optional(typeName), Default: starlark.None, Doc: `prefix of the stage names; None: "step"`, Example: `"up"`},
}

func stageName(none string) Param {
	return Param{Name: "name", Type: optional(typeName), Default: starlark.None, Example: `"peak"`,
		Doc: "name used by threshold(during = …), a fault's at, and the report; None: " + none}
}

// executorTables define executors, the steady-state warm-up and local clusters.
var executorTables = []*Builtin{
	{
		Name: "clients", Since: since, Max: 2, Returns: "an executor, for scenario(executor = …)", build: buildClients,
		Doc: "A closed model: each client sends its next record once the previous one is acknowledged. A slow broker " +
			"therefore receives less load, and latency, measured from the actual send, is subject to coordinated omission.",
		Example: `clients(50, "1m", think_time = "10ms")`,
		Params: []Param{
			{Name: "n", Type: intRange(1, plan.MaxClients), Doc: "number of clients", Example: "50"},
			{Name: "duration", Type: typeDuration, Doc: "length of the load", Example: `"1m"`},
			{Name: "think_time", Type: typeDuration, Default: starlark.String("0s"),
				Doc: "pause after each acknowledgement", Example: `"10ms"`},
		},
	},
	{
		Name: "full_speed", Since: since, Max: 1, Returns: "an executor, for scenario(executor = …)", build: buildFullSpeed,
		Doc:     "Produces as fast as possible, to measure throughput. Latency then mostly reflects queueing.",
		Example: `full_speed("1m", in_flight = 10000)`,
		Params: []Param{
			{Name: "duration", Type: typeDuration, Doc: "length of the load", Example: `"1m"`},
			{Name: "in_flight", Type: optional(intRange(1, math.MaxInt32)), Default: starlark.None,
				Doc: "limit on unacknowledged records; None: 20,000, or as many as fit in 256 MiB", Example: "10000"},
		},
	},
	{
		Name: "records", Since: since, Max: 1, Returns: "an executor, for scenario(executor = …)", build: buildRecords,
		Doc: "Produces a fixed number of records, at the scenario's rate or else as fast as possible.", Example: `records("1M")`,
		Params: []Param{{Name: "n", Type: typeRecordCount, Example: `"1M"`,
			Doc: "number of records, all producers together; or the gen.file(…) or gen.custom(…) of the scenario's only flow, to send each row once"}},
	},
	{
		Name: "find_max_rate", Since: since, Max: 1, Returns: "an executor, for scenario(executor = …)", build: buildFindMaxRate,
		Doc: "Searches for the highest rate that passes the thresholds. It doubles the rate from start until a threshold fails, then bisects " +
			"to within the tolerance. The highest passing and the lowest failing rate are probed twice, and a third probe decides if they " +
			"disagree. A probe with an incident is repeated, up to twice. A throttled probe fails, as does any rate above what the quota allowed. " +
			"With watch(…) or replies(…), a probe also fails if your application falls behind. " +
			"With a lifecycle(…), the rates count new entities, and each probe first warms up until every step runs at its rate. " +
			"Consumers catch up between probes. If loadscript reaches its own limit first, the result is a lower bound.",
		Example: `find_max_rate("produce.latency.p99 < 20ms", start = "10k/s", hold = "30s")`,
		Params: []Param{
			{Name: "slo", Type: typeSLO, Doc: "a threshold, or a list of thresholds, that a rate must pass"},
			{Name: "start", Type: typeRate, Default: starlark.String("1k/s"), Unit: ratesUnit,
				Doc: "rate of the first probe", Example: `"10k/s"`},
			{Name: "hold", Type: typeDuration, Default: starlark.String("30s"), Doc: "measured length of each probe"},
			{Name: "tolerance", Type: typePercent, Default: starlark.String("5%"),
				Doc: "stop when the highest passing and lowest failing rates are this close", Example: `"5%"`},
		},
	},
	{
		Name: "steady", Since: since, Max: 1, Returns: "a warm-up, for scenario(warmup = …)", build: buildSteady,
		Doc: "Warms up at the first stage's rate until a metric is steady. The stages start once the metric's slope and spread over a " +
			"rolling window are within a fraction of its mean. If the timeout expires first, the measurement is invalid.",
		Example: `warmup = steady("produce.rate", within = "2%", over = "60s", timeout = "10m")`,
		Params: []Param{
			{Name: "metric", Type: typeSeries, Doc: "a metric with a per-second series; see `loadscript doc thresholds`",
				Example: `"produce.rate"`},
			{Name: "within", Type: typePercent, Default: starlark.String("5%"), Doc: "tolerance, as a fraction of the mean"},
			{Name: "over", Type: typeDuration, Default: starlark.String("30s"), Doc: "length of the window"},
			{Name: "timeout", Type: typeDuration, Default: starlark.String("5m"), Doc: "maximum length of the warm-up", Example: `"10m"`},
		},
	},
	{
		Name: "local", Since: since, Max: 1, Returns: "a cluster, for scenario(cluster = …)", build: buildLocal,
		Doc: "Starts a cluster on this machine for the run. Without it, the run uses --brokers or one embedded broker. " +
			"The brokers are StreamBus, or Apache Kafka with `loadscript run --cluster kafka:3`.",
		Example: `cluster = local(brokers = 3)`,
		Params: []Param{{Name: "brokers", Type: intRange(1, plan.MaxLocalBrokers), Default: starlark.MakeInt(1),
			Doc: "number of brokers", Example: "3"},
			{Name: "autopilot_delay", Type: optional(typeDuration), Default: starlark.None, Example: `"10s"`,
				Doc: "StreamBus's autopilot.delay.ms, at least 1 s: how long a broker is down before its replicas are replaced. " +
					"Scenarios share the shortest; None: 15 minutes"}},
	},
}
