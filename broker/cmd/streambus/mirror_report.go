package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/columns"
	"github.com/streambus/streambus/internal/text"
)

// screenRows is how many kinds of notes, and how many topics, the summary of a successful cutover shows.
const screenRows = 4

// takeOver runs a cutover or a switch, or its rehearsal, and prints the checks and the result.
func (m *mirrorFlags) takeOver(ctx context.Context, c *cobra.Command, source *admin.Client,
	command func(context.Context, *admin.Client, admin.MirrorOptions) ([]admin.Result, error)) error {
	out, o := c.ErrOrStderr(), m.o
	var checks []admin.MirrorCheck
	o.Report = func(all []admin.MirrorCheck) { checks = all }
	done, err := command(ctx, source, o)
	clearLine(out)
	m.progress.finish()
	switch width := columns.Of(out); {
	case checks == nil:
	case o.Rehearse:
		return m.printRehearsal(c, checks, err)
	case err == nil && !o.Force && (width > 0 || c.Name() == "switch"):
		fmt.Fprint(messages(c), summarizeMirrorChecks(checks, screenRows))
	case c.Name() == "switch":
		fmt.Fprint(messages(c), summarizeMirrorChecks(checks, len(checks)))
	default:
		// Scripts read a cutover's whole table from a pipe.
		fmt.Fprint(out, renderMirrorChecks(checks, width))
	}
	if err == nil && len(done) > screenRows && !m.format.json && columns.Of(c.OutOrStdout()) > 0 {
		_, err = fmt.Fprintf(c.OutOrStdout(), "%d topics accept producers on the target now.\n", len(done))
		return err
	}
	return printResult(c, &m.remote, done, err)
}

func (m *mirrorFlags) printRehearsal(c *cobra.Command, checks []admin.MirrorCheck, err error) error {
	if m.format.json {
		return printResult(c, &m.remote, checks, err)
	}
	out := columns.Fit(c.OutOrStdout())
	fmt.Fprint(out, summarizeMirrorChecks(checks, len(checks)))
	if err != nil {
		return fmt.Errorf("the %s would be refused; resolve each difference, or accept it with --waive KIND[:NAME]", c.Name())
	}
	_, err = fmt.Fprintf(out, "Nothing blocks the %s.\n", c.Name())
	return err
}

// summarizeMirrorChecks returns a count of the checks, and at most limit lines for those that did not simply pass. Each
// difference has its own line, and other rows that say the same share one.
func summarizeMirrorChecks(checks []admin.MirrorCheck, limit int) string {
	var lines []admin.MirrorCheck
	names := map[admin.MirrorCheck][]string{}
	for _, c := range sortMirrorChecks(checks) {
		name := quotePhrase(c.Name)
		if c.Result != "differs" {
			c.Name, c.Source, c.Target = "", "", ""
		} else if c.Source != "" && c.Target != "" && c.Source != c.Target {
			name += fmt.Sprintf(" (source %s, target %s)", quotePhrase(c.Source), quotePhrase(c.Target))
		}
		if c.Result != "ok" && names[c] == nil {
			lines = append(lines, c)
		}
		names[c] = append(names[c], name)
	}
	var b strings.Builder
	b.WriteString(countMirrorChecks(checks))
	for _, c := range lines[:min(limit, len(lines))] {
		fmt.Fprintf(&b, "%s: %s %s: %s\n", c.Result, c.Kind, text.Abridge(names[c], 3, ", "), quotePhrase(c.Detail))
	}
	if len(lines) > limit {
		fmt.Fprintf(&b, "%s omitted; a rehearsal shows all.\n", text.Plural(len(lines)-limit, "note"))
	}
	return b.String()
}

// sortMirrorChecks returns the checks with the differences first.
func sortMirrorChecks(checks []admin.MirrorCheck) []admin.MirrorCheck {
	order := []string{"differs", "waived", "note", "ok"}
	return slices.SortedStableFunc(slices.Values(checks), func(a, b admin.MirrorCheck) int {
		return slices.Index(order, a.Result) - slices.Index(order, b.Result)
	})
}

func countMirrorChecks(checks []admin.MirrorCheck) string {
	counts := map[string]int{}
	for _, c := range checks {
		counts[c.Result]++
	}
	return fmt.Sprintf("%s; %d of %s passed.\n", text.Plural(counts["differs"], "difference"), counts["ok"], text.Plural(len(checks), "check"))
}

// renderMirrorChecks returns the table of checks. A terminal gets a count in place of those that passed.
func renderMirrorChecks(checks []admin.MirrorCheck, width int) string {
	rows := sortMirrorChecks(checks)
	if width == 0 {
		return renderRows(rows, 0)
	}
	rows = slices.DeleteFunc(rows, func(c admin.MirrorCheck) bool { return c.Result == "ok" && c.Detail == "" })
	if len(rows) == 0 {
		return countMirrorChecks(checks)
	}
	return countMirrorChecks(checks) + "\n" + renderRows(rows, width)
}
