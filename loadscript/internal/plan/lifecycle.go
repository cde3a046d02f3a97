package plan

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
)

// A lifecycle is a run of consecutive produce flows, one for each step. Its first step gets a rate like any other flow,
// and each of that step's records begins an entity. The later steps have no rate: their records follow from the entities.
//
//	stages --> created --90 %--> paid --> shipped
//	                   \--10 %--> cancelled

// Step makes a produce flow a step of a lifecycle.
type Step struct {
	Name  string   `json:"name"`
	Index int      `json:"index"`          // within the lifecycle, so its first step is Index flows earlier
	After Delay    `json:"after,omitzero"` // from the planned time of the previous step
	Next  []Branch `json:"next,omitempty"` // empty: the entity ends
	// Abort is the fraction of the step's records that its transactions abort. Their entities take no further step.
	Abort float64 `json:"abort,omitempty"`
	// Fields holds the values that each entity draws once, in the order of Value.Entity. Only the first step has them.
	Fields []Value `json:"fields,omitempty"`

	// Visits is the mean number of times that an entity takes the step. Ages holds equally likely ages of the entity
	// at those times. PredictSteps sets both.
	Visits float64         `json:"visits"`
	Ages   []time.Duration `json:"ages_ns"`
}

// Branch is one possible successor of a step.
type Branch struct {
	To          int     `json:"to"` // a Step.Index, or End
	Probability float64 `json:"probability"`
}

// End is the successor of an entity's last step.
const End = -1

// Limits of a lifecycle.
const (
	MaxSteps       = 100
	MaxMeanSteps   = 1000    // that an entity takes, loops included
	MaxEntityBytes = 4 << 30 // predicted memory of a scenario's open entities
)

// Choose returns the successor for a uniform random number in [0, 1).
func (st *Step) Choose(u float64) int {
	to := End
	for _, b := range st.Next {
		to, u = b.To, u-b.Probability
		if u < 0 {
			break
		}
	}
	return to
}

// Delay is a distribution of the time between two steps. The zero value is no delay.
type Delay struct {
	Kind string `json:"kind"` // "fixed", "uniform", "lognormal"
	// A and B are the two ends of a uniform distribution, or the p50 and p99 of a log-normal one. A fixed delay is A.
	A time.Duration `json:"a_ns"`
	B time.Duration `json:"b_ns,omitempty"`
}

// Quantile returns the delay for a uniform random number in [0, 1).
func (d Delay) Quantile(u float64) time.Duration {
	switch d.Kind {
	case "uniform":
		return d.A + time.Duration(u*float64(d.B-d.A))
	case "lognormal":
		z := math.Sqrt2 * math.Erfinv(2*u-1)
		return time.Duration(min(float64(d.A)*math.Pow(float64(d.B)/float64(d.A), z/z99), lognormalTail*float64(d.B)))
	}
	return d.A
}

// String describes the distribution.
func (d Delay) String() string {
	switch d.Kind {
	case "uniform":
		return FormatDuration(d.A) + " to " + FormatDuration(d.B)
	case "lognormal":
		return fmt.Sprintf("p50 %s and p99 %s", FormatDuration(d.A), FormatDuration(d.B))
	}
	return FormatDuration(d.A)
}

// Follows reports whether the flow is a later step of a lifecycle, and so has no rate.
func (p *Produce) Follows() bool { return p.Step != nil && p.Step.Index > 0 }

// HasLifecycle reports whether the scenario has a lifecycle.
func (s *Scenario) HasLifecycle() bool {
	return slices.ContainsFunc(s.Produce, func(p Produce) bool { return p.Step != nil })
}

// Lifecycle returns the index of the first step of the lifecycle that produce flow i belongs to, and all its flows.
func (s *Scenario) Lifecycle(i int) (first int, flows []Produce) {
	first = i - s.Produce[i].Step.Index
	end := first + 1
	for end < len(s.Produce) && s.Produce[end].Follows() {
		end++
	}
	return first, s.Produce[first:end]
}

// Steps returns the steps of a lifecycle's flows.
func Steps(flows []Produce) (steps []*Step) {
	for i := range flows {
		steps = append(steps, flows[i].Step)
	}
	return steps
}

// Reachable reports for each step whether an entity can take it at some time after the step from.
func Reachable(steps []*Step, from int) []bool {
	reached := make([]bool, len(steps))
	for queue := []int{from}; len(queue) > 0; queue = queue[1:] {
		for _, b := range steps[queue[0]].Next {
			if b.To != End && !reached[b.To] {
				reached[b.To], queue = true, append(queue, b.To)
			}
		}
	}
	return reached
}

// PredictSteps sets the Visits and Ages of a lifecycle's steps. It returns false if an entity would take more than
// MaxMeanSteps on average.
func PredictSteps(steps []*Step) bool {
	at := make([]float64, len(steps))
	at[0] = 1
	total, remaining := 0.0, 1.0
	for round := 0; remaining > negligibleEntities; round++ {
		total += remaining
		// The limit on the rounds catches a long loop that few entities enter.
		if total > MaxMeanSteps || round > 25*MaxMeanSteps {
			return false
		}
		for i, st := range steps {
			st.Visits += at[i]
		}
		at, remaining = advance(steps, at)
	}
	for i, ages := range sampleAges(steps) {
		steps[i].Visits, steps[i].Ages = math.Round(steps[i].Visits*1e6)/1e6, summarizeAges(ages)
	}
	return true
}

// negligibleEntities is the fraction of the entities that a prediction may leave unfinished.
const negligibleEntities = 1e-9

