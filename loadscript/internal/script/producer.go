package script

import (
	"slices"
	"time"

	"go.starlark.net/starlark"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/script/units"
)

// producerParams are the arguments of everything that produces: produce, replay and step. A lifecycle takes them as the
// defaults of its steps.
var producerParams = []Param{
	{Name: "producers", Type: intRange(1, plan.MaxClients), Default: starlark.MakeInt(1),
		Doc: "producer clients that share the records of the flow or step"},
	{Name: "headers", Type: typeHeaders, Default: starlark.NewDict(0), Example: `{"source": "load", "trace": gen.uuid()}`,
		Doc: "record headers by name: strings or gen.…; loadscript adds its own verification header"},
	{Name: "timestamp", Type: optional(typeTimestamps), Default: starlark.None,
		Doc: `event time, relative to the send time: a duration such as "-5m", or timestamps.…; gen.now() follows it; None: the send time`},
	{Name: "acks", Type: typeAcks, Default: starlark.String("all"),
		Doc: "acknowledgements required: from all in-sync replicas, from the leader, or none"},
	{Name: "idempotent", Type: optional(typeBool), Default: starlark.None,
		Doc: `enable.idempotence: retries neither duplicate nor reorder records; needs acks = "all"; None: True with acks = "all"`},
	{Name: "compression", Type: typeCompression, Default: starlark.String("none"),
		Doc: "codec with which the producer compresses batches", Example: `"zstd"`},
	{Name: "linger", Type: optional(typeDuration), Default: starlark.None,
		Doc: "linger.ms: how long a producer waits to fill a batch; None: 0s, whereas Kafka 4's producer waits 5ms", Example: `"5ms"`},
	{Name: "batch", Type: optional(typeSize), Default: starlark.None,
		Doc: "maximum batch size; None: 1MiB, or enough for the largest record", Example: `"4MiB"`},
	{Name: "transaction", Type: optional(typeTxn), Default: starlark.None, Doc: "produce transactionally: txn(…)"},
	{Name: "partition", Type: optional(intRange(0, plan.MaxPartitions-1)), Default: starlark.None,
		Doc: "send all records to this partition; None: by key, or by the partitioner", Example: "0"},
	partitionerParam(`; or, for records without a key, "sticky" to change the partition after 16KiB, or "rotate" after each batch; `+
		`None: as the Java client, but "rotate" if the test needs every partition, as with faults, watch(…) or replies(…)`, keylessPartitioners...),
	clientIDParam,
}

var keylessPartitioners = []string{plan.Sticky, plan.Rotate}

// partitionerParam returns a parameter that takes a hash or one of the other choices, which doc describes.
func partitionerParam(doc string, others ...string) Param {
	return Param{Name: "partitioner", Type: optional(choice("partitioner", slices.Concat(others, plan.HashChoices))), Default: starlark.None,
		Doc: `the hash of the keys: "murmur2_random" as in the Java client, "consistent_random" as in librdkafka, ` +
			`or "fnv1a_random" as in Sarama` + doc}
}

// producerParamsWith returns producerParams, in which own replaces the parameter of its name.
func producerParamsWith(own Param) []Param {
	list := slices.Clone(producerParams)
	list[slices.IndexFunc(list, func(p Param) bool { return p.Name == own.Name })] = own
	return list
}

// addedIn returns a copy of params in which all but the older ones were added in version.
func addedIn(version string, params []Param, older ...string) []Param {
	list := slices.Clone(params)
	for i, p := range list {
		if !slices.Contains(older, p.Name) {
			list[i].Since = version
		}
	}
	return list
}

var weightParam = Param{Name: "weight", Type: optional(typeWeight), Default: starlark.None,
	Doc: "the flow's share of the scenario's rate in every stage, relative to the other flows' weights; None: an even share"}

const (
	ownRateDoc = "constant rate for this flow throughout the stages; None: a share of the scenario's rate"
	valueDoc   = "a generator, a dict or list as for gen.json, a constant string, or None for a tombstone"
)

// typeRecordValue is typeValue for a whole record, which can also be a tombstone.
var typeRecordValue = &argType{name: typeValue.name, want: wantValue, example: typeValue.example, unpack: func(c *conv, v starlark.Value) any {
	if v == starlark.None {
		return plan.Value{Kind: plan.ValueConst, Text: "null"}
	}
	return unpackValue(c, v)
}}

// defaultValue is gen.bytes("1KiB").
var defaultValue = &built{table: &Builtin{Name: "gen.bytes", Max: 1, Params: []Param{{Name: "size"}}},
	args: []starlark.Value{starlark.String("1KiB")}, value: plan.Value{Kind: plan.ValueBytes, Size: 1024}}

// recordValue returns the call's value.
func (c *call) recordValue() plan.Value {
	c.noteFileName("value", "for the records of that file, write gen.file(%s)")
	return arg[plan.Value](c, "value")
}

// producer returns a flow with the call's key and producerParams.
func (c *call) producer() *plan.Produce {
	p := &plan.Produce{
		Pos:         c.pos,
		Key:         arg[plan.Key](c, "key"),
		Producers:   arg[int](c, "producers"),
		Headers:     arg[[]plan.Header](c, "headers"),
		Timestamps:  arg[*plan.Timestamps](c, "timestamp"),
		Acks:        arg[string](c, "acks"),
		Compression: arg[string](c, "compression"),
		Linger:      time.Duration(arg[units.Dur](c, "linger")),
		BatchBytes:  int(arg[units.Size](c, "batch")),
		Transaction: arg[*plan.Txn](c, "transaction"),
		Pinned:      c.has("partition"),
		Partition:   arg[int](c, "partition"),
		ClientID:    arg[string](c, "client_id"),
	}
	if name := arg[string](c, "partitioner"); slices.Contains(plan.HashChoices, name) {
		p.Hash = plan.Hash(name)
	} else if slices.Contains(keylessPartitioners, name) {
		p.Partitioner = name
	}
	return p
}
