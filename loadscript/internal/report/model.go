package report

import (
	"encoding/json"
	"maps"
	"slices"
	"time"

	preflight "github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

// SchemaVersion is the version of results.json. It changes when a field is removed or changes meaning, not when one is
// added.
const SchemaVersion = 1

// Results is results.json. Times ending in _ns are nanoseconds, rates records per second, sizes bytes.
type Results struct {
	Schema      int                `json:"schema"`
	RunID       string             `json:"run_id"`
	Script      string             `json:"script"`
	Sources     []Source           `json:"sources,omitempty"` // the script and the modules it loads
	Version     string             `json:"version,omitempty"` // loadscript's version and commit
	Title       string             `json:"title,omitempty"`
	Params      []plan.Param       `json:"params,omitempty"`
	Started     time.Time          `json:"started"`
	ElapsedNs   int64              `json:"elapsed_ns"`
	Host        Host               `json:"host"`
	Generators  []Host             `json:"generators,omitempty"` // distributed run: the host of each segment
	Preflight   []preflight.Result `json:"preflight,omitempty"`  // host checks made just before the load
	Cluster     Cluster            `json:"cluster"`
	Interrupted bool               `json:"interrupted"`
	Partial     bool               `json:"partial,omitempty"` // a checkpoint of a run that was killed or is still running
	Refused     bool               `json:"-"`                 // the script does not fit the cluster, so the load never began
	Scenarios   []Scenario         `json:"scenarios"`
	Verdict     Verdict            `json:"verdict"`

	ClientProperties []ClientProperty `json:"client_properties,omitempty"`

	// Plan is what the run is executing, for the live page. Only the partial results of a running test have it.
	Plan *plan.Plan `json:"-"`
	// Repeats counts the runs of --repeat, for the live page.
	Repeats string `json:"-"`
}

// ClientProperty says what became of a line of a client properties file or a driver file.
type ClientProperty struct {
	File   string `json:"file"`
	Line   int    `json:"line"`
	Name   string `json:"name"`
	Value  string `json:"value,omitempty"`  // only if it cannot be a secret
	Status string `json:"status"`           // "applied" or "no effect"; a refused property prevents the run
	Reason string `json:"reason,omitempty"` // why it has no effect, or how it was applied
}

// Source is a file that the plan was built from.
type Source struct {
	Path   string `json:"path"`
	SHA256 string `json:"sha256"` // hexadecimal
}

// Host is the machine that the generator ran on.
type Host struct {
	Name   string `json:"name"`
	OS     string `json:"os"`
	Arch   string `json:"arch"`
	Kernel string `json:"kernel,omitempty"`
	CPU    string `json:"cpu,omitempty"`
	Cores  int    `json:"cores"`
	// the cores that the generator may use, if a cgroup quota or GOMAXPROCS allows fewer than Cores
	CPULimit float64 `json:"cpu_limit,omitempty"`
	Memory   int64   `json:"memory_bytes,omitempty"`
	Go       string  `json:"go"`
}

// Cluster describes the system under test.
type Cluster struct {
	Brokers  []string        `json:"brokers"`
	Nodes    int             `json:"nodes"`
	Embedded bool            `json:"embedded"`         // started by loadscript itself
	Shared   bool            `json:"shared"`           // broker and generator share this machine's cores
	Config   []BrokerSetting `json:"config,omitempty"` // non-default settings, without secrets
	Exit     string          `json:"exit,omitempty"`   // if the embedded broker crashed: its exit status and log tail
}

// BrokerSetting is a non-default broker setting.
type BrokerSetting struct {
	Name   string `json:"name"`
	Value  string `json:"value"`
	Broker int32  `json:"broker"` // -1: all brokers
}

// Verdict is the outcome of the whole run.
type Verdict struct {
	Pass     bool     `json:"pass"`
	ExitCode int      `json:"exit_code"`
	Meaning  string   `json:"meaning"`
	Reasons  []string `json:"reasons,omitempty"` // failure reasons, most severe first
	// Warnings are the findings of all scenarios that do not affect the exit code.
	Warnings []string `json:"warnings,omitempty"`
}

// Fail adds a failure that happened outside the scenarios.
func (v *Verdict) Fail(code plan.ExitCode, reason string) {
	code = plan.Worse(plan.ExitCode(v.ExitCode), code)
	v.Pass, v.ExitCode, v.Meaning, v.Reasons = false, int(code), code.String(), append(v.Reasons, reason)
}

// Scenario is one scenario's outcome.
type Scenario struct {
	Name        string                `json:"name"`
	Seed        uint64                `json:"seed"`
	Started     time.Time             `json:"started"`
	Flows       []string              `json:"flows"` // "produce orders: 2 producers, 1KiB values, acks=all, …"
	Stages      []Stage               `json:"stages"`
	WarmupNs    int64                 `json:"warmup_ns"`
	Ran         bool                  `json:"ran"`               // false: it failed before the first record; see Error
	Partial     bool                  `json:"partial,omitempty"` // it was still running at a checkpoint
	Error       string                `json:"error,omitempty"`
	Totals      Totals                `json:"totals"`
	Replies     *Replies              `json:"replies,omitempty"`   // with replies(…)
	Watched     []Consumer            `json:"watched,omitempty"`   // with watch(…); see Consumers
	CatchUps    []CatchUp             `json:"catch_ups,omitempty"` // consumers that began with a backlog
	Metrics     []Metric              `json:"metrics"`
	Drain       Drain                 `json:"drain"`
	Ledger      []ledger.Verdict      `json:"ledger"`
	ShareGroups []ledger.ShareVerdict `json:"share_groups,omitempty"` // with share_consume(…)
	Invariants  []Invariant           `json:"invariants"`
	Thresholds  []Threshold           `json:"thresholds"`
	Targets     []Threshold           `json:"targets,omitempty"` // only reported; Skipped if not measured
	Validity    Validity              `json:"validity"`
	Series      []Second              `json:"series"`
	ExitCode    int                   `json:"exit_code"`
	Reasons     []string              `json:"reasons,omitempty"`
	Warnings    []Warning             `json:"warnings,omitempty"`
	Notes       []string              `json:"notes,omitempty"`
	Curves      []Curve               `json:"curves"`
	Config      plan.Scenario         `json:"plan"`
	Parts       []Part                `json:"parts,omitempty"`      // by topic, then by group; empty if there is only one of each
	Peaks       map[string]float64    `json:"peaks,omitempty"`      // "in_flight", "lag", "unavailable_ns"
	Events      []Event               `json:"events,omitempty"`     // in time order: faults, rebalances, leader changes
	Recoveries  []Recovery            `json:"recoveries,omitempty"` // one for each applied fault and each incident
	Silences    []Silence             `json:"silences,omitempty"`   // intervals without acknowledgements, by partition
	Heat        *Heat                 `json:"heat,omitempty"`       // produce.latency over time
	Wire        Wire                  `json:"wire,omitzero"`
	Breakdown   *Breakdown            `json:"breakdown,omitempty"`
	Bottleneck  *Bottleneck           `json:"bottleneck,omitempty"`
	Trends      []Trend               `json:"trends,omitempty"`
	Probes      []Probe               `json:"probes,omitempty"`   // find_max_rate: the probed rates
	MaxRate     float64               `json:"max_rate,omitempty"` // find_max_rate: the highest passing rate
	// find_max_rate with a lifecycle: the entities that begin, and the records of all flows and steps, per second at MaxRate
	MaxEntityRate float64 `json:"max_entity_rate,omitempty"`
	MaxRecordRate float64 `json:"max_record_rate,omitempty"`
	// find_max_rate: why the cluster may sustain more than MaxRate; empty if the search found the cluster's limit
	MaxRateCaveat string `json:"max_rate_caveat,omitempty"`
	// find_max_rate, if a trial had diverted replies: the highest passing rate without any, or 0 if there is none
	MaxRateUndiverted *float64 `json:"max_rate_undiverted,omitempty"`

	// LoadLength is the planned length of a running scenario's load, for the live page. It is 0 if its end is open.
	LoadLength time.Duration `json:"-"`
}

// MarshalJSON adds the scenario's tables to its stored fields (R6).
func (s *Scenario) MarshalJSON() ([]byte, error) {
	type stored Scenario
	return json.Marshal(struct {
		*stored
		Checks    []Check    `json:"checks,omitempty"`
		Figures   []Figure   `json:"figures,omitempty"`
		Consumers []Consumer `json:"consumers,omitempty"`
	}{(*stored)(s), s.Checks(), s.Figures(), s.Consumers()})
}

// Stage holds the results of one stage. All numbers exclude the warm-up.
type Stage struct {
	Name        string  `json:"name"`
	StartNs     int64   `json:"start_ns"`
	EndNs       int64   `json:"end_ns"`
	From        float64 `json:"from"`
	To          float64 `json:"to"`
	OfferedRate float64 `json:"offered_rate"` // mean
	AckedRate   float64 `json:"acked_rate"`   // mean, by time of acknowledgement
	ConsumeRate float64 `json:"consume_rate"`
	Records     int64   `json:"records"` // acknowledged records whose intended send time is in the stage
	Errors      int64   `json:"errors"`  // failed and unknown
}

// Length is rounded for display, because a count at a rate can last any number of nanoseconds.
func (s *Stage) Length() time.Duration {
	return time.Duration(s.EndNs - s.StartNs).Round(time.Millisecond)
}

// Totals counts records, warm-up included.
type Totals struct {
	Offered     int64   `json:"offered"` // scheduled until the end or the interrupt
	Handed      int64   `json:"handed"`  // sent to the client
	Acked       int64   `json:"acked"`   // for acks=0: written
	Failed      int64   `json:"failed"`
	Unknown     int64   `json:"unknown"`           // timeout or broken connection: may or may not be in the log
	Aborted     int64   `json:"aborted,omitempty"` // in aborted transactions
	Dropped     int64   `json:"dropped"`           // never sent to the client
	Late        int64   `json:"late"`
	Pressed     int64   `json:"pressed"` // delayed by backpressure from the in-flight limit
	Delivered   int64   `json:"delivered"`
	Bytes       int64   `json:"bytes"`                 // acknowledged value bytes, as sent
	Unconfirmed int64   `json:"unconfirmed,omitempty"` // the part of Acked sent with acks=0
	OfferedRate float64 `json:"offered_rate"`          // like all rates here, the mean after the warm-up
	HandedRate  float64 `json:"handed_rate"`
	AckedRate   float64 `json:"acked_rate"`
	ConsumeRate float64 `json:"consume_rate"`
	ErrorsRate  float64 `json:"errors_rate"` // fraction of the records sent to the client

	Processed   int64   `json:"processed,omitempty"` // committed by process(…)
	ProcessRate float64 `json:"process_rate,omitempty"`

	ProbeRecords int64 `json:"probe_records,omitempty"` // written before the load, and in no other count

	Entities Entities `json:"entities,omitzero"` // of lifecycle(…)

	Warmup WarmupTotals `json:"warmup,omitzero"`
}

// WarmupTotals is the part of Totals that was due in the warm-up.
type WarmupTotals struct {
	Handed  int64 `json:"handed"`
	Failed  int64 `json:"failed"`
	Unknown int64 `json:"unknown"`
	Dropped int64 `json:"dropped"`
}

// AfterWarmup returns the totals with the errors and drops that thresholds count.
func (t Totals) AfterWarmup() Totals {
	if w := t.Warmup; w != (WarmupTotals{}) {
		t.Handed, t.Failed, t.Unknown, t.Dropped = t.Handed-w.Handed, t.Failed-w.Failed, t.Unknown-w.Unknown, t.Dropped-w.Dropped
		t.ErrorsRate = float64(t.Failed+t.Unknown) / float64(max(t.Handed, 1))
	}
	return t
}

// Part holds the results of one topic or consumer group. Counts include the warm-up; rates and latencies do not.
type Part struct {
	Topic       string   `json:"topic,omitempty"`
	Group       string   `json:"group,omitempty"`
	Acked       int64    `json:"acked,omitempty"`
	Failed      int64    `json:"failed,omitempty"`
	Unknown     int64    `json:"unknown,omitempty"`
	Dropped     int64    `json:"dropped,omitempty"`
	Bytes       int64    `json:"bytes,omitempty"` // acknowledged value bytes
	OfferedRate float64  `json:"offered_rate,omitempty"`
	AckedRate   float64  `json:"acked_rate,omitempty"`
	BytesRate   float64  `json:"bytes_rate,omitempty"`
	ErrorsRate  float64  `json:"errors_rate,omitempty"` // fraction of the records sent to the client
	Delivered   int64    `json:"delivered,omitempty"`
	ConsumeRate float64  `json:"consume_rate,omitempty"`
	ReadBytes   int64    `json:"read_bytes,omitempty"`
	Lag         int64    `json:"lag,omitempty"`     // the group's maximum
	Produce     *Latency `json:"produce,omitempty"` // produce.latency
	E2E         *Latency `json:"e2e,omitempty"`
}

// Metric is a latency over the whole run after the warm-up, and per stage.
type Metric struct {
	Name   string    `json:"name"`
	Whole  Latency   `json:"whole"`
	Stages []Latency `json:"stages"`
}

// Latency is the distribution of one latency.
type Latency struct {
	Count   int64 `json:"count"`
	Clamped int64 `json:"clamped,omitempty"` // samples above hist.Max, recorded as that
	MinNs   int64 `json:"min_ns"`
	MeanNs  int64 `json:"mean_ns"`
	P50Ns   int64 `json:"p50_ns"`
	P90Ns   int64 `json:"p90_ns"`
	P95Ns   int64 `json:"p95_ns"`
	P99Ns   int64 `json:"p99_ns"`
	P999Ns  int64 `json:"p99_9_ns"`
	P9999Ns int64 `json:"p99_99_ns"`
	MaxNs   int64 `json:"max_ns"`
}

// NewLatency summarises a histogram.
func NewLatency(h *hist.Histogram) Latency {
	q := func(f float64) int64 { return int64(h.Quantile(f)) }
	return Latency{
		Count: h.Count(), Clamped: h.Clamped(), MinNs: int64(h.Min()), MeanNs: int64(h.Mean()),
		P50Ns: q(.5), P90Ns: q(.9), P95Ns: q(.95), P99Ns: q(.99), P999Ns: q(.999), P9999Ns: q(.9999), MaxNs: int64(h.Max()),
	}
}

// Curve is a percentile curve: one line of the plot.
type Curve struct {
	Metric string       `json:"metric"`
	Stage  string       `json:"stage"`
	Points []CurvePoint `json:"points"`
}

// CurvePoint is (1/(1-quantile), latency); the last point stands for the maximum.
type CurvePoint struct {
	Inverse float64 `json:"x"`
	ValueNs int64   `json:"ns"`
}

// Drain is the phase after the last stage.
type Drain struct {
	TookNs    int64  `json:"took_ns"`
	Converged bool   `json:"converged"` // every acknowledged record was consumed and no consumer lagged
	Detail    string `json:"detail,omitempty"`
}

// Invariant is the result of verifying one invariant.
type Invariant struct {
	Name     string   `json:"name"`
	Judged   bool     `json:"judged"` // false: the script did not request it, and Count is informational
	Pass     bool     `json:"pass"`
	Count    int64    `json:"count"`
	Detail   string   `json:"detail,omitempty"`
	Examples []string `json:"examples,omitempty"`
	// Unchecked means that the run could not have found every violation, so a Count of 0 proves nothing.
	Unchecked bool `json:"unchecked,omitempty"`
}

// Threshold is the result of evaluating one threshold.
type Threshold struct {
	Expr    string  `json:"expr"`
	During  string  `json:"during,omitempty"`
	Value   float64 `json:"value"` // measured, in the metric's base unit
	Shown   string  `json:"shown"` // Value, formatted for display
	Pass    bool    `json:"pass"`
	Samples int64   `json:"samples"` // sample count, for latencies
	Weak    bool    `json:"weak"`    // too few samples for that percentile
	Detail  string  `json:"detail,omitempty"`
	AtLeast bool    `json:"at_least,omitempty"` // Value is only a lower bound, which passes no upper limit
	Skipped bool    `json:"skipped,omitempty"`  // the run could not evaluate it, as Detail explains; Pass is false
	Invalid bool    `json:"invalid,omitempty"`  // it was skipped, and that makes the run invalid
	Warn    bool    `json:"warn,omitempty"`     // it was missed, which the run only reports; Pass is false

	// For a threshold with a window: the start of the first window that failed, and the end of the last.
	MissedFromNs int64 `json:"missed_from_ns,omitempty"`
	MissedToNs   int64 `json:"missed_to_ns,omitempty"`

	// Examples describes the first replies that failed the threshold.
	Examples []string `json:"examples,omitempty"`
}

// Failed reports whether the threshold fails the run.
func (t *Threshold) Failed() bool { return !t.Pass && !t.Skipped && !t.Warn }

// Event is something that happened while a scenario ran. It is also a line of events.jsonl.
type Event struct {
	TNs    int64  `json:"t_ns"`             // since the first record was due
	EndNs  int64  `json:"end_ns,omitempty"` // 0: instantaneous, or still active
	Kind   string `json:"kind"`             // "stage", "fault", "incident", "rebalance", "phase", "abort", "violation"
	Name   string `json:"name"`             // "kill leader(payments/0)", a stage, a group
	Target string `json:"target,omitempty"` // the resolved target: "broker 2 (127.0.0.1:9092)"
	Detail string `json:"detail,omitempty"`
	Error  string `json:"error,omitempty"` // why a fault could not be applied
}

// KindIncident is the Kind of an event that the run observed in the cluster, rather than injected as a fault.
const KindIncident = "incident"

// Disrupts reports whether the event is a fault or an incident.
func (e Event) Disrupts() bool { return e.Kind == "fault" || e.Kind == KindIncident }

// Replaces reports whether e is a later state of the fault or incident o. An incident's name may change while it lasts.
func (e Event) Replaces(o Event) bool {
	return e.Kind == o.Kind && e.TNs == o.TNs && (e.Kind == KindIncident || e.Name == o.Name && e.Target == o.Target)
}

// Recovery describes how the cluster recovered from a fault or an incident.
type Recovery struct {
	Incident      bool   `json:"incident,omitempty"`
	Fault         string `json:"fault"`
	Target        string `json:"target"`
	BeginNs       int64  `json:"begin_ns"`
	EndNs         int64  `json:"end_ns"`         // when the fault was healed; 0 if it has not ended
	UnavailableNs int64  `json:"unavailable_ns"` // longest partition unavailability between BeginNs and the next fault
	// from EndNs until all flows returned to their pre-fault range; -1: never, or see Next and Unknown
	RecoveryNs int64 `json:"recovery_ns"`
	// the fault that started before recovery finished, leaving the recovery time unknown
	Next    string `json:"next,omitempty"`
	NextNs  int64  `json:"next_ns,omitempty"`
	Unknown string `json:"unknown,omitempty"` // why the recovery could not be measured
	Detail  string `json:"detail,omitempty"`  // the pre-fault range: "rate 2.9k to 3.1k/s, p99 below 24ms"
}

// Took returns the recovery time, or -1 if the cluster never recovered. If the next fault started first, known is false
// and the time is a lower bound. If it could not be measured, that bound is 0.
func (r *Recovery) Took() (ns int64, known bool) {
	if r.Unknown != "" {
		return 0, false
	}
	if r.Next != "" {
		return r.NextNs - r.EndNs, false
	}
	return r.RecoveryNs, true
}

// MinSilence is the shortest Silence that is listed. Shorter ones are ordinary waits, which the latencies show.
const MinSilence = 100 * time.Millisecond

// Silence is an interval in which a partition was unavailable: records were pending and none was acknowledged.
type Silence struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	BeginNs   int64  `json:"begin_ns"`
	EndNs     int64  `json:"end_ns"`
	Ongoing   bool   `json:"ongoing,omitempty"` // it had not ended at this checkpoint
}

