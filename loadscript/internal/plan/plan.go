// Package plan is the immutable, resolved and validated description of a load run. Package script builds it before the
// run starts, and the engine only reads it. It does no scheduling (see pace) and no I/O, and does not depend on
// Starlark. `loadscript plan --json` prints it.
//
//	script (Starlark) --> Plan --> runner --> report
//
// Invariants:
//
//	P1  A Plan that Check accepts can run: every reference is resolved and every number is in range.
//	P2  The offered load (offered.go) is a pure function of the plan: the same script, parameters and seed give
//	    the same schedule.
//	P3  Durations are nanoseconds, rates are records per second over all producers of a flow, sizes are bytes.
package plan

import "time"

// Pos is a position in a script. Line and Column count from 1; zero means unknown.
type Pos struct {
	File   string `json:"file"`
	Line   int    `json:"line"`
	Column int    `json:"column"`
}

// Plan is one run. Its scenarios run sequentially in declaration order, except those that set Beside.
type Plan struct {
	Script    string     `json:"script"`           // path as given
	Title     string     `json:"title,omitempty"`  // first line of the script's docstring
	Params    []Param    `json:"params,omitempty"` // every param() the script declared, with the value it got
	Scenarios []Scenario `json:"scenarios"`
}

// Param is one declared parameter: `param("rate", "2k/s", help = "…")`, settable as --rate.
type Param struct {
	Name    string `json:"name"`
	Default string `json:"default"`
	Value   string `json:"value"`
	Help    string `json:"help,omitempty"`
	Set     bool   `json:"set"` // true when the command line gave the value
}

// Scenario is one load shape over one or more flows.
type Scenario struct {
	Name     string        `json:"name"`
	Pos      Pos           `json:"pos"`
	Beside   string        `json:"beside,omitempty"` // an earlier scenario that this one runs concurrently with
	Produce  []Produce     `json:"produce"`
	Consume  []Consume     `json:"consume,omitempty"`
	Watch    []Watch       `json:"watch,omitempty"`   // external groups whose lag is measured
	Replies  *Replies      `json:"replies,omitempty"` // an external application's replies to the produced records
	Stages   []Stage       `json:"stages"`            // combined rate of all produce flows
	Count    int64         `json:"count,omitempty"`   // the records of records(n) at a rate, which set the length of the only stage
	Arrivals Arrivals      `json:"arrivals"`
	Warmup   time.Duration `json:"warmup_ns"`          // excluded from metrics, still verified
	Drain    time.Duration `json:"drain_ns"`           // timeout of the drain phase after the last stage
	Start    time.Duration `json:"start_ns,omitempty"` // delay between setup and the first record
	Steady   *Steady       `json:"steady,omitempty"`   // warm-up that ends when a metric is steady; the stages begin after it
	Executor *Executor     `json:"executor,omitempty"` // nil: the open model, by Stages
	Faults   []Fault       `json:"faults,omitempty"`   // in script order
	Trends   []Trend       `json:"trends,omitempty"`   // limits on metric slopes
	// a cluster that the run starts; nil: --brokers, or one embedded broker
	Cluster *Local `json:"cluster,omitempty"`
	// existing records are part of the load; setup does not wait for consumers to read them
	Backlog     bool        `json:"backlog,omitempty"`
	MaxInFlight int         `json:"max_in_flight"` // unacknowledged records of the whole scenario; 0 = engine's choice
	Verify      []Invariant `json:"verify"`        // "auto" is already resolved
	Thresholds  []Threshold `json:"thresholds,omitempty"`
	Seed        uint64      `json:"seed"`
	// SeedGiven says that the user chose the seed. Otherwise each run draws a RunSeed, which replaces Seed for the records.
	SeedGiven bool   `json:"seed_given,omitempty"`
	RunSeed   uint64 `json:"run_seed,omitempty"`
	// Stream tells the records of a script's scenarios apart: see RecordSeed.
	Stream int `json:"stream,omitempty"`
	// Targets are limits on latency that the summary reports as met or missed. They never affect the exit code.
	Targets []Threshold `json:"targets,omitempty"`
	// CorrectnessOnly makes missed latency and throughput a warning, and any rejected record a failure.
	CorrectnessOnly bool `json:"correctness_only,omitempty"`
	// MoreReplies holds the replies(…) flows after the first, which result files store as an object. See AllReplies.
	MoreReplies []*Replies `json:"more_replies,omitempty"`
	// AllowRepeatedIDs says that the application does not deduplicate by anything that each run repeats.
	AllowRepeatedIDs bool `json:"allow_repeated_ids,omitempty"`
	// RequiresSteps makes the run invalid if a planned step sends no record. A sweep and Plan.WithRequiredSteps set it.
	RequiresSteps bool `json:"requires_steps,omitempty"`
	// CheckedLater says that a later scenario fails unless the application works. Plan.WithRequiredSteps sets it.
	CheckedLater bool `json:"-"`
}

