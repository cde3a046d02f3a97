package runner

import (
	"cmp"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"html"
	"io"
	"math"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/output/compare"
	"github.com/streambus/streambus/loadscript/internal/output/live"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
	"github.com/streambus/streambus/tools/testenv"
)

// scrape returns the exported values by their name and their labels' values, in the order of the labels' names.
func scrape(t *testing.T, m *live.Metrics) map[string]float64 {
	registry := prometheus.NewRegistry()
	registry.MustRegister(m)
	families, err := registry.Gather()
	if err != nil {
		t.Error(err)
	}
	values := map[string]float64{}
	for _, f := range families {
		for _, series := range f.GetMetric() {
			key := strings.TrimPrefix(f.GetName(), "streambus_benchmark_")
			for _, l := range series.GetLabel() {
				key += "|" + l.GetValue()
			}
			values[key] = series.GetGauge().GetValue() + series.GetCounter().GetValue()
		}
	}
	return values
}

func checkExported(t *testing.T, values map[string]float64, family string, f report.Figure) {
	t.Helper()
	if f.Unit == plan.UnitDuration {
		f.Value /= 1e9
	}
	key := fmt.Sprintf("%s|%s|%s|app", family, f.Group, report.Figure{Metric: f.Metric, Stat: f.Stat}.Name())
	if got, ok := values[key]; !ok || got != f.Value {
		t.Errorf("Prometheus has %s = %v (%t), want %v", key, got, ok, f.Value)
	}
}

// outputs holds one scenario's results in every form.
type outputs struct {
	terminal, page string
	junit          struct {
		Figures []struct {
			Name  string `xml:"name,attr"`
			Value string `xml:"value,attr"`
		} `xml:"testsuite>properties>property"`
		Cases []struct {
			Name    string    `xml:"name,attr"`
			Failure *struct{} `xml:"failure"`
			Skipped *struct{} `xml:"skipped"`
		} `xml:"testsuite>testcase"`
	}
	json struct {
		Verdict   report.Verdict
		Scenarios [1]struct {
			Checks  []report.Check
			Figures []report.Figure
		}
	}
	prometheus map[string]float64
	compared   compare.Pair
}

func renderAll(t *testing.T, res *report.Results) (o outputs) {
	render := func(write func(io.Writer, *report.Results) error) string {
		var b strings.Builder
		if err := write(&b, res); err != nil {
			t.Fatal(err)
		}
		return b.String()
	}
	o.terminal = render(func(w io.Writer, r *report.Results) error { return output.WriteVerdict(w, r, nil, false) })
	o.page = html.UnescapeString(render(output.WritePage))
	var reread report.Results
	stored := []byte(render(output.WriteJSON))
	err := errors.Join(xml.Unmarshal([]byte(render(output.WriteJUnit)), &o.junit), json.Unmarshal(stored, &o.json), json.Unmarshal(stored, &reread))
	if err != nil {
		t.Fatal(err)
	}
	exporter := live.NewMetrics(&plan.Plan{}, "")
	exporter.SetResults(res)
	o.prometheus = scrape(t, exporter)
	side := compare.Group{Dirs: []string{"out"}, Runs: []*report.Results{&reread}}
	o.compared = compare.Compare([]compare.Group{side, side}, compare.DefaultMargins).Pairs[0]
	return o
}

// statesCheck reports for each output whether it gives check i its status.
func (o *outputs) statesCheck(i int, c report.Check) map[string]bool {
	passed, failed := c.Status == report.Passed, c.Status == report.Failed
	warned := !passed && !failed
	class := map[report.Status]string{report.Passed: "ok", report.Warned: "warn", report.Skipped: "info", report.Failed: "bad"}[c.Status]
	stored, junit, verdict := o.json.Scenarios[0].Checks[i], o.junit.Cases[i], o.json.Verdict
	return map[string]bool{
		"the terminal": strings.Contains(o.terminal, "- "+c.Message+"\n") == failed && strings.Contains(o.terminal, "warn  "+c.Message+"\n") == warned,
		"the page":     strings.Contains(o.page, fmt.Sprintf(`%q></td><td class="kind">%s</td><td class="cond">%s<`, class, c.Kind, c.Name)),
		"junit.xml":    junit.Name == c.Name && (junit.Failure != nil) == failed && (junit.Skipped != nil) == warned,
		"results.json": stored.Name == c.Name && stored.Status == c.Status,
		"the verdict":  slices.Contains(verdict.Reasons, c.Message) == failed && slices.Contains(verdict.Warnings, c.Message) == warned,
		"Prometheus":   o.prometheus[fmt.Sprintf("check|%s|%s|app|%s", c.Name, c.Kind, c.Status)] == 1,
		"compare":      strings.Contains(fmt.Sprint(o.compared.Warnings), fmt.Sprintf("%q", c.Name)) != passed,
	}
}

// notCompared matches the figures that compare omits on purpose.
var notCompared = regexp.MustCompile(`latency\.(p90|p95|max)|service_time|delay|dropped|consume\.lag\.|catch_up|group=audit`)

