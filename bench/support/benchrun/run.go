package benchrun

import (
	"cmp"
	"flag"
	"maps"
	"os"
	"testing"
	"time"

	"github.com/streambus/streambus/bench/bare"
)

// Round is the duration of each side of a round, or 0 outside a suite. The benchmarks bind it to a flag.
var Round time.Duration

// InSuite reports whether cases are measured in rounds, beside their baselines.
func InSuite() bool { return Round > 0 }

// StorageFlags defines the flags that the storage suite gives to each of its packages.
func StorageFlags() (dataGiB *float64) {
	flag.DurationVar(&Round, "storage.round", 0, "run BenchmarkStorage_* as a suite: an iteration is a round this long, beside baselines")
	return flag.Float64("storage.gib", 0.25, "GiB of data to read and to recover in BenchmarkStorage_*")
}

// Listing reports whether bench/record is only counting the benchmarks. Each must then return at once.
func Listing() bool { return os.Getenv("BENCH_LIST") != "" }

const (
	// DefaultSpace is the default of Case.Space, and so the longest burst of a case.
	DefaultSpace = 2 << 30
	// warmUp is long enough for a load to reserve its first segments and to fill its pools.
	warmUp = 200 * time.Millisecond
	// From longRound on, each repetition of -count gets a new case. A shorter round would take less time than its setup.
	longRound = time.Second
)

// Load handles records until the quota ends, and waits for those in flight. It may return earlier, as at the end of its
// data, and is then called again.
type Load func(q *Quota) (bare.Run, error)

// Case is a load that is ready to run. Only Load is required.
type Case struct {
	Load      Load
	Baselines []Baseline
	// Before prepares each call of a load or a baseline, outside the measurement.
	Before func()
	// Figures adds the case's own figures after a measurement of Load.
	Figures func(bare.Samples, *bare.Run)
	// Space bounds the disk use. A case that has stored this many bytes is discarded and set up again, outside the
	// measurement.
	Space int64
}

// Baseline is what a suite compares a load with.
type Baseline struct {
	Name    string // its figures are NAME-…, and the ratios x-NAME…
	Load    Load
	Round   time.Duration // the default is the package's
	Columns []Column      // add to the usual ones, or replace those with the same units
}

// Column compares the figure with the unit Of. Own and Ratio are the units of the baseline's figure and of the ratio.
type Column struct{ Of, Own, Ratio string }

// Compare adds the baseline's figures of one round to s, with the load's ratios to them.
func (b Baseline) Compare(s bare.Samples, load, baseline *bare.Run) {
	ours, theirs := suiteFigures(load), suiteFigures(baseline)
	var columns []Column
	for unit, suffix := range map[string]string{"MB/s": "", "CPU-s/GB": "-CPU", "p50-us": "-p50", "p99-us": "-p99"} {
		columns = append(columns, Column{unit, b.Name + "-" + unit, "x-" + b.Name + suffix})
	}
	round := map[string]float64{}
	for _, c := range append(columns, b.Columns...) {
		if ours[c.Of] > 0 && theirs[c.Of] > 0 { // not every side has bytes or latencies
			round[c.Own], round[c.Ratio] = theirs[c.Of], ours[c.Of]/theirs[c.Of]
		}
	}
	for unit, v := range round {
		s.Add(unit, v)
	}
}

// Run measures a case as the sub-benchmark name. It calls setUp only if that name is selected.
func Run(b *testing.B, name string, setUp func(*Scope) Case) {
	r := &runner{setUp: setUp}
	b.Run(name, func(b *testing.B) {
		r.scope.B = b
		switch {
		case Listing():
		case InSuite():
			if Round >= longRound {
				r.space = 0
			}
			r.rounds(b).Report(b.ReportMetric)
		default:
			r.records(int64(b.N)).Report(b.ReportMetric)
		}
	})
	r.scope.B = b
	r.scope.close()
}

type runner struct {
	Case
	setUp func(*Scope) Case
	scope Scope
	space int64 // bytes that the case may still store
	warm  bool
	round int // the number of the current round, over all repetitions of -count
}

// records measures n records.
func (r *runner) records(n int64) bare.Samples {
	s := bare.Samples{}
	run := r.measure(subject, n, unlimited)
	r.add(s, &run, figures(&run))
	return s
}

