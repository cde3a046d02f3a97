package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/broker/internal/config"
)

func topicCommand() *cobra.Command {
	r := &remote{}
	c := parent("topic", "Create, look at, change and delete topics; write and read their records", `Create, look at, change and delete topics; write and read their records.
`+connection, topicList(r), topicDescribe(r), topicCreate(r), topicAlter(r), topicDelete(r), topicAddPartitions(r), topicTrim(r), topicProduce(r), topicConsume(r))
	c.Example = `  streambus topic create orders --partitions 6 --config retention.ms=86400000
  echo hello | streambus topic produce orders
  streambus topic consume orders --from start --exit-at-end`
	r.flags(c)
	return c
}

func topicList(r *remote) *cobra.Command {
	var internal bool
	c := &cobra.Command{
		Use: "list", Short: "List the topics", Args: cobra.NoArgs,
		Example: "  streambus topic list | awk 'NR>1 {n+=$2} END {print n, \"partitions\"}'",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, _ []string) ([]admin.Topic, error) {
			return a.Topics(ctx, internal)
		}),
	}
	c.Flags().BoolVar(&internal, "internal", false, "the cluster's own topics too")
	return c
}

func topicDescribe(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "describe TOPIC...", Short: "Show each partition: leader, replicas, where it begins and ends", Args: cobra.MinimumNArgs(1),
		Long:    "Show each partition: leader, replicas, where it begins and ends. `streambus config get --topic TOPIC` shows the settings.",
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
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Topic, error) {
		var err error
		if n.Settings, err = pairs("config", settings); err != nil {
			return nil, err
		}
		created, err := a.CreateTopics(ctx, n, args...)
		if err == nil && !n.DryRun {
			warnNoEffect(ctx, c, a, admin.Resource{Topic: args[0]}, n.Settings)
		}
		return created, err
	})
	c.Flags().Int32VarP(&n.Partitions, "partitions", "p", -1, "how many partitions; -1: the cluster's default")
	c.Flags().Int16Var(&n.Replication, "replication-factor", -1, "how many replicas; -1: the cluster's default")
	c.Flags().StringArrayVar(&settings, "config", nil, "set one `KEY=VALUE` of the topic; may be given many times")
	c.Flags().BoolVar(&n.IfNotExists, "if-not-exists", false, "a topic that is there already is no error")
	c.Flags().BoolVar(&n.DryRun, "dry-run", false, "only ask whether it could be done")
	return c
}

