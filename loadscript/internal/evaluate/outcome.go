package evaluate

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/ledger/reply"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/measure/groupwatch"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/plan/pace"
	"github.com/streambus/streambus/loadscript/internal/plan/workload"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Outcome is what is known about a scenario besides its metrics. A live run and a merge of segments both fill it in.
type Outcome struct {
	Counts   pace.Counts
	Entities report.Entities
	Drain    report.Drain
	Verdicts []ledger.Verdict // by topic, in script order
	Findings []report.Finding // about validity
	Warnings []report.Warning // of the checks before the load
	Notes    []string
	Cores    float64 // that a generator can use

	// UnmatchedPaths has a finding for each path that no record had. They do not replace a failure.
	UnmatchedPaths []report.Finding

	ProbeRecords int64 // acknowledged before the load

	Topics    []Topic    // in script order
	Producers []Producer // in script order; nil in the segments of earlier releases
	Consumers Consumers
	Watched   map[string]groupwatch.Result // only groups that could be measured
	Replies   reply.Totals                 // for a scenario with replies(…)
	Hook      *HookResult                  // nil without a verify hook

	ShareGroups []ledger.ShareVerdict // in script order

	End         time.Duration // on the load clock
	Interrupted bool
	DiskFull    string // if set, a full disk interrupted the run instead of a signal
	BrokerDied  bool
	VerifyErr   error // why verification did not finish
}

// Topic is a topic as the run found it on the cluster.
type Topic struct {
	Name        string
	Created     bool // by this run
	Replication int
	Settings    workload.Settings
	Stalls      []measure.StallTracker // one per partition
}

// Producer is what one produce flow sent.
type Producer struct {
	Sent   int64 `json:"sent"` // records of the load, including the warm-up
	Probes int64 `json:"probes,omitempty"`
	// Malformed says, for each topic whose consumers cannot read the flow's records, why not.
	Malformed map[string]string `json:"malformed,omitempty"`
}

// Consumer is what one consume flow achieved.
type Consumer struct {
	Plan             *plan.Consume
	Delivered, Bytes int64 // all records, including those of other producers
	Verified         int64 // the run's own records, as the ledger counts them
	Rebalances       []Rebalance

	Inspection Inspection

	Processed, Unprocessed int64 // for a processing flow

	Backlog, BacklogLeft int64         // see plan.Scenario.CatchesUp: offsets at the start, and those still unread
	CatchUp              time.Duration // time needed for the backlog; 0 if it was not finished
}

// Consumers lists a scenario's consume flows in script order.
type Consumers []Consumer

// Rebalance is one rebalance of a group. Took is -1 while it is in progress.
type Rebalance struct{ At, Took time.Duration }

// catchUpTimes returns how long each flow of a group, or of all if group is empty, took to read its backlog.
// known is false if one has not finished.
func (fs Consumers) catchUpTimes(group string) (list []time.Duration, known bool) {
	for _, f := range fs {
		if group != "" && f.Plan.Group != group {
			continue
		}
		took := f.CatchUp
		if took == 0 {
			return nil, false
		}
		list = append(list, took)
	}
	return list, true
}

// catchUpNotes describes how fast each flow read its backlog.
func (fs Consumers) catchUpNotes() (notes []string) {
	for _, f := range fs {
		size, took := f.Backlog, f.CatchUp
		switch {
		case size == 0 && f.Delivered > 0:
			notes = append(notes, workload.ConsumerName(f.Plan)+" started at the log end, so it had no backlog to catch up on")
		case size == 0:
			notes = append(notes, workload.ConsumerName(f.Plan)+" found nothing to read: it was already at the log end")
		case took == 0 && f.Plan.Late:
			notes = append(notes, fmt.Sprintf("%s started %s records behind, and ended %s behind",
				workload.ConsumerName(f.Plan), humanize.Count(size), humanize.Count(f.BacklogLeft)))
		case took == 0:
			notes = append(notes, fmt.Sprintf("%s has read %s of its backlog of %s records",
				workload.ConsumerName(f.Plan), humanize.Count(size-f.BacklogLeft), humanize.Count(size)))
		default:
			notes = append(notes, fmt.Sprintf("%s read its backlog of %s records in %s: %s",
				workload.ConsumerName(f.Plan), humanize.Count(size), humanize.Latency(int64(took)),
				report.FormatRate(float64(size)/took.Seconds())))
		}
	}
	return notes
}

// rebalanceTimes returns the durations of the rebalances that began in the window, for one group or, if group is empty,
// for all. An unfinished rebalance lasts until the end of the window.
func (fs Consumers) rebalanceTimes(group string, w workload.Window) (list []time.Duration) {
	for _, f := range fs {
		if group != "" && f.Plan.Group != group {
			continue
		}
		for _, r := range f.Rebalances {
			if r.At < w.From || r.At > w.To {
				continue
			}
			if r.Took < 0 {
				r.Took = max(w.To-r.At, 0)
			}
			list = append(list, r.Took)
		}
	}
	return list
}
