package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/change"
)

func topicCommand() *cobra.Command {
	r := &remote{}
	c := parent("topic", "Manage topics; produce and consume records", `Create, describe, alter and delete topics; produce and consume records.
`+connectionHelp, topicList(r), topicDescribe(r), topicCreate(r), topicAlter(r), topicDelete(r), topicAddPartitions(r),
		topicTrim(r), topicProduce(r), topicConsume(r))
	c.Example = `  streambus topic create orders --partitions 6 --config retention.ms=86400000
  echo hello | streambus topic produce orders
  streambus topic consume orders --from start --exit-at-end`
	r.flags(c)
	return c
}

func topicList(r *remote) *cobra.Command {
	var internal bool
	c := &cobra.Command{
		Use: "list", Short: "List topics", Args: cobra.NoArgs,
		Example: "  streambus topic list | awk 'NR>1 {n+=$2} END {print n, \"partitions\"}'",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Topic, error) {
			return a.Topics(ctx, internal)
		}),
	}
	c.Flags().BoolVar(&internal, "internal", false, "include internal topics")
	return c
}

func topicDescribe(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "describe TOPIC...", Short: "Show each partition's leader, replicas, ISR, and start and end offsets",
		Args:    cobra.MinimumNArgs(1),
		Long:    "Show each partition's leader, replicas, ISR, and start and end offsets. `streambus config get --topic TOPIC` shows the settings.",
		Example: "  streambus topic describe orders\n  streambus topic describe orders --format json | jq 'map(.end - .start) | add'",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Partition, error) {
			return a.Partitions(ctx, args...)
		}),
	}
}

func topicCreate(r *remote) *cobra.Command {
	n := admin.NewTopic{}
	var settings []string
	c := &cobra.Command{
		Use: "create TOPIC...", Short: "Create topics", Args: cobra.MinimumNArgs(1),
		Example: `  streambus topic create orders --partitions 6
  streambus topic create latest --config cleanup.policy=compact --if-not-exists`,
	}
	c.RunE = reporting(r, func(ctx context.Context, a *admin.Client, args []string) (change.Report, error) {
		return change.CreateTopics(ctx, a, n, settings, args...)
	})
	c.Flags().Int32VarP(&n.Partitions, "partitions", "p", -1, "number of partitions; -1 uses the cluster's default")
	c.Flags().Int16Var(&n.Replication, "replication-factor", -1, "number of replicas; -1 uses the cluster's default")
	tidyNumbers(c, "partitions", "replication-factor")
	c.Flags().StringArrayVar(&settings, "config", nil, "topic setting `KEY=VALUE`, as in retention.ms=7d; repeatable")
	c.Flags().BoolVar(&n.IfNotExists, "if-not-exists", false, "succeed if the topic already exists")
	c.Flags().BoolVar(&n.DryRun, "dry-run", false, "validate the request without applying it")
	return c
}

func topicAlter(r *remote) *cobra.Command {
	var set, unset []string
	var factor int
	var all bool
	var how admin.ReassignOptions
	c := &cobra.Command{
		Use: "alter TOPIC", Short: "Change a topic's settings or replication factor",
		Long: `Change a topic's settings or replication factor. New replicas go to the brokers with the fewest replicas, in other racks
where possible. Clients keep working, and the command waits until the new replicas are in sync.`,
		Example: `  streambus topic alter orders --set retention.ms=3600000 --unset segment.bytes
  streambus topic alter orders --replication-factor 3
  streambus topic alter --all --replication-factor 3 --throttle 50MB`,
		Args: func(c *cobra.Command, args []string) error {
			if all {
				return cobra.NoArgs(c, args)
			}
			return cobra.ExactArgs(1)(c, args)
		},
	}
	throttle := reassignFlags(c, &how)
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if factor == 0 && !all {
			done, err := alterSettings(ctx, a, admin.Resource{Topic: strings.TrimSpace(args[0])}, set, unset, how.DryRun)
			return r.printReport(c, done, err)
		}
		switch err := throttle(); {
		case err != nil:
			return err
		case len(set)+len(unset) > 0:
			return fmt.Errorf("%w: change settings and the replication factor in separate commands", errUsage)
		case factor < 1:
			return fmt.Errorf("%w: specify the number of replicas with --replication-factor N", errUsage)
		}
		placed, err := a.SetReplicationFactor(ctx, factor, how, args...)
		return printResult(c, r, placed, err)
	})
	c.Flags().StringArrayVar(&set, "set", nil, "set `KEY=VALUE`; repeatable")
	c.Flags().StringArrayVar(&unset, "unset", nil, "reset `KEY` to its default; repeatable")
	c.Flags().IntVar(&factor, "replication-factor", 0, "new number of replicas per partition")
	c.Flags().BoolVar(&all, "all", false, "alter all topics, including internal ones; requires --replication-factor")
	return c
}

