package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
)

// reporting returns a command body that prints the warnings and rows of a change. The rows need no summary.
func reporting(r *remote, f func(ctx context.Context, a *admin.Client, args []string) (change.Report, error)) func(*cobra.Command, []string) error {
	return r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		report, err := f(ctx, a, args)
		return r.printReport(c, report, err)
	})
}

// printReport prints warnings and rows, including those that come with an error, and returns that error. For a
// command with ifExistsFlag, it is an error too if nothing matched.
func (r *remote) printReport(c *cobra.Command, report change.Report, err error) error {
	printWarnings(c, report.Warnings...)
	if err != nil && report.Len() == 0 {
		return err
	}
	if report.Nothing && err == nil {
		fmt.Fprintln(messages(c), report.Summary)
		if f := c.Flags().Lookup(ifExistsName); f != nil && f.Value.String() == "false" {
			err = errNothingMatched
		}
	}
	return errors.Join(printTable(c, r.format, report.Rows), err)
}

const ifExistsName = "if-exists"

var errNothingMatched = errors.New("nothing matched; pass --if-exists if that is expected")

// ifExistsFlag adds the flag without which a command fails if its selection matches nothing.
func ifExistsFlag(c *cobra.Command, condition string) *bool {
	return c.Flags().Bool(ifExistsName, false, "succeed if "+condition)
}

// printSummarized is printReport with the summary, for a change whose rows do not show its totals.
func (r *remote) printSummarized(c *cobra.Command, report change.Report, err error) error {
	if !report.Nothing && report.Len() > 0 {
		fmt.Fprintln(messages(c), report.Summary)
	}
	return r.printReport(c, report, err)
}

func printWarnings(c *cobra.Command, warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(messages(c), "warning:", text)
	}
}

// carryOut plans a change, has the user confirm its counts, and applies exactly that.
func (r *remote) carryOut(ctx context.Context, c *cobra.Command, a *admin.Client, p change.Planned) error {
	plan, err := p.Plan(ctx, a)
	if err != nil {
		return err
	}
	printWarnings(c, plan.Warnings...)
	if !plan.Nothing {
		if err := confirm(c, r.yes, plan.Summary); err != nil {
			return err
		}
	}
	report, err := p.Apply(ctx, a, plan.Token)
	return r.printSummarized(c, report, err)
}

// tidyNumbers lets flags take numbers as the console's forms do: with spaces around them, and with thousands separators.
func tidyNumbers(c *cobra.Command, flags ...string) {
	for _, name := range flags {
		f := c.Flags().Lookup(name)
		f.Value = tidyNumber{f.Value}
	}
}

type tidyNumber struct{ pflag.Value }

// Set implements pflag.Value.
func (n tidyNumber) Set(text string) error { return n.Value.Set(change.Digits(text)) }
