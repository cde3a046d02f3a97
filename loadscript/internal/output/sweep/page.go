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
	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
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
	CSP, Title, Word, Meaning, Metric, SLO string
	Style                                  template.CSS
	Panels, Keys                           []figure
	Facts                                  [][2]string
	Shared                                 bool
	Variants                               []variantView
}

// figure is the content of an SVG element. The page has one for each part of the chart, so that the parts can wrap.
type figure struct {
	Label string
	SVG   template.HTML
}

type variantView struct {
	Swatch                      template.HTML
	Name, Highest, Caveat, Note string
	Failed                      bool
	Rows                        []row
}

func (s *Sweep) writePage(w io.Writer) error {
	style, first := reportstyle.CSS+chartCSS+pageCSS, s.lines[0].Plan
	p := page{Title: first.Script, Metric: s.metric, Style: template.CSS(style), SLO: s.slo(),
		CSP:   fmt.Sprintf("default-src 'none'; style-src %s; base-uri 'none'; form-action 'none'", output.SourceHash(style)),
		Facts: [][2]string{{"Runs per point", strconv.Itoa(s.opts.Repeat)}}}
	p.Word, p.Meaning = s.verdict()
	for _, stat := range panelStats {
		c := s.newCanvas()
		s.drawPanel(c, panelLeft[0], stat)
		p.Panels = append(p.Panels, figure{s.metric + " " + stat + " against throughput", template.HTML(c.String())})
	}
	for _, key := range markerKeys {
		var c canvas
		c.keyMarker(0, 0, key)
		p.Keys = append(p.Keys, figure{key.text, template.HTML(c.String())})
	}
	var times []time.Time
	for n, l := range s.lines {
		var swatch canvas
		swatch.swatch(0, 0, n)
		f := l.finding(&s.opts)
		v := variantView{Name: l.Name, Highest: f.String(), Note: f.note, Failed: f.code != plan.ExitPass,
			Caveat: l.caveat(&s.opts), Swatch: template.HTML(swatch.String())}
		for _, point := range l.points {
			v.Rows = append(v.Rows, s.row(l, point))
			for _, r := range point.runs {
				p.Shared = p.Shared || r.shared
				if !r.started.IsZero() {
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