// Heat is a latency heat map: record counts by latency bucket and time interval, in at most 600 columns.
type Heat struct {
	EdgesNs []int64   `json:"edges_ns"` // ascending; row i is [EdgesNs[i], EdgesNs[i+1])
	WidthNs int64     `json:"width_ns"` // of a column
	Columns [][]int64 `json:"columns"`  // counts by row
}

// Trend is the result of evaluating a limit on a slope.
type Trend struct {
	Expr    string  `json:"expr"`
	Slope   float64 `json:"slope"` // in the trend's unit
	Shown   string  `json:"shown"`
	Pass    bool    `json:"pass"`
	Weak    bool    `json:"weak"`              // the run was too short or too noisy to tell the slope from its limit
	Short   bool    `json:"short,omitempty"`   // it is weak because the run was too short
	Invalid bool    `json:"invalid,omitempty"` // that makes the run invalid
	Detail  string  `json:"detail,omitempty"`  // what the slope was fitted to, or why it is weak
	Warn    bool    `json:"warn,omitempty"`    // it was missed, which the run only reports; Pass is false
}

// Failed reports whether the trend fails the run. A weak one does not prove that the limit was exceeded.
func (t *Trend) Failed() bool { return !t.Pass && !t.Weak && !t.Warn }

// Probe is one trial of find_max_rate. A rate may have several.
type Probe struct {
	Rate   float64 `json:"rate"`
	Pass   bool    `json:"pass"`
	Detail string  `json:"detail"` // the deciding threshold: "produce.latency.p99 = 12ms < 20ms"
	// the generator's limit that a failed probe reached; the failure then says nothing about the cluster
	GeneratorLimit string `json:"generator_limit,omitempty"`
	Discarded      bool   `json:"discarded,omitempty"` // an incident disturbed it, so it does not count
	Diverted       int64  `json:"diverted,omitempty"`  // replies in an alternative topic
}

