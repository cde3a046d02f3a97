package main

import (
	"fmt"
	"io"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/loadscript/internal/plan"
	"github.com/streambus/streambus/loadscript/internal/records/gen"
)

const (
	sampleRecords = 3    // of each flow
	sampleFlows   = 10   // a script can make thousands
	sampleBytes   = 1000 // of each key, value and header
)

// printSamples prints the first records of the flows that send more than random bytes.
func printSamples(w io.Writer, p *plan.Plan, now time.Time) error {
	var out strings.Builder
	flows := 0
	for _, s := range p.Scenarios {
		entities := make([][]byte, sampleRecords) // the fields of each, which the steps of a lifecycle pass on
		for n := range s.Produce {
			flow := &s.Produce[n]
			if flow.Value.Kind == plan.ValueBytes && len(flow.Generators()) == 1 {
				continue
			}
			flows++
			if flows > sampleFlows {
				continue
			}
			records, err := gen.NewRecords(flow, s.RecordSeed(), n, 0, 1)
			if err != nil {
				return err
			}
			if flow.Step != nil {
				fmt.Fprintf(&out, "\nsample records of step %s in scenario %q\n", flow.Step.Name, s.Name)
				for i := range entities {
					var sample gen.Sample
					sample, entities[i] = records.SampleStep(now.UnixNano(), entities[i])
					printSample(&out, i+1, flow, sample)
				}
				continue
			}
			fmt.Fprintf(&out, "\nsample records of %s in scenario %q\n", flow.Topic.Name, s.Name)
			for i := range sampleRecords {
				printSample(&out, i+1, flow, records.Sample(now.UnixNano()))
			}
		}
	}
	if flows > sampleFlows {
		fmt.Fprintf(&out, "\n%d more flows are not sampled\n", flows-sampleFlows)
	}
	_, err := io.WriteString(w, foldSamples(out.String(), columns.Of(w)))
	return err
}

// foldSamples continues each line that is wider than the terminal in the column of the values. It breaks at any
// character, because a record need not contain spaces. A width of 0 means no limit.
func foldSamples(samples string, width int) string {
	const indent = len("  1 header  ")
	if width <= 2*indent {
		return samples
	}
	var out strings.Builder
	used := 0
	for _, r := range samples {
		size := columns.Width(string(r))
		used += size
		if r == '\n' {
			used = 0
		} else if used > width {
			out.WriteString("\n" + strings.Repeat(" ", indent))
			used = indent + size
		}
		out.WriteRune(r)
	}
	return out.String()
}

func printSample(out *strings.Builder, n int, flow *plan.Produce, s gen.Sample) {
	number := fmt.Sprint(n)
	line := func(part, text string) {
		fmt.Fprintf(out, "  %1s %-6s  %s\n", number, part, text)
		number = ""
	}
	if s.Key != nil {
		line("key", displayed(s.Key))
	}
	for _, h := range s.Captured {
		if gen.KeepsHeader(flow, h.Name) {
			line("header", displayed(h.Name)+": "+displayed(h.Value))
		}
	}
	for i, h := range s.Headers {
		line("header", displayed([]byte(flow.Headers[i].Key))+": "+displayed(h))
	}
	line("value", displayed(s.Value))
}

// displayed returns data as one line that is safe for a terminal.
func displayed(data []byte) string {
	switch {
	case data == nil:
		return "(null)"
	case len(data) > 0 && len(data) <= 8 && data[0] == 0:
		return fmt.Sprintf("%x (binary)", data)
	case !utf8.Valid(data):
		return fmt.Sprintf("%x… (%s, binary)", data[:min(len(data), 16)], plan.FormatSize(float64(len(data))))
	}
	text := strings.ToValidUTF8(string(data[:min(len(data), sampleBytes)]), "")
	if strings.ContainsFunc(text, unicode.IsControl) {
		text = fmt.Sprintf("%q", text)
	}
	if len(data) > sampleBytes {
		text += fmt.Sprintf("… (%s)", plan.FormatSize(float64(len(data))))
	}
	return text
}
