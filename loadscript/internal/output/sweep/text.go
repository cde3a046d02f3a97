package sweep

import (
	"io"
	"path/filepath"
	"strings"

	"github.com/streambus/streambus/internal/columns"
)

// WriteText prints the verdict, the highest rates, the points and the names of the files, fitted to w if it is a terminal.
func (s *Sweep) WriteText(w io.Writer) error {
	_, err := io.WriteString(w, s.summaryText(columns.Of(w)))
	return err
}

func (s *Sweep) summaryText(width int) string {
	word, meaning := s.verdict()
	verdict := columns.Wrap(word+"  ", meaning, width)
	highest := columns.Table{Indent: "  "}
	for _, l := range s.lines {
		f := l.finding(&s.opts)
		highest.Add(l.Name, f.String(), f.note)
	}
	blocks := []string{"", verdict, columns.Wrap("", "highest rate within the SLO ("+s.slo()+")", width) + highest.Render(width)}
	for _, l := range s.lines {
		points := columns.Table{Indent: "  ", Header: []string{"offered", "achieved", "p50", "p99", "status"}, Right: []int{0, 1, 2, 3}}
		for _, p := range l.points {
			r := s.row(l, p)
			p50, _, hasInterval := strings.Cut(r.P50, " (") // there is room for only one confidence interval
			if hasInterval {
				points.Header[3] = "p99 (95% CI)"
			}
			points.Add(r.Offered, r.Achieved, p50, r.P99, r.Status.String())
		}
		blocks = append(blocks, columns.Wrap("", s.metric+" of "+l.Name, width)+points.Render(width))
	}
	if s.keepsEarlier {
		return strings.Join(append(blocks, "every run was refused, so the earlier results are unchanged\n", verdict), "\n")
	}
	files := "report   " + filepath.Join(s.opts.Dir, PageFile) + "\nresults  " + filepath.Join(s.opts.Dir, CSVFile) + ", " + ChartFile + "\n"
	return strings.Join(append(blocks, files, verdict), "\n")
}
