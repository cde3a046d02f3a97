package output

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/streambus/streambus/loadscript/internal/report"
)

// junitSuites is junit.xml: one suite per scenario, and one case per threshold, invariant, trend and validity check.
type junitSuites struct {
	XMLName  xml.Name     `xml:"testsuites"`
	Name     string       `xml:"name,attr"`
	Tests    int          `xml:"tests,attr"`
	Failures int          `xml:"failures,attr"`
	Errors   int          `xml:"errors,attr"`
	Time     string       `xml:"time,attr"` // seconds
	Suites   []junitSuite `xml:"testsuite"`
}

type junitSuite struct {
	Name     string          `xml:"name,attr"`
	Tests    int             `xml:"tests,attr"`
	Failures int             `xml:"failures,attr"`
	Errors   int             `xml:"errors,attr"`
	Skipped  int             `xml:"skipped,attr,omitempty"`
	Started  string          `xml:"timestamp,attr"`
	Figures  []junitProperty `xml:"properties>property"`
	Cases    []junitCase     `xml:"testcase"`
	Out      string          `xml:"system-out,omitempty"`
}

type junitProperty struct {
	Name  string `xml:"name,attr"`
	Value string `xml:"value,attr"`
}

type junitCase struct {
	Class   string     `xml:"classname,attr"`
	Name    string     `xml:"name,attr"`
	Failure *junitText `xml:"failure,omitempty"`
	Error   *junitText `xml:"error,omitempty"`
	Skipped *junitText `xml:"skipped,omitempty"`
	Out     string     `xml:"system-out,omitempty"`
}

type junitText struct {
	Message string `xml:"message,attr"`
	Text    string `xml:",chardata"`
}

// WriteJUnit writes junit.xml for CI systems. A scenario that did not run, a run that did not finish, or a failure
// outside any scenario is reported as an error. A check without a result, or with a warning, is reported as skipped.
func WriteJUnit(w io.Writer, r *report.Results) error {
	out := junitSuites{Name: "loadscript " + r.Script, Time: fmt.Sprintf("%.3f", float64(r.ElapsedNs)/1e9)}
	for i := range r.Scenarios {
		out.Suites = append(out.Suites, junitScenario(&r.Scenarios[i]))
	}
	bad := 0
	for i := range out.Suites {
		bad += out.Suites[i].Failures + out.Suites[i].Errors
	}
	if !r.Verdict.Pass && bad == 0 || r.Partial {
		out.Suites = append(out.Suites, junitSuite{Name: "run", Started: r.Started.UTC().Format(time.RFC3339), Tests: 1,
			Errors: 1, Cases: []junitCase{{
				Class: "run", Name: "verdict", Error: &junitText{r.Verdict.Meaning, strings.Join(r.Verdict.Reasons, "\n")},
			}}})
	}
	for _, s := range out.Suites {
		out.Tests, out.Failures, out.Errors = out.Tests+s.Tests, out.Failures+s.Failures, out.Errors+s.Errors
	}
	if _, err := io.WriteString(w, xml.Header); err != nil {
		return err
	}
	enc := xml.NewEncoder(w)
	enc.Indent("", " ")
	if err := enc.Encode(out); err != nil {
		return err
	}
	_, err := io.WriteString(w, "\n")
	return err
}

func junitScenario(s *report.Scenario) junitSuite {
	suite := junitSuite{Name: s.Name, Started: s.Started.UTC().Format(time.RFC3339)}
	if !s.Ran {
		suite.Cases = append(suite.Cases, junitCase{Class: s.Name, Name: "runs", Error: &junitText{"did not run", s.Error}})
		suite.Tests, suite.Errors = 1, 1
		return suite
	}
	if s.Bottleneck != nil {
		suite.Out = s.Bottleneck.Text
	}
	for _, f := range s.Figures() {
		suite.Figures = append(suite.Figures, junitProperty{f.Name(), f.Shown()})
	}
	for _, c := range s.Checks() {
		// CI systems group cases by class, so the class includes the kind of check.
		jc := junitCase{Class: s.Name + "." + c.Kind, Name: c.Name, Out: strings.TrimSpace(c.Measured + "\n" + c.Detail)}
		switch c.Status {
		case report.Failed:
			jc.Failure = &junitText{c.Measured, strings.TrimSpace(c.Detail + "\n" + strings.Join(c.Examples, "\n"))}
			if c.Kind == "threshold" {
				jc.Failure.Text = strings.TrimSpace(jc.Failure.Text + "\n" + suite.Out)
			}
			suite.Failures++
		case report.Warned, report.Skipped: // JUnit has no status for a warning.
			jc.Skipped = &junitText{cmp.Or(c.Message, c.Measured), c.Detail}
			suite.Skipped++
		}
		suite.Cases = append(suite.Cases, jc)
	}
	suite.Tests = len(suite.Cases)
	return suite
}
