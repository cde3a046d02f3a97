package output

import (
	"crypto/sha256"
	_ "embed"
	"encoding/base64"
	"fmt"
	"html/template"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/reportstyle"
	"github.com/streambus/streambus/internal/text"
	"github.com/streambus/streambus/internal/uplot"
	"github.com/streambus/streambus/loadscript/internal/report"
)

// Embedded assets.
var (
	//go:embed assets/page.js
	pageJS string
	//go:embed assets/page.html
	pageHTML string
)

// page is the template's data. html/template escapes every string field; the typed fields hold only embedded assets
// (R2).
type page struct {
	*report.Results
	CSP      string
	Style    template.CSS
	Library  template.JS
	Code     template.JS
	License  string
	Word     string
	Sections []section
	Data     string // packed plotData
	Facts    [][2]string
	More     [][2]string
	Shared   string
	Reasons  []string
	Targets  string // how many were missed; empty if the run has none
	Live     bool   // a server sends updates
	Running  string // for a live page before the verdict: how far the run is
	Progress []progressBar
}

var pageTemplate = template.Must(template.New("page").Funcs(template.FuncMap{"n": humanize.Count, "class": checkClass}).Parse(pageHTML))

// pagePoints limits the points per series, summed over all scenarios, to keep the page below 500 KB.
const pagePoints = 3600

// WritePage writes report.html (R2, R3, R4).
func WritePage(w io.Writer, r *report.Results) error { return writePage(w, r, false) }

// WriteLivePage writes a page that updates itself from its server. It shows partial results as a run in progress.
func WriteLivePage(w io.Writer, r *report.Results) error { return writePage(w, r, true) }

func writePage(w io.Writer, r *report.Results, live bool) error {
	style, library, code := uplot.CSS+reportstyle.CSS, uplot.JS, pageJS
	p := page{
		Results: r, Style: template.CSS(style), Library: template.JS(library), Code: template.JS(code), License: uplot.License,
		// With hashes instead of 'unsafe-inline', injected markup cannot run even if escaping fails.
		CSP: fmt.Sprintf("default-src 'none'; script-src %s %s; style-src %s; img-src data:; base-uri 'none'; form-action 'none'",
			SourceHash(library), SourceHash(code), SourceHash(style)),
		Word: word(r), Facts: facts(r), More: environment(r), Reasons: r.Verdict.Reasons, Targets: targetTally(r), Live: live,
	}
	if live {
		p.CSP += "; connect-src 'self'"
	}
	if live && r.Partial {
		p.Word, p.Running, p.Progress = "RUNNING", running(r), progressBars(r)
		p.Reasons = slices.DeleteFunc(slices.Clone(p.Reasons), func(reason string) bool { return strings.Contains(reason, report.PartialReason) })
	}
	if r.Cluster.Shared {
		p.Shared = fmt.Sprintf("The broker and the load generator compete for this machine's %d cores. Compare these results only with other runs on this machine.", r.Host.Cores)
	}
	points := max(pagePoints/max(len(r.Scenarios), 1), 60)
	var data []plotData
	for i := range r.Scenarios {
		s := &r.Scenarios[i]
		p.Sections = append(p.Sections, newSection(i, s, len(r.Scenarios)))
		data = append(data, newPlotData(s, points))
	}
	var err error
	if p.Data, err = pack(data); err != nil {
		return fmt.Errorf("report: encode page data: %w", err)
	}
	return pageTemplate.Execute(w, p)
}

// SourceHash is a CSP source for an inline script or style. html/template writes the typed ones unchanged.
func SourceHash(s string) string {
	sum := sha256.Sum256([]byte(s))
	return "'sha256-" + base64.StdEncoding.EncodeToString(sum[:]) + "'"
}

// facts returns the key facts about the run; environment returns the rest.
func facts(r *report.Results) [][2]string {
	cluster := fmt.Sprintf("%s (%s)", strings.Join(r.Cluster.Brokers, ", "), text.Plural(r.Cluster.Nodes, "broker"))
	if r.Cluster.Embedded {
		cluster = "embedded streambus on " + strings.Join(r.Cluster.Brokers, ", ")
	}
	list := [][2]string{
		{"Script", r.Script},
		{"Duration", clock(time.Duration(r.ElapsedNs))},
		{"Cluster", cluster},
		{"Generator", generator(r)},
	}
	if failed := FailedPreflight(r); failed != "" {
		list = append(list, [2]string{"Machine", failed})
	}
	for _, p := range r.Params {
		if p.Set {
			list = append(list, [2]string{"--" + p.Name, p.Value})
		}
	}
	return list
}

// generator describes the hosts that generated the load.
func generator(r *report.Results) string {
	if len(r.Generators) == 0 && r.Host.CPULimit > 0 {
		return fmt.Sprintf("%s, limited to %.3g of %s", r.Host.Name, r.Host.CPULimit, text.Plural(r.Host.Cores, "core"))
	}
	if len(r.Generators) == 0 {
		return fmt.Sprintf("%s, %s", r.Host.Name, text.Plural(r.Host.Cores, "core"))
	}
	var names []string
	cores := 0
	for _, h := range r.Generators {
		names, cores = append(names, h.Name), cores+h.Cores
	}
	return fmt.Sprintf("%s with %s: %s", text.Plural(len(names), "segment"), text.Plural(cores, "core"),
		strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", "))
}

func environment(r *report.Results) [][2]string {
	list := [][2]string{
		{"Run", r.RunID}, {"loadscript", r.Version}, {"Started", r.Started.Format("2006-01-02 15:04:05.000 MST")}, {"Machine", r.Host.Name},
		{"CPU", oneLine(fmt.Sprintf("%s %s, %s", r.Host.CPU, r.Host.Arch, text.Plural(r.Host.Cores, "core")))},
	}
	if r.Host.Memory > 0 {
		list = append(list, [2]string{"Memory", humanize.ShortBytes(r.Host.Memory)})
	}
	list = append(list, [2]string{"System", oneLine(r.Host.OS + " " + r.Host.Kernel + ", " + r.Host.Go)},
		[2]string{"Brokers", strings.Join(r.Cluster.Brokers, ", ")})
	for _, p := range r.Params {
		line := p.Value
		if !p.Set {
			line += " (default)"
		}
		list = append(list, [2]string{"--" + p.Name, line})
	}
	for _, p := range r.ClientProperties {
		list = append(list, [2]string{fmt.Sprintf("%s (%s:%d)", p.Name, p.File, p.Line), outcome(p)})
	}
	for _, c := range r.Cluster.Config {
		name := c.Name
		if c.Broker >= 0 {
			name = fmt.Sprintf("%s of broker %d", name, c.Broker)
		}
		list = append(list, [2]string{name, c.Value})
	}
	for _, c := range r.Preflight {
		list = append(list, [2]string{c.Condition, c.Current})
	}
	for _, s := range r.Sources {
		list = append(list, [2]string{s.Path, "SHA-256 " + s.SHA256})
	}
	return slices.DeleteFunc(list, func(f [2]string) bool { return f[1] == "" })
}

// outcome describes the property's value and status.
func outcome(p report.ClientProperty) string {
	s := p.Status
	if p.Reason != "" {
		s += " (" + p.Reason + ")"
	}
	if p.Value != "" {
		s = p.Value + ": " + s
	}
	return s
}