// Topic is a topic that the run creates if it is missing. Two uses of the same name share one Topic value.
type Topic struct {
	Name        string   `json:"name"`
	Pos         Pos      `json:"pos"`
	Partitions  int      `json:"partitions"`           // 0 = the broker's default
	Replication int      `json:"replication"`          // 0 = min(3, brokers)
	MinInsync   int      `json:"min_insync,omitempty"` // 0 = the broker's default
	Config      []Config `json:"config,omitempty"`     // in script order
	Keep        bool     `json:"keep,omitempty"`       // do not delete after the run (only topics the run created are deleted)
}

// Config is one topic configuration entry.
type Config struct {
	Name  string `json:"name"`
	Value string `json:"value"`
}

// Produce is a flow of records into a topic. A flow with its own rate keeps it throughout the stages; the other flows
// share the remaining rate, evenly or by weight.
type Produce struct {
	Topic       Topic         `json:"topic"`
	Pos         Pos           `json:"pos"`
	Producers   int           `json:"producers"`
	Rate        float64       `json:"rate,omitempty"`   // records per second; 0: a share of the stages' rate
	Weight      float64       `json:"weight,omitempty"` // of that share; 0: the flows share evenly
	Value       Value         `json:"value"`
	Key         Key           `json:"key"`
	Acks        string        `json:"acks"` // "all", "1", "0"
	Idempotent  bool          `json:"idempotent"`
	Compression string        `json:"compression"` // "none", "gzip", "snappy", "lz4", "zstd"
	Linger      time.Duration `json:"linger_ns"`
	BatchBytes  int           `json:"batch_bytes"`
	Headers     []Header      `json:"headers,omitempty"`     // in script order, in addition to the stamp header
	Transaction *Txn          `json:"transaction,omitempty"` // nil: no transactions
	ClientID    string        `json:"client_id,omitempty"`   // empty: loadscript's own
	Pinned      bool          `json:"pinned,omitempty"`      // all records go to Partition
	Partition   int           `json:"partition,omitempty"`

	InFlight        int           `json:"in_flight,omitempty"`           // requests per broker without idempotence; 0: five
	DeliveryTimeout time.Duration `json:"delivery_timeout_ns,omitempty"` // 0: 30 s after Linger, or 2 min in a drill

	// Replay is nil unless the records come from a capture.
	Replay *Replay `json:"replay,omitempty"`
	// Step is nil unless the flow is a step of a lifecycle.
	Step *Step `json:"step,omitempty"`

	// NoProbes keeps the flow from sending probe records, so that the topic gets exactly the load.
	NoProbes bool `json:"no_probes,omitempty"`
	// NoStamps leaves the records as they were generated, so the run can neither verify nor recognize them.
	NoStamps bool `json:"no_stamps,omitempty"`

	// Partitioner is Sticky or Rotate. If it is empty, the run chooses: see WithPartitioners.
	Partitioner string `json:"partitioner,omitempty"`
	// Hash places the records that have a key.
	Hash Hash `json:"hash,omitempty"`
	// JavaBatch says that BatchBytes is the Java client's batch.size, which counts compressed bytes, and also sets how long
	// Sticky stays on a partition.
	JavaBatch bool `json:"java_batch,omitempty"`
	// BatchGiven says that the script chose BatchBytes. Otherwise the run lowers it to the topic's limit.
	BatchGiven bool `json:"batch_given,omitempty"`
	// NoLinger says that the script or a client property has set Linger to 0, which is also its default.
	NoLinger bool `json:"no_linger,omitempty"`
	// Timestamps is nil if a record's timestamp is its send time.
	Timestamps *Timestamps `json:"timestamps,omitempty"`
}

