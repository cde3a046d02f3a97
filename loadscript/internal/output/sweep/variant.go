package sweep

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Variant is one line of the chart: a load and the cluster that it runs against.
type Variant struct {
	Name string
	Plan *plan.Plan       // has passed CheckPlan; its rate is the start of a search
	SLO  []plan.Threshold // replaces the plan's thresholds unless it is empty
	// Identity is everything besides the plan that affects a measurement, such as the cluster. It holds no maps.
	Identity any
	// Run runs a plan and writes its results to dir. If the run did not start, it returns nil and the reason.
	Run func(ctx context.Context, p *plan.Plan, dir string) (*report.Results, plan.ExitCode)
}

// CheckPlan returns an error unless each run of the plan yields one point: one scenario at one rate.
func CheckPlan(p *plan.Plan) error {
	const advice = `write scenario(…, rate = "1k/s", duration = "30s"), or use @std/latency.star`
	if len(p.Scenarios) > 1 {
		return fmt.Errorf("a sweep needs one scenario, and there are %d: select one with --only %s", len(p.Scenarios), p.Scenarios[0].Name)
	}
	s := &p.Scenarios[0]
	if s.Executor != nil || s.PeakRate() == 0 {
		return errors.New("a sweep sets the rate, so the scenario needs a producer with a rate, and no executor: " + advice)
	}
	var end time.Duration
	for _, st := range sweptStages(s) {
		if end += st.Duration; end > s.Warmup && !st.Holds(s.PeakRate()) {
			return fmt.Errorf("a sweep needs a constant rate after the warm-up, and stage %q changes it: %s", st.Name, advice)
		}
	}
	for _, t := range s.Topics() {
		if t.Keep {
			return fmt.Errorf("topic %s has keep = True, so each run would start with the records of the last: remove it", t.Name)
		}
	}
	return nil
}

// sweptStages omits a last, idle stage in which the entities of a lifecycle finish, unless the script has a use for it.
func sweptStages(s *plan.Scenario) []plan.Stage {
	last := s.Stages[len(s.Stages)-1]
	begins := s.Duration() - last.Duration
	used := slices.ContainsFunc(s.Thresholds, func(t plan.Threshold) bool { return t.During == last.Name })
	if s.HasLifecycle() && last.Holds(0) && begins > s.Warmup && !used {
		return s.Stages[:len(s.Stages)-1]
	}
	return s.Stages
}

// label formats one of the variant's rates.
func (v *Variant) label(rate float64) string { return v.scenario().LabelRate(rate, report.FormatRate) }

func (v *Variant) scenario() *plan.Scenario { return &v.Plan.Scenarios[0] }

// At returns the plan of a run at the given rate. The script's thresholds on rates scale with it; those of SLO do not.
func (v *Variant) At(rate float64) *plan.Plan {
	p := *v.Plan
	p.Scenarios = slices.Clone(p.Scenarios)
	_ = p.ScaleRate(rate) // fails only without a rate, which CheckPlan refuses
	s := &p.Scenarios[0]
	// A rate that held for the first steps alone is not the capacity.
	s.Stages, s.RequiresSteps = sweptStages(s), true
	s.MeasureAllSteps()
	if len(v.SLO) > 0 {
		s.Thresholds, s.Trends = v.SLO, nil
	}
	p.Params = slices.DeleteFunc(slices.Clone(p.Params), func(p plan.Param) bool { return p.Name == "rate" })
	p.Params = append(p.Params, plan.Param{Name: "rate", Value: plan.FormatRate(rate), Help: "set by the sweep", Set: true})
	return &p
}

// thresholds returns what a point must meet besides sustaining its rate.
func (v *Variant) thresholds() []plan.Threshold {
	if len(v.SLO) > 0 {
		return v.SLO
	}
	return v.scenario().Thresholds
}

var notInFileName = regexp.MustCompile(`[^A-Za-z0-9_=]+`)

// directory returns the name of the directory of the variant's runs, which ends with its fingerprint (S1). The prefix
// depends only on the variant's name and load.
func (v *Variant) directory() (prefix, whole string) {
	h := sha256.New()
	digest(h, reflect.ValueOf([]any{v.Name, v.Plan}))
	name := strings.Trim(notInFileName.ReplaceAllString(v.Name, "-"), "-")
	prefix = strings.TrimPrefix(fmt.Sprintf("%.60s-%x", name, h.Sum(nil)[:4]), "-")
	digest(h, reflect.ValueOf([]any{v.SLO, v.Identity}))
	return prefix, fmt.Sprintf("%s%x", prefix, h.Sum(nil)[:4])
}

// digest writes everything that is reachable from v. JSON would omit the records that a plan has read from files.
func digest(w io.Writer, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		fmt.Fprint(w, v.IsNil())
		if !v.IsNil() {
			digest(w, v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			digest(w, v.Field(i))
		}
	case reflect.Slice:
		fmt.Fprintf(w, "%d:", v.Len())
		if v.Type().Elem().Kind() == reflect.Uint8 {
			_, _ = w.Write(v.Bytes()) // a hash does not fail
			return
		}
		for i := range v.Len() {
			digest(w, v.Index(i))
		}
	default:
		fmt.Fprintf(w, "%#v;", v)
	}
}