// Broker is a one-second sample of a broker process. Unknown fields are -1.
type Broker struct {
	ID         int32   `json:"id"`
	PID        int     `json:"pid,omitempty"` // of a local process; a restart changes it
	CPU        float64 `json:"cpu"`           // cores in use
	RSS        int64   `json:"rss_bytes"`
	DiskRead   float64 `json:"disk_read"` // bytes per second, as all rates here
	DiskWrite  float64 `json:"disk_write"`
	NetIn      float64 `json:"net_in"`
	NetOut     float64 `json:"net_out"`
	FDs        int64   `json:"fds"`
	Goroutines int64   `json:"goroutines"`
}

// Sink receives measurements during the run, so memory stays bounded and the data survives a crash. Concurrent
// scenarios call it from their own goroutines. The caller owns the histograms, which are valid only during the call. An
// implementation keeps its errors and returns them when it is closed.
type Sink interface {
	Begin(scenario string, started time.Time)
	Second(scenario string, row Second, latencies map[string]*hist.Histogram) // by metric: "produce.latency", …
	Event(scenario string, e Event)
	End(scenario string) // may not be called for the last scenarios
}

// Validity states whether the results measure the broker rather than the generator.
type Validity struct {
	Valid    bool      `json:"valid"`
	Findings []Finding `json:"findings"`
	// the limit that the generator reached, if any; max_in_flight is one that leaves the measurement valid
	GeneratorLimit string `json:"generator_limit,omitempty"`
}