// Header is one record header.
type Header struct {
	Key   string `json:"key"`
	Value Value  `json:"value"`
}

// Txn is how a producer groups its records into transactions.
type Txn struct {
	Pos     Pos     `json:"pos"`
	Records int     `json:"records"`         // per transaction, > 0
	Abort   float64 `json:"abort,omitempty"` // fraction of the transactions that are aborted on purpose, [0, 1]

	// ID is the transactional.id of a flow with one producer. If it is empty, the run chooses one.
	ID string `json:"id,omitempty"`
	// MaxAge ends a producer's transaction that has fewer than Records. If it is 0, the run chooses it.
	MaxAge time.Duration `json:"max_age_ns,omitempty"`
	// UntilResponse ends a record's latency with its own produce response, and not with the commit.
	UntilResponse bool `json:"until_response,omitempty"`
}

// Consume is a flow of records out of a topic, read by a group or, if Group is empty, by one consumer of all
// partitions.
type Consume struct {
	Topic      Topic         `json:"topic"`
	Pos        Pos           `json:"pos"`
	Group      string        `json:"group,omitempty"`
	Members    int           `json:"members"`
	ThinkTime  time.Duration `json:"think_time_ns,omitempty"`
	Isolation  string        `json:"isolation"`      // "read_uncommitted", "read_committed"
	Start      string        `json:"start"`          // "earliest", "latest"
	Rate       float64       `json:"rate,omitempty"` // limit in records per second over all members; 0 = no limit
	Late       bool          `json:"late,omitempty"` // the members read nothing until StartAfter, not even before the load
	StartAfter time.Duration `json:"start_after_ns,omitempty"`
	Commit     Commit        `json:"commit,omitzero"`     // how a group's offsets are committed
	Protocol   string        `json:"protocol,omitempty"`  // "classic", or "consumer" for KIP-848
	Process    *Process      `json:"process,omitempty"`   // nil: consume only
	Share      *Share        `json:"share,omitempty"`     // nil: not a share group
	ClientID   string        `json:"client_id,omitempty"` // empty: loadscript's own
	Fetch      Fetch         `json:"fetch,omitzero"`

	// ByTimestamp counts the records of other producers in e2e.latency, from their Kafka timestamps.
	ByTimestamp bool `json:"by_timestamp,omitempty"`
	// Expect is what each record must meet. If Schema is set, each value must also decode with it, without a schema ID.
	Expect []Condition `json:"expect,omitempty"`
	Schema *Schema     `json:"schema,omitempty"`
}

// Watch is an external consumer group. The run measures it from its commits and never modifies it.
type Watch struct {
	Pos   Pos    `json:"pos"`
	Group string `json:"group"`
	Topic string `json:"topic,omitempty"` // empty: every topic for which the group has committed offsets

	// NoDrain keeps the run from waiting for the group after the load.
	NoDrain bool `json:"no_drain,omitempty"`
}

// Commit is a group's offset commit policy.
type Commit struct {
	// "auto" or empty (every 5 s and at the end), "every", "poll" (after each poll), "none"
	Kind  string        `json:"kind"`
	Every time.Duration `json:"every_ns,omitempty"` // Kind "every"
}