// statesFigure reports for each output whether it gives figure i its value.
func (o *outputs) statesFigure(i int, f report.Figure) map[string]bool {
	shown := regexp.QuoteMeta(f.Shown())
	line := map[string]string{
		"produce.rate": "achieved +" + shown, "consume.rate": "consumed +" + shown, "consume.lag.max": "lag at most " + shown + "\n",
		"errors.rate": "errors +" + shown,
	}[f.Name()]
	if word, ok := strings.CutPrefix(f.Name(), "reply."); ok && f.Stat == "" {
		line = " " + shown + " " + word
	}
	line = cmp.Or(line, "\n  "+cmp.Or(f.Group, f.Metric)+" .* "+shown+`\s`)
	stored := o.json.Scenarios[0].Figures[i]
	compared := slices.ContainsFunc(o.compared.Rows, func(r compare.Row) bool { return r.Metric == f.Name() && r.B.Median == f.Value })
	omitted := f.Metric == "produce.service_time" || f.Metric == "produce.delay" || (f.Metric == "dropped" && f.Value == 0)
	return map[string]bool{
		"the terminal": regexp.MustCompile(line).MatchString(o.terminal) != omitted,
		"the page":     strings.Contains(o.page, "<dt>"+f.Name()+"</dt><dd>"+f.Shown()+"<"),
		"junit.xml":    o.junit.Figures[i].Name == f.Name() && o.junit.Figures[i].Value == f.Shown(),
		"results.json": stored.Name() == f.Name() && stored.Value == f.Value,
		"compare":      compared != notCompared.MatchString(f.Name()),
	}
}

// Every output states each check and each figure of a run with own consumers, a watched group and replies.
func TestOutputsAgree(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	var last report.Snapshot
	app := deployment{members: 1, cost: 30 * time.Millisecond, dropEvery: 25}
	app.configure = func(p *plan.Plan, o *Options) {
		exporter := live.NewMetrics(p, "")
		o.Sink = exporter
		o.Progress = func(s report.Snapshot) {
			if s.Phase != "running" {
				return
			}
			last = s
			values := scrape(t, exporter)
			for _, f := range s.Figures {
				checkExported(t, values, map[bool]string{false: "value", true: "count_total"}[f.Cumulative], f)
			}
		}
	}
	res := app.run(t, `produce("orders", key = gen.uuid()), consume("orders", group = "audit", think_time = "27ms"), watch("billing"),
		replies("invoices", timeout = "3s"), rate = "40/s", duration = "6s", thresholds = [
			"produce.latency.p99.9 < 30s", "e2e.latency.p50 < 1m", "reply.latency.p50 < 1m", "produce.rate > 1/s", "reply.missing <= 0",
			"consume.lag_time.max{group=billing} < 300ms", "consume.lag.max{group=billing} < 1M", "consume.lag.max{group=audit} < 1M",
			"consume.drain_time{group=billing} < 1m", "consume.rate{group=audit} > 1/s", "consume.rate{group=billing} > 1/s"]`)
	expect(t, res, plan.ExitThreshold)
	s, o := &res.Scenarios[0], renderAll(t, res)
	t.Log(o.terminal)
	agree := func(row any, stated map[string]bool) {
		for output, ok := range stated {
			if !ok {
				t.Errorf("%s omits or contradicts %+v", output, row)
			}
		}
	}
	for i, c := range s.Checks() {
		agree(c, o.statesCheck(i, c))
		if strings.Contains(c.Name, "p99.9") && c.Status != report.Warned {
			t.Errorf("a percentile with too few samples has the status %s", c.Status)
		}
	}
	figures := map[string]float64{}
	for i, f := range s.Figures() {
		agree(f, o.statesFigure(i, f))
		checkExported(t, o.prometheus, "result", f)
		figures[f.Name()] = f.Value
	}
	for _, h := range s.Thresholds[1:len(s.Config.Thresholds)] {
		got, ok := figures[strings.Fields(h.Expr)[0]]
		agree(h, map[string]bool{"the table of figures": ok && math.Abs(got-h.Value) < 1e-6})
	}
	for _, name := range []string{"reply.missing", "reply.latency.p99", "consume.lag_time{group=billing}"} {
		i := slices.IndexFunc(last.Figures, func(f report.Figure) bool { return f.Name() == name && f.Value > 0 })
		for _, width := range []int{0, 80} {
			var b strings.Builder
			output.NewProgress(&b, width, false).Show(last)
			agree(name, map[string]bool{"the progress": i >= 0 && strings.Contains(b.String(), name+" "+last.Figures[i].Shown())})
		}
	}
}

// A threshold on the application aborts the run only if the verdict fails it too.
func TestAbortAgreesWithTheVerdict(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		app       deployment
		threshold string
		want      plan.ExitCode
	}{
		"missing":          {deployment{members: 1, dropEvery: 10}, `"reply.missing <= 1"`, plan.ExitThreshold},
		"lag time":         {deployment{members: 1, cost: time.Second}, `"consume.lag_time.max < 2s"`, plan.ExitThreshold},
		"in another stage": {deployment{members: 1, dropEvery: 60}, `"reply.missing <= 0", during = "last"`, plan.ExitPass},
	} {
		res := c.app.run(t, `produce("orders", key = gen.uuid()), watch("billing"), replies("invoices", timeout = "3s"),
			stages = [hold("7s", "10/s"), hold("4s", "10/s", name = "last")],
			thresholds = [threshold(`+c.threshold+`, abort = True), "reply.missing < 1k"]`)
		expect(t, res, c.want)
		s := &res.Scenarios[0]
		if fails := c.want != plan.ExitPass; (s.Totals.Handed < 100) != fails || s.Thresholds[0].Failed() != fails {
			t.Errorf("%s: %d records, %+v", name, s.Totals.Handed, s.Thresholds[0])
		}
	}
}