// GeneratorFailed reports whether a check of the generator's own speed invalidated the measurement.
func (v Validity) GeneratorFailed() bool {
	return slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Generator && !f.Pass })
}

// Consequence says what an invalid measurement means for the reader of its numbers.
func (v Validity) Consequence() string {
	if v.GeneratorFailed() {
		return "the numbers do not reflect the planned load"
	}
	if i := slices.IndexFunc(v.Findings, func(f Finding) bool { return !f.Pass }); i >= 0 {
		return `the results are incomplete, because the check "` + v.Findings[i].Name + `" failed`
	}
	return "the results are incomplete"
}

// Finding is the result of one validity check.
type Finding struct {
	Name     string `json:"name"`
	Required string `json:"required"`
	Measured string `json:"measured"`
	Pass     bool   `json:"pass"`
	Warn     bool   `json:"warn,omitempty"` // passed with a warning; see Detail
	Detail   string `json:"detail,omitempty"`

	Generator bool `json:"generator,omitempty"` // the check is of the generator's own speed
}

// Second is one row of the time series. It ends at TNs and lasts WidthNs, normally one second. Its latencies cover the
// records acknowledged or delivered in that interval.
type Second struct {
	TNs       int64            `json:"t_ns"`
	WidthNs   int64            `json:"width_ns"`
	Offered   float64          `json:"offered"` // records, as all counts here
	Handed    int64            `json:"handed"`
	Acked     int64            `json:"acked"`
	Errors    int64            `json:"errors"`
	Dropped   int64            `json:"dropped"`
	Delivered int64            `json:"delivered"`
	InFlight  int64            `json:"in_flight"`
	Lag       int64            `json:"lag"`
	Produce   Quantiles        `json:"produce"`
	Service   Quantiles        `json:"service"`
	Delay     Quantiles        `json:"delay"`
	E2E       Quantiles        `json:"e2e"`
	GenCPU    float64          `json:"generator_cpu"` // cores in use
	BrokerCPU float64          `json:"broker_cpu"`    // cores in use, all brokers; -1: not known
	Brokers   []Broker         `json:"brokers,omitempty"`
	Lags      map[string]int64 `json:"lags,omitempty"` // by group, or by topic for a consumer without a group
	GenRSS    int64            `json:"generator_rss_bytes,omitempty"`
	GCPauseNs int64            `json:"gc_pause_ns,omitempty"` // the generator's total in this second
	Bytes     int64            `json:"bytes,omitempty"`       // acknowledged value bytes
	ReadBytes int64            `json:"read_bytes,omitempty"`  // delivered value bytes
	Processed int64            `json:"processed,omitempty"`   // committed by process(…)
	Process   Quantiles        `json:"process,omitzero"`
	Replies   ReplySecond      `json:"replies,omitzero"`
	Reply     Quantiles        `json:"reply,omitzero"` // reply.latency

	Violations int64 `json:"violations,omitempty"` // of invariants, found since the load began

	ProduceThrottleNs int64 `json:"produce_throttle_ns,omitempty"` // the longest throttle time in effect
	ConsumeThrottleNs int64 `json:"consume_throttle_ns,omitempty"`

	Topics map[string]PartSecond `json:"topics,omitempty"` // acknowledged, for some of the topics in Scenario.Parts
	Groups map[string]PartSecond `json:"groups,omitempty"` // delivered, likewise

	Watched map[string]WatchedSecond `json:"watched,omitempty"` // by group
}