// Value is a tree of generators for a record value. Its leaves draw from the flow's seeded random source.
type Value struct {
	// one of the kinds in value_kinds.go
	Kind string `json:"kind"`
	// total bytes; the mean for Sizes and pool; json, template: 0 = natural length, otherwise a "filler" pads to it
	Size         int     `json:"size"`
	Sizes        *Sizes  `json:"sizes,omitempty"`  // nil: every value has Size
	Compressible float64 `json:"compressible"`     // bytes: the compressible fraction
	Fields       []Field `json:"fields,omitempty"` // json: an object's members in script order
	List         []Value `json:"list,omitempty"`   // json: array elements; pick: the choices; pool: see ChoosesRows
	// template: text with {{0}}, {{1}} … for List's values; const: JSON, with strings unquoted outside json;
	// now: the format, or empty for RFC 3339
	Text string   `json:"text,omitempty"`
	Lo   int64    `json:"lo,omitempty"`   // int: smallest
	Hi   int64    `json:"hi,omitempty"`   // int: largest
	Path string   `json:"path,omitempty"` // pool: source file
	Pool [][]byte `json:"-"`              // pool: the values, used round-robin
	// pool: the schema that encoded the values; encoded: the schema that encodes each document of List[0]
	Schema  *Schema `json:"schema,omitempty"`
	Largest int     `json:"largest,omitempty"` // encoded: bytes of the largest sample
	Header  []byte  `json:"header,omitempty"`  // from the schema registry; the values in Pool already start with it

	Weights   []float64 `json:"weights,omitempty"`   // pick: of the choices; nil: equal
	Decimals  int       `json:"decimals,omitempty"`  // float: digits after the point; Lo and Hi count the last one's unit
	Documents bool      `json:"documents,omitempty"` // pool: the values are JSON; outside JSON, strings lose their quotes
	Shared    int       `json:"shared,omitempty"`    // values with the same positive number are drawn once per record
	Origin    int       `json:"-"`                   // only while a script runs: identifies the call that made the value

	// File holds the values of a capture, or of a pool that is too large for Pool. Largest is then their greatest size.
	File *File `json:"file,omitempty"`
	// Link identifies a shared value that several flows use. The nth record of each gets the same value.
	Link int `json:"link,omitempty"`
	// Entity numbers the values that are drawn once per entity of a lifecycle, from 1. Such a value is also Shared.
	Entity int `json:"entity,omitempty"`
	// PerItem holds the Shared numbers of the values that a list draws again for each of its items.
	PerItem []int `json:"per_item,omitempty"`
	// PerScenario is the distance between the starts of a sequence in successive scenarios. The script adds it to Lo.
	PerScenario int64 `json:"-"`
	// Samples marks a pool of random values, whose order means nothing.
	Samples bool `json:"samples,omitempty"`
	// Markup is MarkupXML or MarkupCSV for a template from a file with that extension. Its values are then escaped.
	Markup string `json:"markup,omitempty"`
	// Letters restricts bytes to the letters A to Z.
	Letters bool `json:"letters,omitempty"`
	// Offset moves the time of gen.now.
	Offset *Timestamps `json:"offset,omitempty"`
	// Key is the distribution of a numbered key.
	Key *Key `json:"key,omitempty"`
}

// The values of Value.Markup.
const (
	MarkupXML = "xml"
	MarkupCSV = "csv"
)

// Schema is the schema of a key or value.
type Schema struct {
	Kind        string      `json:"kind"`                 // "avro", "protobuf", "json"
	Subject     string      `json:"subject,omitempty"`    // empty: the topic's key or value subject
	Text        string      `json:"text,omitempty"`       // avro, json
	AvroJSON    bool        `json:"avro_json,omitempty"`  // avro: documents are in Avro's JSON encoding
	References  []Reference `json:"references,omitempty"` // avro, json: each follows those that it uses
	Uses        []string    `json:"uses,omitempty"`       // avro, json: the names of the references that Text uses directly
	Message     string      `json:"message,omitempty"`    // protobuf: full name
	Place       []byte      `json:"place,omitempty"`      // protobuf: the message indexes within its file
	Descriptors [][]byte    `json:"-"`                    // protobuf: one descriptor set

	// Candidates lists the messages of a Protobuf schema that has several, if Message is the first only by default.
	Candidates []string `json:"candidates,omitempty"`
}

