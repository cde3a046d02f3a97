// Package checks tests whether a machine is suitable for benchmarking.
//
// Deprecated: use the preflight command with --json. This package keeps the released API working.
package checks

import (
	"context"
	"io"

	"github.com/streambus/streambus/bench/support/checks"
	"github.com/streambus/streambus/bench/support/cpufreq"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/humanize"
)

type (
	// Options selects the checks. The zero value checks only the local machine.
	Options = checks.Options
	// Result is the outcome of one check.
	Result = checks.Result
	// Severity is the consequence of a failed check.
	Severity = checks.Severity
)

// Severities.
const (
	Warning = checks.Warning
	Stop    = checks.Stop
)

// QuickWindow is how long Quick samples the machine's load.
const QuickWindow = checks.QuickWindow

// Quick runs the local, read-only checks.
func Quick(ctx context.Context) []Result { return checks.Quick(ctx) }

// Run runs all checks that o selects.
func Run(ctx context.Context, o Options) []Result { return checks.Run(ctx, o) }

// Governor evaluates the result of cpufreq.Tree.Read.
func Governor(s cpufreq.State, err error) []Result { return checks.Governor(s, err) }

// Fatal reports whether a fatal check failed.
func Fatal(all []Result) bool { return checks.Fatal(all) }

// Print is Table, fitted to the width of w if that is a terminal.
func Print(w io.Writer, all []Result) error {
	_, err := io.WriteString(w, checks.Table(all, columns.Of(w)))
	return err
}

// Table writes the results as a table, followed by advice for each failed check.
func Table(w io.Writer, all []Result) error {
	_, err := io.WriteString(w, checks.Table(all, 0))
	return err
}

// JSON writes the results as one JSON array.
func JSON(w io.Writer, all []Result) error { return checks.JSON(w, all) }

// Bytes formats a size in binary units.
func Bytes(n int64) string { return humanize.Bytes(n) }

// ParseBytes parses a size or rate such as 10GiB, 50MB/s or 4096.
func ParseBytes(text string) (int64, error) { return checks.ParseBytes(text) }