// printResult prints the rows, including partial results that come with an error, and returns that error.
func printResult[T any](c *cobra.Command, r *remote, all []T, err error) error {
	if err != nil && len(all) == 0 {
		return err
	}
	return errors.Join(printRows(c, r.format, all), err)
}

func alterSettings(ctx context.Context, a *admin.Client, of admin.Resource, set, unset []string, dry bool) (change.Report, error) {
	if len(set)+len(unset) == 0 {
		return change.Report{}, fmt.Errorf("%w: specify a change with --set KEY=VALUE or --unset KEY", errUsage)
	}
	return change.AlterSettings(ctx, a, of, set, unset, dry)
}

func topicDelete(r *remote) *cobra.Command {
	c := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics and all their records", Args: cobra.MinimumNArgs(1),
		Example: "  streambus topic delete orders --yes",
	}
	ifExists := ifExistsFlag(c, "the topic does not exist")
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		return r.carryOut(ctx, c, a, change.DeleteTopics{Names: args, IfExists: *ifExists})
	})
	r.yesFlag(c)
	return c
}

func topicAddPartitions(r *remote) *cobra.Command {
	var total int
	var dry bool
	c := &cobra.Command{
		Use: "add-partitions TOPIC... --total N", Short: "Increase the partition count of topics", Args: cobra.MinimumNArgs(1),
		Long: `Increase the partition count of topics. Partitions cannot be removed. Keys map to different partitions afterwards, so
per-key ordering does not hold across the change.`,
		Example: "  streambus topic add-partitions orders --total 12",
		RunE: reporting(r, func(ctx context.Context, a *admin.Client, args []string) (change.Report, error) {
			if total < 1 {
				return change.Report{}, fmt.Errorf("%w: specify the new partition count with --total N", errUsage)
			}
			return change.AddPartitions(ctx, a, total, dry, args...)
		}),
	}
	c.Flags().IntVar(&total, "total", 0, "new total number of partitions")
	tidyNumbers(c, "total")
	c.Flags().BoolVar(&dry, "dry-run", false, "validate the request without applying it")
	return c
}

const positionsHelp = `
A POSITION is one of:

  start, end
  4711                    an offset
  +100, -100              a number of records forward or back
  2026-11-24T10:00:00Z    the first record at or after a time; also '2026-11-24 10:00' and 2026-11-24, in UTC
  -2h, -7d                the same, relative to now
  @1795514400000          the same, in Unix milliseconds

Any time may follow an @. Without it, 13 digits are a past time unless the topic's offsets are that large.`

func topicTrim(r *remote) *cobra.Command {
	var before string
	c := &cobra.Command{
		Use: "trim TOPIC[:PARTITION,...] --before POSITION", Short: "Delete the records before an offset or a time",
		Args: cobra.ExactArgs(1),
		Long: `Delete the records before an offset or a time. They become unreadable immediately, and their disk space is freed soon after.
The command first checks every partition, and deletes nothing if one is unavailable or ends before the offset. Its counts
include transaction markers and compacted records.
` + positionsHelp,
		Example: "  streambus topic trim orders --before @-24h --yes\n  streambus topic trim orders:0 --before 4711",
	}
	c.RunE = r.withClient(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if before == "" {
			return fmt.Errorf("%w: specify a position, as in --before 4711 or --before @-24h", errUsage)
		}
		return r.carryOut(ctx, c, a, change.Trim{Target: args[0], Before: before})
	})
	c.Flags().StringVar(&before, "before", "", "first `POSITION` to keep")
	ifExistsFlag(c, "no record is before the position")
	r.yesFlag(c)
	return c
}