// Subject is a version of a subject in a schema registry.
type Subject struct {
	Name       string
	ID         uint32
	Kind       string // as in Schema
	Text       string
	References []Reference // direct and indirect; each follows those that it uses
}

// Reference is a schema that defines types for another.
type Reference struct {
	Name    string   `json:"name"`              // Avro: the full name of its type; otherwise as the referrer writes it
	Subject string   `json:"subject,omitempty"` // empty: Name
	Text    string   `json:"text"`
	Uses    []string `json:"uses,omitempty"` // as in Schema
}

// Field is one member of a JSON object.
type Field struct {
	Name  string `json:"name"`
	Value Value  `json:"value"`
}

// Sizes is a distribution of sizes in bytes.
type Sizes struct {
	Kind    string    `json:"kind"`              // "fixed", "uniform", "normal", "lognormal", "mix"
	A       float64   `json:"a,omitempty"`       // uniform: smallest; normal: mean; lognormal: p50
	B       float64   `json:"b,omitempty"`       // uniform: largest; normal: standard deviation; lognormal: p99
	Values  []int     `json:"values,omitempty"`  // mix
	Weights []float64 `json:"weights,omitempty"` // mix: of the values, > 0
	Max     int       `json:"max,omitempty"`     // larger draws are clamped
}

// Key says how record keys are chosen. The plans in stored results may also have the kinds "file" and "field", which
// can be reported and merged, but not run.
type Key struct {
	Kind  string  `json:"kind"` // "none", "sequential", "round_robin", "uniform", "zipf", "hot", "generated", "captured"
	N     int     `json:"n,omitempty"`
	S     float64 `json:"s,omitempty"`     // zipf exponent, > 0
	Hot   float64 `json:"hot,omitempty"`   // hot: fraction of the keys that is hot, (0, 1)
	Share float64 `json:"share,omitempty"` // hot: fraction of the records that go to hot keys, (0, 1)
	Path  string  `json:"path,omitempty"`  // file: source file; field: path within the value, "customer.id"
	Value *Value  `json:"value,omitempty"` // generated: the generator

	// Format says how a numbered key is written. It is one of KeyFormats, or empty for the first.
	Format string `json:"format,omitempty"`
}

// KeyFormats are the ways to write key number 7: "key-7", "7", or 4 or 8 big-endian bytes.
var KeyFormats = []string{"text", "decimal", "int32", "int64"}

// Stage is an interval of the schedule. The rate changes linearly from From to To (hold: From == To), or oscillates
// around From (wave: To is the final rate). offered.go computes rates, record counts and due times.
type Stage struct {
	Kind      string        `json:"kind"` // "hold", "ramp", "wave"
	Name      string        `json:"name"` // given, or "hold-1", "ramp-2", …
	Pos       Pos           `json:"pos"`
	Duration  time.Duration `json:"duration_ns"`
	From      float64       `json:"from"` // records per second
	To        float64       `json:"to"`
	Amplitude float64       `json:"amplitude,omitempty"` // wave: records per second above and below From, at most From
	Period    time.Duration `json:"period_ns,omitempty"` // wave: > 0
	Note      string        `json:"note,omitempty"`      // shape.curve: which of several rate columns it used
}

// Arrivals is the spacing of intended send times.
type Arrivals string

// The arrival processes.
const (
	Uniform Arrivals = "uniform"
	Poisson Arrivals = "poisson"
	// Recorded means that replays follow the timestamps of their captures. The stages only describe that load.
	Recorded Arrivals = "recorded"
)

// Invariant is a correctness property of the records, independent of performance.
type Invariant string

