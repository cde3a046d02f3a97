package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/loadscript/internal/output"
	"github.com/streambus/streambus/loadscript/internal/plan"
)

func newReport(stdout io.Writer) *cobra.Command {
	var quiet bool
	cmd := &cobra.Command{
		Use: "report DIR…", Short: "Regenerate the report of a run",
		Long: `Reads results.json in a results directory and regenerates report.html, bench.txt and junit.xml, plus series.csv and
events.jsonl if they are missing. It then prints the summary. For a run that was killed, the report is that of its
last checkpoint, and is marked as partial. The exit code reflects this command, not the run.`,
		Example: `  loadscript report loadscript-results/spike-20261125-101500`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return usagef("report needs a results directory: loadscript report loadscript-results/…")
			}
			return nil
		},
		RunE: func(_ *cobra.Command, args []string) error {
			for _, dir := range args {
				res, err := output.ReadResults(dir)
				if errors.Is(err, fs.ErrNotExist) {
					return usagef("%s contains no %s: is it a results directory of `loadscript run`?", dir, output.ResultsFile)
				}
				if err != nil {
					return usagef("%s", strings.TrimPrefix(err.Error(), "report: "))
				}
				if err := output.WriteDerivedFiles(dir, res); err != nil {
					return &exit{code: plan.ExitInternal, msg: describeFileError(err)}
				}
				if quiet {
					continue
				}
				if err := output.WriteVerdict(stdout, res, []string{"report   " + filepath.Join(dir, output.PageFile)},
					colored(stdout)); err != nil {
					return &exit{code: plan.ExitInternal, msg: fmt.Sprintf("print summary: %v", err)}
				}
			}
			return nil
		},
	}
	cmd.Flags().BoolVarP(&quiet, "quiet", "q", false, "only write the files")
	return cmd
}
