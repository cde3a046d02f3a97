package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/loadscript/internal/output/compare"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

const compareLong = `Compares runs statistically. Each argument is a results directory, a directory of them (as written by run --repeat),
or a quoted glob pattern. The first argument is the baseline.

Each run is one sample, because the records within a run are not independent. Each metric gets a 95 % confidence interval
of its change. It is "worse" or "better" if the whole interval is beyond the margin, "within margin" if the interval
excludes such a regression, and otherwise "undecided". Ten interleaved runs per side are recommended; run --ab does that.
Choose the number beforehand: adding runs until the result changes invalidates the intervals.

--gate exits with 0 only on evidence that nothing regressed. It exits with 99 if a metric is worse, or if a candidate
fails more of its runs than the baseline, and with 96 if a candidate violated an invariant. It exits with 95 if a run is
invalid or unfinished, or if a metric of the baseline is undecided. Rare events decide the tails: p99, p99.9, the error
rate and the recovery time. They often need long runs, or a margin of their own with --tail-margin.`

func newCompare(stdout io.Writer) *cobra.Command {
	var asJSON, gate bool
	var page, markdown string
	var margin, tail float64
	cmd := &cobra.Command{
		Use: "compare A B [C…]", Short: "Compare runs for significant differences", Long: compareLong,
		Example: `  loadscript compare out/base out/cand
  loadscript compare 'results/monday-*' 'results/tuesday-*' --html compare.html
  loadscript compare out/base out/cand --gate --tail-margin 50  # for CI`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) < 2 {
				return usagef("compare needs at least two sides: loadscript compare out/base out/cand")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("tail-margin") {
				tail = margin
			}
			for _, name := range []string{"margin", "tail-margin"} {
				if percent, _ := cmd.Flags().GetFloat64(name); percent < 0 {
					return usagef("--%s %v: want a percentage, such as 5", name, percent)
				}
			}
			groups, err := compare.Load(args)
			if err != nil {
				return usagef("%s", strings.TrimPrefix(strings.TrimPrefix(err.Error(), "compare: "), "report: "))
			}
			c := compare.Compare(groups, compare.Margins{Margin: margin / 100, Tail: tail / 100})
			err = errors.Join(saveComparison(page, compare.WritePage, c, groups), saveComparison(markdown, compare.WriteMarkdown, c, groups))
			if err != nil {
				return &exit{code: plan.ExitInternal, msg: err.Error()}
			}
			write := compare.WriteText
			if asJSON {
				write = compare.WriteJSON
			}
			if err := write(stdout, c); err != nil {
				return &exit{code: plan.ExitInternal, msg: fmt.Sprintf("print comparison: %v", err)}
			}
			if code, reasons := compare.Gate(c, groups); gate && code != plan.ExitPass {
				return &exit{code: code, msg: "the gate failed:\n  " + strings.Join(reasons, "\n  ")}
			}
			return nil
		},
	}
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the result as JSON")
	cmd.Flags().StringVar(&page, "html", "", "write an HTML comparison to this `file`")
	cmd.Flags().StringVar(&markdown, "markdown", "", "write a Markdown comparison for a pull request to this `file`")
	cmd.Flags().Float64Var(&margin, "margin", 100*compare.DefaultMargins.Margin, "tolerate a regression of up to this `percent`")
	cmd.Flags().Float64Var(&tail, "tail-margin", 0, "tolerate this `percent` in the tails (default: --margin)")
	cmd.Flags().BoolVar(&gate, "gate", false, "fail on a regression beyond the margin, or if the runs could not have shown one")
	return cmd
}

// saveComparison writes the comparison to a file, unless path is empty.
func saveComparison(path string, render func(io.Writer, *compare.Comparison, []compare.Group) error, c *compare.Comparison,
	groups []compare.Group) error {
	if path == "" {
		return nil
	}
	var text bytes.Buffer
	if err := render(&text, c, groups); err != nil {
		return fmt.Errorf("write comparison page: %w", err)
	}
	if err := os.WriteFile(path, text.Bytes(), 0o666); err != nil {
		return fmt.Errorf("write comparison page: %s", describeFileError(err))
	}
	return nil
}