// The invariants that the engine can verify.
const (
	NoLoss       Invariant = "no_loss"
	NoDuplicates Invariant = "no_duplicates"
	InOrder      Invariant = "in_order"
	NoCorruption Invariant = "no_corruption"
	// read_committed consumers see exactly one output record per input record of a process(…)
	ExactlyOnce   Invariant = "exactly_once"
	ReadCommitted Invariant = "read_committed" // read_committed consumers see every committed record and no aborted one
	// a group never commits beyond the delivered offset and never resumes before a committed one
	CommittedOffsets Invariant = "committed_offsets"
	// a share group accepts or rejects every acknowledged record, or exhausts its attempts, and loses no dead letter
	AllFinished Invariant = "all_finished"
	// a share group never delivers a record after an acknowledgement that finished it succeeded
	NoRedeliveryAfterAck Invariant = "no_redelivery_after_ack"
	// a share group delivers a record only after the earlier ones with its key are finished
	InKeyOrder Invariant = "in_key_order"
)

// Invariants lists them all.
var Invariants = []Invariant{NoLoss, NoDuplicates, InOrder, NoCorruption, ExactlyOnce, ReadCommitted, CommittedOffsets,
	AllFinished, NoRedeliveryAfterAck, InKeyOrder}

// Threshold is `metric.stat op value`, evaluated over the whole run or one stage.
type Threshold struct {
	Expr   string `json:"expr"` // as written
	Pos    Pos    `json:"pos"`
	Metric string `json:"metric"` // "produce.latency"
	// "p99", "max", …; empty for plain numbers such as errors.rate
	Stat string `json:"stat,omitempty"`
	Op   string `json:"op"` // "<", "<=", ">", ">="
	// in the metric's base unit: nanoseconds, records/s, fraction, count
	Value         float64       `json:"value"`
	During        string        `json:"during,omitempty"`         // stage name; empty = whole run after warm-up
	Group         string        `json:"group,omitempty"`          // label: "consume.lag.max{group=ledger}"
	Topic         string        `json:"topic,omitempty"`          // label: "produce.latency.p99{topic=payments}"
	Window        time.Duration `json:"window_ns,omitempty"`      // evaluate each window of this length separately
	OfWindows     float64       `json:"of_windows,omitempty"`     // fraction of the windows that must pass, (0, 1]
	OutsideFaults bool          `json:"outside_faults,omitempty"` // exclude the time from a fault's start to its recovery
	Abort         bool          `json:"abort,omitempty"`          // abort the run as soon as the threshold can no longer pass
}

// Trend is a limit on a metric's slope in the steady state of each process lifetime, by least squares.
type Trend struct {
	Expr   string `json:"expr"` // "broker.memory.rss < 1MiB/h"
	Pos    Pos    `json:"pos"`
	Metric string `json:"metric"`
	Stat   string `json:"stat,omitempty"`
	Op     string `json:"op"` // "<", "<=", ">", ">="
	// in the metric's base unit, or a fraction of its mean if Relative, per Per
	Value    float64       `json:"value"`
	Relative bool          `json:"relative,omitempty"` // "2%/h"
	Per      time.Duration `json:"per_ns"`
	Optional bool          `json:"optional,omitempty"` // a run that is too short for it only warns
}

// Steady ends the warm-up when the metric's slope and spread over a rolling window are within a fraction of its mean.
type Steady struct {
	Pos     Pos           `json:"pos"`
	Metric  string        `json:"metric"`
	Stat    string        `json:"stat,omitempty"`
	Within  float64       `json:"within"` // fraction of the mean
	Over    time.Duration `json:"over_ns"`
	Timeout time.Duration `json:"timeout_ns"` // not steady by then: the measurement is invalid
}

