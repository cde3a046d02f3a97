package distributed

import (
	"time"

	"github.com/streambus/streambus/loadscript/internal/evaluate"
	"github.com/streambus/streambus/loadscript/internal/hist"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// schemaVersion changes when an older Merge could not read the format.
const schemaVersion = 1

type line struct {
	Head   *headLine   `json:"head,omitempty"`
	Second *secondLine `json:"second,omitempty"`
	Event  *eventLine  `json:"event,omitempty"`
	End    *endLine    `json:"end,omitempty"`
}

type headLine struct {
	Schema  int            `json:"schema"`
	RunID   string         `json:"run_id"`
	Index   int            `json:"segment"`
	Of      int            `json:"of"`
	Started time.Time      `json:"started"`
	Host    report.Host    `json:"host"`
	Cluster report.Cluster `json:"cluster"`
	Plan    *plan.Plan     `json:"plan"`
}

type secondLine struct {
	Scenario   int                         `json:"scenario"`
	Row        report.Second               `json:"row"`
	Late       int64                       `json:"late,omitempty"`
	Latencies  map[string]hist.SecondState `json:"latencies"`
	Parts      [][7]int64                  `json:"parts,omitempty"` // measure.Traffic of each submetric
	Boundaries []measure.Boundary          `json:"boundaries,omitempty"`

	segment int
}

// eventLine records the start of a fault or, with EndNs set, its end.
type eventLine struct {
	Scenario int          `json:"scenario"`
	Event    report.Event `json:"event"`
}

type endLine struct {
	Scenario int                 `json:"scenario"`
	Started  time.Time           `json:"started"`
	Tallies  [][][9]int64        `json:"tallies"` // counters by counter set and slot
	Series   []hist.SeriesState  `json:"series"`  // in the order of measure.MetricsState
	Counts   pace.Counts         `json:"counts"`
	Entities report.Entities     `json:"entities,omitzero"`
	Drain    report.Drain        `json:"drain"`
	Findings []report.Finding    `json:"findings,omitempty"`
	Paths    []report.Finding    `json:"unmatched_paths,omitempty"`
	Warnings []report.Warning    `json:"warnings,omitempty"`
	Notes    []string            `json:"notes,omitempty"`
	Errors   map[string]int64    `json:"errors,omitempty"`
	Cores    float64             `json:"cores"`
	Seconds  int                 `json:"seconds"` // seconds with a known generator CPU time; Busy counts the overloaded ones
	Busy     int                 `json:"busy"`
	CutNs    int64               `json:"cut_ns,omitempty"`
	LoadNs   int64               `json:"load_ns,omitempty"` // duration of a closed model
	Flows    []flowResult        `json:"flows,omitempty"`   // consume flows, in script order
	Topics   []topicResult       `json:"topics"`
	Probes   int64               `json:"probe_records,omitempty"`
	Watched  map[string][2]int64 `json:"watched,omitempty"` // last and maximum lag of each watched group
	// Groups has all figures of the watched groups. Earlier releases wrote only Watched.
	Groups map[string]groupwatch.Result `json:"watched_groups,omitempty"`

	Producers []evaluate.Producer `json:"producers,omitempty"` // in script order; earlier releases did not write them

	Wire      report.Wire       `json:"wire,omitzero"`
	Breakdown measure.Breakdown `json:"breakdown,omitzero"`
}

type flowResult struct {
	Inspection evaluate.Inspection `json:"inspection,omitzero"`

	Delivered  int64      `json:"delivered"`
	Bytes      int64      `json:"bytes"`
	Rebalances [][2]int64 `json:"rebalances,omitempty"`
}

type topicResult struct {
	Ledger      ledger.State       `json:"ledger"`
	Exclusive   bool               `json:"exclusive"`
	Replication int                `json:"replication"`
	Settings    map[string]string  `json:"settings,omitempty"`
	LogStart    []int64            `json:"log_start,omitempty"` // set if retention may have deleted records
	Silences    [][]report.Silence `json:"silences,omitempty"`  // by partition
	LongestNs   []int64            `json:"longest_ns,omitempty"`
}