// advance takes the fraction of the entities that is at each step, and moves them by one step. remaining is the sum of next.
func advance(steps []*Step, at []float64) (next []float64, remaining float64) {
	next = make([]float64, len(steps))
	for i, st := range steps {
		for _, b := range st.Next {
			if b.To != End {
				moved := at[i] * (1 - st.Abort) * b.Probability
				next[b.To] += moved
				remaining += moved
			}
		}
	}
	return next, remaining
}

// sampleAges simulates entities, and returns for each step the ages in seconds at which they took it. The seed is fixed,
// so that the same script gives the same plan.
func sampleAges(steps []*Step) [][]float64 {
	const entities, mostSamples = 20_000, 500_000
	rng, ages := rand.New(rand.NewPCG(1, 1)), make([][]float64, len(steps))
	for n, samples := 0, 0; n < entities && samples < mostSamples; n++ {
		age := 0.0
		for i := 0; i != End && samples < mostSamples; i = steps[i].Choose(rng.Float64()) {
			age += steps[i].After.Quantile(rng.Float64()).Seconds()
			ages[i], samples = append(ages[i], age), samples+1
		}
	}
	return ages
}

// summarizeAges returns the means of equally large groups of the sorted ages, or one age if they all agree.
func summarizeAges(ages []float64) (summary []time.Duration) {
	if len(ages) == 0 {
		return []time.Duration{0} // the step is too rare to matter
	}
	slices.Sort(ages)
	groups := min(32, len(ages))
	if ages[0] == ages[len(ages)-1] {
		groups = 1
	}
	for g := range groups {
		group, sum := ages[g*len(ages)/groups:(g+1)*len(ages)/groups], 0.0
		for _, age := range group {
			sum += age
		}
		mean := min(sum/float64(len(group)), MaxDuration.Seconds())
		summary = append(summary, time.Duration(math.Round(mean*1000))*time.Millisecond)
	}
	return summary
}

// stepRecords returns the expected number of records of a later step that are due in [0, t).
func (s *Scenario) stepRecords(i int, t time.Duration) float64 {
	st, sum := s.Produce[i].Step, 0.0
	t = min(t, s.Duration())
	stages, stride := s.FlowStages(i-st.Index, s.Stages), s.stride(i-st.Index)
	for _, age := range st.Ages {
		sum += CumulativeRecords(stages, t-age) / stride
	}
	return st.Visits * sum / float64(len(st.Ages))
}

// Due returns the (real) number of records that are due in [0, t). For later steps of lifecycles, it is the expected one.
func (s *Scenario) Due(t time.Duration) float64 {
	n := CumulativeRecords(s.Stages, t)
	for i := range s.Produce {
		if s.Produce[i].Follows() {
			n += s.stepRecords(i, t)
		}
	}
	return n
}

// entityOverhead is the memory of an open entity apart from its fields: its state, and its entry in the timer heap.
const entityOverhead = 96

// OpenEntities predicts the highest number of entities that have begun and not ended, and their memory. For a search, it
// predicts the first trial.
func (s *Scenario) OpenEntities() (count, bytes float64) {
	if s.Searches() && len(s.Stages) == 0 {
		s = s.Trial(s.Executor.StartRate)
	}
	const points = 100
	for point := 1; point <= points; point++ {
		t := s.Duration() / points * time.Duration(point)
		var open, memory, size float64
		for i := range s.Produce {
			st := s.Produce[i].Step
			if st == nil {
				continue
			}
			records := s.FlowRecords(i, t)
			change := -records * st.ending()
			if st.Index == 0 {
				change, size = change+records, st.entityBytes()
			}
			open, memory = open+change, memory+change*size
		}
		count, bytes = max(count, open), max(bytes, memory)
	}
	return count, bytes
}

// ending returns the probability that an entity ends with the step.
func (st *Step) ending() float64 {
	p := 1.0
	for _, b := range st.Next {
		if b.To != End {
			p -= b.Probability
		}
	}
	return p
}

// entityBytes returns the memory of an entity that begins with the step. The garbage collector lets the heap double.
func (st *Step) entityBytes() float64 {
	size := float64(entityOverhead)
	for _, f := range st.Fields {
		size += f.MeanSize() + 1
	}
	return 2 * size
}

// EntityLimit returns why the scenario's open entities would need too much memory, or "".
func (s *Scenario) EntityLimit() string {
	if !s.HasLifecycle() {
		return ""
	}
	count, bytes := s.OpenEntities()
	return unless(bytes <= MaxEntityBytes, "scenario %q would have %s entities open at once, which need %s of memory, and the limit is %s: "+
		"lower the rate, shorten the delays, or give the entity smaller fields",
		s.Name, humanize.Count(int64(count)), FormatSize(bytes), FormatSize(MaxEntityBytes))
}

// DescribeStep returns the words that place produce flow i in its lifecycle, with a leading comma, or "" if it is no step.
func (s *Scenario) DescribeStep(i int) string {
	st := s.Produce[i].Step
	if st == nil {
		return ""
	}
	text := ", step " + st.Name
	if st.After.Kind != "" {
		text += " after " + st.After.String()
	}
	var next []string
	for _, b := range st.Next {
		name := "the end"
		if b.To != End {
			name = s.Produce[i-st.Index+b.To].Step.Name
		}
		if len(st.Next) > 1 {
			name += " (" + FormatPercent(b.Probability) + ")"
		}
		next = append(next, name)
	}
	if next != nil {
		text += ", then " + strings.Join(next, " or ")
	}
	return text
}