// PartSecond is one topic's or group's share of a Second.
type PartSecond struct {
	Records int64 `json:"records"`
	Errors  int64 `json:"errors,omitempty"`
	Bytes   int64 `json:"bytes"`
	P99Ns   int64 `json:"p99_ns,omitempty"` // of produce.latency, or e2e.latency
}

// And merges two samples: counts are summed and the higher latency is kept.
func (p PartSecond) And(q PartSecond) PartSecond {
	return PartSecond{p.Records + q.Records, p.Errors + q.Errors, p.Bytes + q.Bytes, max(p.P99Ns, q.P99Ns)}
}

// AddParts merges the parts of two adjacent rows without modifying either.
func AddParts(a, b map[string]PartSecond) map[string]PartSecond {
	if len(a) == 0 {
		return b
	}
	out := maps.Clone(a)
	for name, y := range b {
		out[name] = out[name].And(y)
	}
	return out
}

// Quantiles summarizes one latency metric over one second.
type Quantiles struct {
	N      int64 `json:"n"`
	P50Ns  int64 `json:"p50_ns"`
	P90Ns  int64 `json:"p90_ns"`
	P99Ns  int64 `json:"p99_ns"`
	P999Ns int64 `json:"p99_9_ns"`
	MaxNs  int64 `json:"max_ns"`
}

// NewQuantiles converts a summary.
func NewQuantiles(s hist.Summary) Quantiles {
	return Quantiles{s.Count, int64(s.P50), int64(s.P90), int64(s.P99), int64(s.P999), int64(s.Hi)}
}

// Snapshot is the state of a scenario while it runs.
type Snapshot struct {
	Scenario string
	Index    int // among Count scenarios
	Count    int
	Round    int    // scenarios of the same round run concurrently
	Phase    string // "preparing", "running", "draining", "verifying"
	Stage    string
	Elapsed  time.Duration // since the first record was due
	Total    time.Duration // of all stages
	Offered  float64       // records per second now
	Achieved float64       // acknowledged per second
	Consumed float64
	P50, P99 time.Duration
	Errors   int64
	Dropped  int64
	InFlight int64
	Lag      int64
	Reads    bool   // the scenario has a consumer
	Alone    bool   // the scenario has consumers only
	Fault    string // the active fault

	Violations int64    // of invariants, found so far
	Figures    []Figure // from Live

	Detail string        // progress of the setup or the verification; may be empty
	Since  time.Duration // time since that phase started
}

// PartialReason begins the reason for which every checkpoint of a running scenario fails.
const PartialReason = "the results end after "
