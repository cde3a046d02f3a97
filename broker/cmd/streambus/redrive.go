package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
)

func groupRedrive(r *remote) *cobra.Command {
	var o admin.RedriveOptions
	var from, letters, where string
	c := &cobra.Command{
		Use: "redrive GROUP", Short: "Put the jobs of a share group's dead letters back into their queue", Args: cobra.ExactArgs(1),
		Long: `Produce the jobs of a share group's dead letters again, to their original partitions, with their keys, values and headers.
If a letter has no copy of its job, the command reads the original record. Each job is a new record with all its delivery
attempts, and every group that consumes the topic sees it again.

Once a job is acknowledged, the command notes its letter in the topic DEAD-LETTER-TOPIC.redriven, which it creates. Later
runs skip that letter. A letter that cannot be redriven stays pending, and the command exits with 1 after the others. It
also does if flags select letters and none matches. If it is killed, the next run may wait for a minute, and skips the
jobs that were produced. Runs at the same time take turns, and produce each job once.

The command warns, also with --dry-run, if a job's topic is compacted, or if its key now belongs to another partition.

It needs DESCRIBE and DESCRIBE_CONFIGS on the group, READ on the dead-letter topic, READ and WRITE on the jobs' topics,
and CREATE, READ and WRITE on the .redriven topic.

--where takes a query as for "topic consume", on the job's key and value and the letter's headers.
` + positionsHelp,
		Example: `  streambus group redrive workers --dry-run               # list the pending letters
  streambus group redrive workers                         # redrive all of them
  streambus group redrive workers --letters 0:17,0:20-25  # only these, as the dry run names them
  streambus group redrive workers --from @-2h --where 'key:customer-7' --max 100`,
	}
	ifExists := ifExistsFlag(c, "no pending letter matches the flags")
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) (err error) {
		o.Group = args[0]
		if o.From, err = admin.ParsePosition(from, time.Now()); err != nil {
			return fmt.Errorf("%w: --from: %w", errUsage, err)
		}
		if strings.Trim(letters, ", \t\r\n") == "" && c.Flags().Changed("letters") {
			return fmt.Errorf("%w: --letters is empty; omit it to select all letters", errUsage)
		}
		if o.Filter, err = recordFilter(where); err != nil {
			return fmt.Errorf("%w: --where: %w", errUsage, err)
		}
		if !slices.ContainsFunc([]string{"topic", "from", "letters", "where", "dead-letter-topic"}, c.Flags().Changed) {
			*ifExists = true // nothing was selected, and a queue without dead letters is healthy
		}
		shown := time.Now()
		o.Progress = func(n int) {
			if !o.DryRun && time.Since(shown) >= 2*time.Second {
				shown = time.Now()
				fmt.Fprintf(messages(c), "redriven so far: %d\n", n)
			}
		}

		report, err := change.Redrive{Options: o, Letters: letters, Warn: func(text string) { printWarnings(c, text) }}.Run(ctx, a)
		if o.DryRun && !report.Nothing {
			report.Summary = "dry run: nothing was produced; without --dry-run this would " + report.Summary
		}
		return r.printSummarized(c, report, err)
	})
	f := c.Flags()
	f.BoolVar(&o.DryRun, "dry-run", false, "list the letters that would be redriven, and change nothing")
	f.StringVar(&o.Topic, "topic", "", "only the jobs of this `TOPIC`")
	f.StringVar(&from, "from", "start", "only the letters from this `POSITION` of the dead-letter topic on")
	f.StringVar(&letters, "letters", "", "only these letters: a `LIST` of PARTITION:OFFSET and PARTITION:FIRST-LAST")
	f.StringVar(&where, "where", "", "only the letters that match this `QUERY`")
	f.IntVarP(&o.Max, "max", "n", 0, "redrive at most this many letters; 0 means no limit")
	f.BoolVar(&o.Again, "again", false, "include the letters that were, or may have been, redriven before")
	f.StringVar(&o.DeadLetterTopic, "dead-letter-topic", "", "read the letters from this `TOPIC` (default: the group's setting)")
	return c
}