func topicAlter(r *remote) *cobra.Command {
	var set, unset []string
	var factor int
	var all bool
	var how admin.Moving
	c := &cobra.Command{
		Use: "alter TOPIC", Short: "Change a topic's settings, or how many copies it has",
		Long: `Change a topic's settings, or how many copies of each partition there are. Copies are made beside the load, on the brokers that have least,
in other racks if there are some; the command waits until they are in sync.`,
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
	throttle := movingFlags(c, &how)
	c.RunE = r.on(func(ctx context.Context, c *cobra.Command, a *admin.Client, args []string) error {
		if factor == 0 && !all {
			done, err := change(ctx, c, a, admin.Resource{Topic: args[0]}, set, unset, how.DryRun)
			return printed(c, r, done, err)
		}
		switch err := throttle(); {
		case err != nil:
			return err
		case len(set)+len(unset) > 0:
			return fmt.Errorf("%w: change settings and copies one after the other", errUsage)
		case factor < 1:
			return fmt.Errorf("%w: say how many copies of each partition there shall be, with --replication-factor N", errUsage)
		}
		placed, err := a.Replicate(ctx, factor, how, args...)
		return printed(c, r, placed, err)
	})
	c.Flags().StringArrayVar(&set, "set", nil, "set one `KEY=VALUE`; may be given many times")
	c.Flags().StringArrayVar(&unset, "unset", nil, "go back to the default of one `KEY`; may be given many times")
	c.Flags().IntVar(&factor, "replication-factor", 0, "how many copies of each partition there shall be")
	c.Flags().BoolVar(&all, "all", false, "all topics, the cluster's own too; with --replication-factor")
	return c
}

// printed prints rows, which may be some where there is an error too.
func printed[T any](c *cobra.Command, r *remote, all []T, err error) error {
	if err != nil && len(all) == 0 {
		return err
	}
	return errors.Join(rows(c, r.format, all), err)
}

func change(ctx context.Context, c *cobra.Command, a *admin.Client, of admin.Resource, set, unset []string, dry bool) ([]admin.Done, error) {
	values, err := pairs("set", set)
	if err != nil {
		return nil, err
	}
	if len(set)+len(unset) == 0 {
		return nil, fmt.Errorf("%w: say what to change, with --set KEY=VALUE or --unset KEY", errUsage)
	}
	done, err := a.Change(ctx, of, values, unset, dry)
	if err == nil {
		warnNoEffect(ctx, c, a, of, values)
	}
	return done, err
}

// warnNoEffect prints a warning for each of the settings that the cluster stores but does not use.
func warnNoEffect(ctx context.Context, c *cobra.Command, a *admin.Client, of admin.Resource, set map[string]string) {
	// Only keys that this release knows as unused are worth a request. The change has succeeded, so an error here, such
	// as a missing permission to describe settings, is not the command's.
	var keys []string
	for _, d := range slices.Concat(config.WithoutEffect(config.TopicDefs, set), config.WithoutEffect(config.Defs, set)) {
		keys = append(keys, d.Name)
	}
	reasons, _ := a.WithoutEffect(ctx, of, keys)
	for _, key := range slices.Sorted(maps.Keys(reasons)) {
		fmt.Fprintf(c.ErrOrStderr(), "warning: %s is stored but has no effect: %s\n", key, reasons[key])
	}
}

func topicDelete(r *remote) *cobra.Command {
	var ifExists bool
	c := &cobra.Command{
		Use: "delete TOPIC...", Short: "Delete topics with all their records", Args: cobra.MinimumNArgs(1),
		Example: "  streambus topic delete orders --yes",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Done, error) {
		if err := r.confirm(c, "delete the topics %s with all their records", strings.Join(args, ", ")); err != nil {
			return nil, err
		}
		return a.DeleteTopics(ctx, ifExists, args...)
	})
	c.Flags().BoolVar(&ifExists, "if-exists", false, "a topic that there is not is no error")
	r.askYes(c)
	return c
}

func topicAddPartitions(r *remote) *cobra.Command {
	var total int
	var dry bool
	c := &cobra.Command{
		Use: "add-partitions TOPIC... --total N", Short: "Give topics more partitions", Args: cobra.MinimumNArgs(1),
		Long: `Give topics more partitions. They cannot be taken away again, and records with a key go to other partitions than before: consumers
that count on the order of a key must be able to stand that.`,
		Example: "  streambus topic add-partitions orders --total 12",
		RunE: listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Done, error) {
			if total < 1 {
				return nil, fmt.Errorf("%w: say how many partitions there shall be in all, with --total N", errUsage)
			}
			return a.AddPartitions(ctx, total, dry, args...)
		}),
	}
	c.Flags().IntVar(&total, "total", 0, "how many partitions there shall be in all")
	c.Flags().BoolVar(&dry, "dry-run", false, "only ask whether it could be done")
	return c
}

const places = `
A PLACE is one of these:

  start, end
  4711                    an offset
  +100, -100              so many records forward or back
  @2026-11-24T10:00:00Z   the first record at or after a time; also @ and milliseconds since 1970
  @-2h                    the same, counted back from now`

func topicTrim(r *remote) *cobra.Command {
	var before string
	c := &cobra.Command{
		Use: "trim TOPIC[:PARTITION,...] --before PLACE", Short: "Delete the records before an offset or a time", Args: cobra.ExactArgs(1),
		Long: `Delete the records before an offset or a time: they cannot be read any more at once, and their space is free soon after.
` + places,
		Example: "  streambus topic trim orders --before @-24h --yes\n  streambus topic trim orders:0 --before 4711",
	}
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Trimmed, error) {
		topic, partitions, err := admin.ParseTopicPartitions(args[0])
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		if before == "" {
			return nil, fmt.Errorf("%w: say before which place, as in --before 4711 or --before @-24h", errUsage)
		}
		to, err := admin.ParseTarget(before, time.Now())
		if err != nil {
			return nil, fmt.Errorf("%w: --before: %w", errUsage, err)
		}
		if err := r.confirm(c, "delete the records of %s before %s", args[0], before); err != nil {
			return nil, err
		}
		return a.Trim(ctx, topic, partitions, to)
	})
	c.Flags().StringVar(&before, "before", "", "the first `PLACE` that stays")
	r.askYes(c)
	return c
}