// rounds measures a round for each iteration.
func (r *runner) rounds(b *testing.B) bare.Samples {
	s := bare.Samples{}
	latencies := map[string]*bare.Histogram{} // by the prefix of their units
	measure := func(side int, prefix string, d time.Duration) *bare.Run {
		run := r.measure(side, unlimited, d)
		latencies[prefix] = cmp.Or(latencies[prefix], new(bare.Histogram))
		latencies[prefix].Merge(&run.Latency)
		return &run
	}
	for b.Loop() {
		var run *bare.Run
		load := func() {
			run = measure(subject, "", Round)
			r.add(s, run, suiteFigures(run))
		}
		// The load runs first and last in turns, because a side may find the disk as the previous one has left it.
		r.round++
		if r.round%2 == 1 {
			load()
		}
		var others []*bare.Run
		for i, baseline := range r.Baselines {
			others = append(others, measure(i, baseline.Name+"-", cmp.Or(baseline.Round, Round)))
		}
		if run == nil {
			load()
		}
		for i, baseline := range r.Baselines {
			baseline.Compare(s, run, others[i])
		}
	}
	// Percentiles are taken over all rounds, since a median of rounds would hide a stall.
	overall := bare.Samples{}
	for prefix, h := range latencies {
		overall.Quantiles(prefix, h)
	}
	maps.Copy(s, overall)
	return s
}

// subject selects the case's load, where other numbers select its baselines.
const subject = -1

// measure runs a side until it has handled the records, or has run for d.
func (r *runner) measure(side int, records int64, d time.Duration) (total bare.Run) {
	for total.Ops < records && total.Elapsed < d {
		r.scope.StopTimer()
		// The testing package begins with one operation, which need not be warm. That also keeps -benchtime=1x short.
		r.prepare(records > 1)
		r.scope.StartTimer()
		load, left := r.Load, d
		if side != subject {
			load = r.Baselines[side].Load
		}
		if d < unlimited {
			left -= total.Elapsed
		}
		run := r.call(load, records-total.Ops, left)
		total.Merge(&run.Tally)
		total.Elapsed += run.Elapsed
		total.CPU += run.CPU
		total.Mallocs += run.Mallocs
		total.AllocatedBytes += run.AllocatedBytes
	}
	return total
}

// prepare leaves a case that has space left.
func (r *runner) prepare(warm bool) {
	if r.space <= 0 {
		r.scope.close()
		r.Case = r.setUp(&r.scope)
		r.space, r.warm = cmp.Or(r.Space, DefaultSpace), false
	}
	if warm && !r.warm {
		r.before()
		// The warm-up gets only half of the space, however fast the load is.
		reserved := r.space / 2
		r.space -= reserved
		r.call(r.Load, unlimited, min(warmUp, cmp.Or(Round, warmUp)))
		r.space, r.warm = max(r.space+reserved, 1), true
	}
	r.before()
}

func (r *runner) before() {
	if r.Before != nil {
		r.Before()
	}
}

func (r *runner) call(load Load, records int64, d time.Duration) bare.Run {
	q := newQuota(records, r.space, d)
	run, err := load(q)
	Check(&r.scope, err)
	if run.Ops == 0 {
		r.scope.Fatal("the load has handled no record: increase BENCHTIME")
	}
	r.space = q.space.Load()
	return run
}

// add adds the common figures of a run to s, and the case's own.
func (r *runner) add(s bare.Samples, run *bare.Run, all map[string]float64) {
	for unit, v := range all {
		s.Add(unit, v)
	}
	if r.Figures != nil {
		r.Figures(s, run)
	}
}

// figures returns a run's figures by unit. Those per operation replace the testing package's, which divides by b.N: a load
// rounds that up to whole batches, and in a suite it counts rounds.
func figures(r *bare.Run) map[string]float64 {
	ops := float64(r.Ops)
	all := map[string]float64{
		"ns/op": float64(r.Elapsed) / ops, "B/op": float64(r.AllocatedBytes) / ops, "allocs/op": float64(r.Mallocs) / ops,
		"MB/s": r.MBPerSecond(), "records/s": r.OpsPerSecond(),
	}
	if r.Latency.Count() > 0 {
		all["p50-us"] = float64(r.Latency.Quantile(0.5)) / 1e3
		all["p99-us"] = float64(r.Latency.Quantile(0.99)) / 1e3
	}
	return all
}

// suiteFigures adds the figures that would crowd the output of a plain go test.
func suiteFigures(r *bare.Run) map[string]float64 {
	all := figures(r)
	all["cores"], all["run-s"] = bare.Ratio(r.CPU, r.Elapsed), r.Elapsed.Seconds()
	all["CPU-s/Mrecord"], all["allocs/record"] = 1e6*r.CPU.Seconds()/float64(r.Ops), all["allocs/op"]
	if r.Bytes > 0 {
		all["CPU-s/GB"] = r.CPUPerGB()
	}
	return all
}