// Executor is load without a rate schedule.
type Executor struct {
	Kind      string        `json:"kind"` // one of the kinds in executor_kinds.go
	Pos       Pos           `json:"pos"`
	Clients   int           `json:"clients,omitempty"`       // clients: each has one record in flight
	Think     time.Duration `json:"think_time_ns,omitempty"` // clients: pause after each acknowledgement
	Duration  time.Duration `json:"duration_ns,omitempty"`   // clients, full_speed
	InFlight  int           `json:"in_flight,omitempty"`     // full_speed: unacknowledged records; 0 = engine's choice
	Records   int64         `json:"records,omitempty"`       // records: the number to send at full speed
	SLO       []Threshold   `json:"slo,omitempty"`           // find_max_rate: thresholds that a rate must pass
	StartRate float64       `json:"start_rate,omitempty"`    // find_max_rate
	Hold      time.Duration `json:"hold_ns,omitempty"`       // find_max_rate: duration of each probe
	Tolerance float64       `json:"tolerance,omitempty"`     // find_max_rate: stop when the bounds are within this fraction

	// Throttle limits a closed model to this many records per second, unless it is 0.
	Throttle float64 `json:"throttle,omitempty"`
}

// Local is a cluster that the run starts on this machine.
type Local struct {
	Pos     Pos `json:"pos"`
	Brokers int `json:"brokers"`

	AutopilotDelay time.Duration `json:"autopilot_delay_ns,omitempty"` // 0: the broker's default
}

// Fault is one injected fault, or a recurring one if Every is set. At counts from the start of the stages.
type Fault struct {
	// one of the kinds in fault_kinds.go
	Kind    string   `json:"kind"`
	Pos     Pos      `json:"pos"`
	Targets []Target `json:"targets,omitempty"` // partition: the side that is isolated from everything else
	// partition, latency, packet_loss, bandwidth: only the links to these
	To    []Target      `json:"to,omitempty"`
	At    time.Duration `json:"at_ns"`              // "peak+5s" is already resolved
	Every time.Duration `json:"every_ns,omitempty"` // repeat from At (default: Every) until the last stage ends
	// of pause, partition, latency, packet_loss, bandwidth, slow_disk, disk_full, clock_skew, rollback_disk
	Duration     time.Duration `json:"duration_ns,omitempty"`
	RestartAfter time.Duration `json:"restart_after_ns,omitempty"` // kill: 0 = when the stages have ended
	// partition: both directions; else only what the target sends is lost
	Symmetric bool `json:"symmetric,omitempty"`
	// latency: added per direction; slow_disk: added per write and flush
	Delay  time.Duration `json:"delay_ns,omitempty"`
	Jitter time.Duration `json:"jitter_ns,omitempty"` // latency: uniform, plus or minus
	// slow_disk, instead of Delay: each target's disk stops for Pause in every Period
	Pause  time.Duration `json:"pause_ns,omitempty"`
	Period time.Duration `json:"period_ns,omitempty"`
	// packet_loss: fraction; simulated as TCP retransmission stalls
	Loss        float64       `json:"loss,omitempty"`
	Bandwidth   float64       `json:"bandwidth,omitempty"`       // bandwidth: bytes per second and direction
	Skew        time.Duration `json:"skew_ns,omitempty"`         // clock_skew
	Metadata    bool          `json:"metadata,omitempty"`        // corrupt_disk: also the metadata log
	Group       string        `json:"group,omitempty"`           // rebalance, restart_application
	Join        int           `json:"join,omitempty"`            // rebalance: members to add
	Leave       int           `json:"leave,omitempty"`           // rebalance: members to remove
	RejoinAfter time.Duration `json:"rejoin_after_ns,omitempty"` // rebalance: 0 = never rejoin
	Choices     []Fault       `json:"choices,omitempty"`         // random: one is chosen at each occurrence
	Seed        uint64        `json:"seed,omitempty"`            // random
}

// Target selects the broker or client that a fault affects. Roles such as leader are resolved when the fault starts.
type Target struct {
	// "leader", "follower", "controller", "coordinator", "broker", "brokers", "random", "rolling", "client"
	Kind      string `json:"kind"`
	Pos       Pos    `json:"pos"`
	Topic     string `json:"topic,omitempty"`     // leader, follower
	Partition int    `json:"partition,omitempty"` // leader, follower
	Group     string `json:"group,omitempty"`     // coordinator
	ID        int    `json:"id,omitempty"`        // broker
	Flow      string `json:"flow,omitempty"`      // client: "produce:orders", "consume:orders", "consume:orders:billing"
}
