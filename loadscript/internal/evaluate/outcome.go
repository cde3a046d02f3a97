package evaluate

import (
	"fmt"
	"time"

	"github.com/streambus/streambus/loadscript/internal/ledger"
	"github.com/streambus/streambus/loadscript/internal/measure"
	"github.com/streambus/streambus/loadscript/internal/pace"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/reply"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/loadscript/internal/workload"
)

// Outcome is what is known about a scenario besides its metrics. A live run and a merge of segments both fill it in.
type Outcome struct {
	Counts   pace.Counts
	Drain    report.Drain
	Verdicts []ledger.Verdict // by topic, in script order
	Findings []report.Finding // about validity
	Notes    []string
	Cores    float64 // that a generator can use

	ProbeRecords int64 // acknowledged before the load

	Topics    []Topic // in script order
	Consumers Consumers
	Watched   map[string]GroupLag // only groups that could be measured
	Replies   reply.Result        // for a scenario with replies(…)

	ShareGroups []ledger.ShareVerdict // in script order

	End         time.Duration // on the load clock
	Interrupted bool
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

// Consumer is what one consume flow achieved.
type Consumer struct {
	Plan             *plan.Consume
	Delivered, Bytes int64 // all records, including those of other producers
	Verified         int64 // the run's own records, as the ledger counts them
	Rebalances       []Rebalance

	Processed, Unprocessed int64 // for a processing flow

	Backlog, BacklogLeft int64         // see plan.Scenario.CatchesUp: offsets at the start, and those still unread
	CatchUp              time.Duration // time needed for the backlog; 0 if it was not finished
}

// Consumers lists a scenario's consume flows in script order.
type Consumers []Consumer

// Rebalance is one rebalance of a group. Took is -1 while it is in progress.
type Rebalance struct{ At, Took time.Duration }

// GroupLag is the last and the maximum lag of a watched group.
type GroupLag struct{ Last, Max int64 }

// catchUpTimes returns how long each flow took to read its backlog. known is false if one has not finished.
func (fs Consumers) catchUpTimes() (list []time.Duration, known bool) {
	for _, f := range fs {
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
		case size == 0:
			notes = append(notes, workload.ConsumerName(f.Plan)+" found nothing to read: it was already at the log end")
		case took == 0 && f.Plan.Late:
			notes = append(notes, fmt.Sprintf("%s started %s records behind, and ended %s behind",
				workload.ConsumerName(f.Plan), plan.FormatCount(size), plan.FormatCount(f.BacklogLeft)))
		case took == 0:
			notes = append(notes, fmt.Sprintf("%s has read %s of its backlog of %s records",
				workload.ConsumerName(f.Plan), plan.FormatCount(size-f.BacklogLeft), plan.FormatCount(size)))
		default:
			notes = append(notes, fmt.Sprintf("%s read its backlog of %s records in %s: %s",
				workload.ConsumerName(f.Plan), plan.FormatCount(size), report.FormatLatency(int64(took)),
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

// watchedGroups returns a note on each watched group's lag, and a finding for each group that could not be measured.
func (ev *Evaluator) watchedGroups(rows []report.Second) (notes []string, findings []report.Finding) {
	for _, g := range ev.plan.Watch {
		if s, ok := ev.outcome.Watched[g.Group]; ok {
			// use the samples that a threshold uses, so that both give the same maximum
			lag := newAggregate("consume.lag", "max", "", g.Group)
			for _, row := range rows {
				lag.add(measure.Sample{Second: row}, ev.schedule.Measured())
			}
			if !lag.empty() {
				s.Max = int64(lag.max)
			}
			notes = append(notes, fmt.Sprintf("watched group %s was at most %s records behind, and %s at the end",
				g.Group, plan.FormatCount(s.Max), plan.FormatCount(s.Last)))
			continue
		}
		f := report.Finding{Name: "group " + g.Group + " is watched", Required: "committed offsets on this cluster", Measured: "none"}
		if loaded := ev.plan.WrittenTopics(); g.Topic != "" {
			f.Required = "committed offsets for topic " + g.Topic
		} else if len(loaded) > 0 {
			f.Required = "committed offsets for topic " + loaded[0]
			if len(loaded) > 1 {
				f.Required += " or another loaded topic"
			}
			f.Measured = "none; check that its consumers are running, or name the topic that it reads with watch(…, topic = …)"
		}
		findings = append(findings, f)
	}
	return notes, findings
}
