package sweep

import (
	_ "embed"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strconv"
	"time"

	"github.com/streambus/streambus/internal/reportstyle"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/report"
)

var (
	//go:embed assets/sweep.html
	pageHTML string
	//go:embed assets/sweep.css
	pageCSS string
)

var pageTemplate = template.Must(template.New("sweep").Parse(pageHTML))

// page is the template's data. html/template escapes the strings; the chart escapes its own.
type page struct {
	CSP, Title, Word, Meaning, Metric string
	Style                             template.CSS
	Chart                             template.HTML
	Facts                             [][2]string
	Shared                            bool
	Variants                          []variantView
}

type variantView struct {
	Name, Highest, Note string
	Failed              bool
	Rows                []row
}

func (s *Sweep) writePage(w io.Writer) error {
	style, first := reportstyle.CSS+pageCSS, s.lines[0].Plan
	p := page{Title: first.Script, Metric: s.metric, Style: template.CSS(style), Chart: template.HTML(s.chart()),
		CSP: fmt.Sprintf("default-src 'none'; style-src %s %s; base-uri 'none'; form-action 'none'",
			report.SourceHash(style), report.SourceHash(chartCSS)),
		Facts: [][2]string{{"SLO", s.slo()}, {"Runs per point", strconv.Itoa(s.opts.Repeat)}}}
	p.Word, p.Meaning = s.verdict()
	var times []time.Time
	for _, l := range s.lines {
		f := l.finding(&s.opts)
		v := variantView{Name: l.Name, Highest: f.String(), Note: f.note, Failed: f.code != plan.ExitPass}
		for _, point := range l.points {
			v.Rows = append(v.Rows, s.row(point))
			for _, r := range point.runs {
				if p.Shared = p.Shared || r.shared; !r.started.IsZero() {
					times = append(times, r.started)
				}
			}
		}
		p.Variants = append(p.Variants, v)
	}
	if len(times) > 0 {
		const layout = "2006-01-02 15:04 MST"
		p.Facts = append(p.Facts, [2]string{"First run", slices.MinFunc(times, time.Time.Compare).Format(layout)},
			[2]string{"Last run", slices.MaxFunc(times, time.Time.Compare).Format(layout)})
	}
	for _, param := range first.Params { // those that the command line gave to all variants
		if param.Set && param.Name != "rate" && !slices.ContainsFunc(s.lines, func(l *line) bool { return !slices.Contains(l.Plan.Params, param) }) {
			p.Facts = append(p.Facts, [2]string{"--" + param.Name, param.Value})
		}
	}
	return pageTemplate.Execute(w, p)
}
