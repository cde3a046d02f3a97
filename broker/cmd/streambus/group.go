package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
)

func groupCommand() *cobra.Command {
	r := &remote{}
	c := parent("group", "Inspect and delete consumer and share groups; reset their offsets; redrive dead letters", `Inspect and delete consumer groups and share groups; reset and delete their committed offsets. For a share group, the start
offset takes the place of the committed offset: all records below it are finished.
`+connectionHelp, groupList(r), groupDescribe(r), groupDelete(r), groupReset(r), groupDeleteOffsets(r),
		groupRedrive(r))
	c.Example = `  streambus group describe billing
  streambus group reset-offsets billing --topic orders --to @-1h --execute`
	r.flags(c)
	return c
}

func groupList(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List consumer groups and share groups", Args: cobra.NoArgs, Example: "  streambus group list",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Group, error) { return a.Groups(ctx) }),
	}
}

func groupDescribe(r *remote) *cobra.Command {
	var members, details bool
	c := &cobra.Command{
		Use: "describe GROUP...", Short: "Show the committed offsets, lag and members of groups", Args: cobra.MinimumNArgs(1),
		Long: `Show the committed offsets, lag and members of groups. A share group has four more columns, also while it has no members:
OLDEST-AGE is the age of the oldest unfinished record. RETRYING and DLQ-PENDING count the records that wait for another
attempt and for their dead letters. LOST counts those that were deleted before they were finished, since the last reset.`,
		Example: `  streambus group describe billing
  streambus group describe billing --members
  streambus group describe billing | awk 'NR>1 && $7>0 {n+=$7} END {print n+0, "behind"}'`,
	}
	// explainEmpty says why an existing group has no row in the table.
	explainEmpty := func(groups []string, err error, shown func(group string) bool, what string) {
		for _, g := range groups {
			if err == nil && !shown(g) {
				fmt.Fprintf(messages(c), "group %s %s\n", g, what)
			}
		}
	}
	lags := r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		all, err := a.Lags(ctx, args...)
		explainEmpty(args, err, func(group string) bool {
			return slices.ContainsFunc(all, func(l admin.Lag) bool { return l.Group == group })
		}, "has no committed offsets and no assigned partitions")
		if details || !r.format.json {
			if detailed := a.ShareLags(ctx, all); detailed != nil {
				return printResult(c, r, detailed, err)
			}
		}
		return printResult(c, r, all, err)
	})
	listMembers := listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Member, error) {
		all, err := a.Members(ctx, args...)
		explainEmpty(args, err, func(group string) bool {
			return slices.ContainsFunc(all, func(m admin.Member) bool { return m.Group == group })
		}, "has no members")
		return all, err
	})
	c.RunE = func(c *cobra.Command, args []string) error {
		if members {
			return listMembers(c, args)
		}
		return lags(c, args)
	}
	c.Flags().BoolVar(&members, "members", false, "print one row per member instead of per partition")
	c.Flags().BoolVar(&details, "details", false, "with --format json, include the four further fields of share groups")
	return c
}

func groupDelete(r *remote) *cobra.Command {
	c := &cobra.Command{
		Use: "delete GROUP...", Short: "Delete groups and their committed offsets", Args: cobra.MinimumNArgs(1),
		Example: "  streambus group delete billing --yes",
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		return r.carryOut(ctx, c, a, change.DeleteGroups(args))
	})
	r.yesFlag(c)
	return c
}

func groupReset(r *remote) *cobra.Command {
	var topics []string
	var to string
	var execute, share bool
	c := &cobra.Command{
		Use:   "reset-offsets GROUP --to POSITION",
		Short: "Reset a group's committed offsets; a dry run without --execute", Args: cobra.ExactArgs(1),
		Long: `Reset a group's committed offsets, in every partition that has one or in those that --topic names. Without --execute this
is a dry run. The group must have no members. Each offset is clamped to the partition's start and end offsets.
A share group delivers all records from the new offsets on, including those that it had already finished.
` + positionsHelp,
		Example: `  streambus group reset-offsets billing --to start                               # preview
  streambus group reset-offsets billing --to start --execute
  streambus group reset-offsets billing --topic orders:0,1 --to -1000 --execute  # reprocess 1000 records`,
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if to == "" {
			return fmt.Errorf("%w: specify a position, as in --to start or --to @-1h", errUsage)
		}
		reset := change.ResetOffsets{Group: args[0], Topics: topics, To: to, Share: share}
		plan, err := reset.Plan(ctx, a)
		if !execute && errors.Is(err, change.ErrMembers) {
			plan.Warnings, err = append(plan.Warnings, err.Error()), nil
		}
		if err != nil {
			return err
		}
		if !execute {
			fmt.Fprintln(messages(c), "dry run: nothing was changed; pass --execute to", plan.Summary)
			return r.printReport(c, plan.Report, nil)
		}
		report, err := reset.Apply(ctx, a, plan.Token)
		return r.printSummarized(c, report, err)
	})
	c.Flags().StringArrayVar(&topics, "topic", nil,
		"`TOPIC[:PARTITION,...]` or TOPIC-PARTITION to reset; repeatable (default: all with a committed offset)")
	c.Flags().StringVar(&to, "to", "", "`POSITION` to reset to")
	c.Flags().BoolVar(&execute, "execute", false, "commit the new offsets")
	c.Flags().BoolVar(&share, "share", false, "if the group does not exist, create a share group instead of a consumer group")
	return c
}

func groupDeleteOffsets(r *remote) *cobra.Command {
	var topics []string
	c := &cobra.Command{
		Use:   "delete-offsets GROUP --topic TOPIC[:PARTITION,...]",
		Short: "Delete a group's committed offsets for topics", Args: cobra.ExactArgs(1),
		Example: "  streambus group delete-offsets billing --topic orders --yes",
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if len(topics) == 0 {
			return fmt.Errorf("%w: specify the topics with --topic", errUsage)
		}
		return r.carryOut(ctx, c, a, change.DeleteOffsets{Group: args[0], Topics: topics})
	})
	c.Flags().StringArrayVar(&topics, "topic", nil, "`TOPIC[:PARTITION,...]` whose offsets to delete; repeatable")
	ifExistsFlag(c, "the group has no such offset")
	r.yesFlag(c)
	return c
}
