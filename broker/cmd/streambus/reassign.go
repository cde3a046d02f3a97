package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/streambus/streambus/broker/admin"
	"github.com/streambus/streambus/internal/humanize"
	"github.com/streambus/streambus/internal/text"
)

func balanceCommand(r *remote) *cobra.Command {
	var how admin.ReassignOptions
	var brokers int
	c := &cobra.Command{
		Use: "balance [TOPIC...]", Short: "Spread replicas and leaders evenly over the brokers",
		Long: `Spread the replicas and leaders of the named topics, or of all topics, evenly over the brokers. Rack awareness comes first:
a partition's replicas go to different racks where possible. No disk is filled beyond --max-disk-usage, and replicas move
off one that is. If the disks' usage differs by more than 10 percentage points, large replicas are swapped for small ones.
The plan moves as few replicas as it can, and clients keep working meanwhile. Cordoned brokers are left alone.
So are partitions with a replica on a broker that is down. If other files take most of a disk, replicas may use half of
the rest in any case, unless you lower --max-disk-usage.

The command plans again until nothing is left to move; --dry-run and --no-wait cover the first plan only. The autopilot
does a part of this by itself, after autopilot.delay.ms: it fills new brokers, relieves full disks and spreads over racks.
Unlike the autopilot, the command also moves pinned topics and fills emptied brokers. It pins nothing.`,
		Example: "  streambus cluster balance --dry-run\n  streambus cluster balance orders payments --throttle 50MB",
	}
	throttle := reassignFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Assignment, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		if brokers > 0 {
			fmt.Fprintf(messages(c), "Waiting until %s are live.\n", text.Plural(brokers, "broker"))
			if err := a.AwaitBrokers(ctx, func(all []admin.Node) bool { return len(liveBrokers(all)) >= brokers }); err != nil {
				return nil, err
			}
		}
		return a.Balance(ctx, how, args...)
	})
	c.Flags().IntVar(&brokers, "wait-for-brokers", 0, "first wait until at least `N` brokers are live")
	return c
}

func reassignCommand(r *remote) *cobra.Command {
	var how admin.ReassignOptions
	var to, file string
	var cancel bool
	c := &cobra.Command{
		Use:   "reassign TOPIC[:PARTITION,...] --to ID,...",
		Short: "Reassign partitions to the given brokers, or cancel reassignments",
		Args: func(c *cobra.Command, args []string) error {
			if cancel {
				return cobra.MaximumNArgs(1)(c, args)
			}
			if file != "" {
				return cobra.MaximumNArgs(0)(c, args)
			}
			if to == "" && len(args) == 1 && strings.HasSuffix(args[0], ".json") {
				return errors.New("name a reassignment file with --reassignment-json-file")
			}
			return cobra.ExactArgs(1)(c, args)
		},
		Long: `Reassign partitions: each gets a replica on every broker that --to names, and on no other. The first broker is the preferred
leader; with several partitions the brokers take turns. Clients keep working meanwhile. This pins the topic: the autopilot
moves its replicas only to heal it, until ` + "`streambus cluster release`" + `.

With --reassignment-json-file instead of a topic, each partition in a file of kafka-reassign-partitions gets the replicas
that it lists, in that order. Paths in log_dirs have no effect, because a broker has one data directory.

With --cancel, return the named partitions, or all, to the replicas that they had before the reassignment in progress,
whichever command started it. That command fails, and starts no further batch. Completed reassignments stay. The autopilot
starts nothing for autopilot.delay.ms afterwards.`,
		Example: "  streambus cluster reassign orders:0 --to 2,3,1\n  streambus cluster reassign orders --to 1,2,4 --throttle 50MB\n" +
			"  streambus cluster reassign --reassignment-json-file move.json --dry-run\n  streambus cluster reassign --cancel",
	}
	throttle := reassignFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Assignment, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		if file != "" {
			f, err := admin.ReadReassignmentFile(file)
			if err != nil {
				return nil, err
			}
			return a.ReassignFile(ctx, how, f)
		}
		if len(args) == 0 {
			return a.CancelReassignments(ctx, how, "", nil)
		}
		topic, partitions, err := admin.ParseTopicPartitions(args[0])
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		if cancel {
			return a.CancelReassignments(ctx, how, topic, partitions)
		}
		if to == "" {
			return nil, fmt.Errorf("%w: specify the target brokers, as in --to 1,2,3", errUsage)
		}
		brokers, err := brokerIDs(strings.Split(to, ","))
		if err != nil {
			return nil, err
		}
		return a.Reassign(ctx, how, topic, partitions, brokers)
	})
	c.Flags().StringVar(&file, "reassignment-json-file", "", "apply a `FILE` in the format of kafka-reassign-partitions")
	c.Flags().StringVar(&to, "to", "", "`ID,...` of the target brokers, as in 2,3,1")
	c.Flags().BoolVar(&cancel, "cancel", false, "cancel the reassignments in progress")
	c.MarkFlagsMutuallyExclusive("reassignment-json-file", "to")
	for _, other := range []string{"to", "reassignment-json-file", "dry-run", "no-wait", "throttle", "max-disk-usage"} {
		c.MarkFlagsMutuallyExclusive("cancel", other)
	}
	return c
}

// reassignFlags adds the flags shared by the commands that reassign partitions. The command calls throttle to parse
// --throttle into how.
func reassignFlags(c *cobra.Command, how *admin.ReassignOptions) (throttle func() error) {
	var rate string
	c.Flags().StringVar(&rate, "throttle", "",
		"limit replication to `BYTES` per second per broker, as in 50MB, instead of autopilot.rate; applies only to the replicas being added")
	c.Flags().BoolVar(&how.NoWait, "no-wait", false, "start all reassignments at once instead of in batches, and do not wait for them")
	c.Flags().IntVar(&how.MaxDiskUsage, "max-disk-usage", 85, "do not fill a broker's disk beyond this `PERCENT`")
	c.Flags().BoolVar(&how.DryRun, "dry-run", false, "print the plan without applying it")
	how.Progress = func(left, all int) {
		fmt.Fprintf(messages(c), "%d of %d partitions are in sync\n", max(all-left, 0), all)
	}
	how.Held = func(why string) { fmt.Fprintln(messages(c), why) }
	how.Planned = func(disks []admin.DiskPlan) { printDiskPlan(messages(c), disks) }
	return func() error {
		if how.MaxDiskUsage < 1 || how.MaxDiskUsage > 100 {
			return fmt.Errorf("%w: --max-disk-usage must be a percentage from 1 to 100", errUsage)
		}
		if rate == "" {
			return nil
		}
		n, err := admin.ParseQuota("producer_byte_rate", rate)
		if err != nil || n < 1 {
			return fmt.Errorf("%w: --throttle %s: must be bytes per second, as in 50MB", errUsage, rate)
		}
		if how.NoWait {
			return fmt.Errorf("%w: --throttle cannot be combined with --no-wait: the command must remove the throttle at the end", errUsage)
		}
		how.Throttle = int64(n)
		return nil
	}
}

// printDiskPlan prints the space that each broker needs for new replicas, and its disk usage before and after.
func printDiskPlan(w io.Writer, disks []admin.DiskPlan) {
	for _, d := range disks {
		if d.Total <= 0 {
			continue
		}
		if before, after := 100*d.Before/d.Total, 100*max(d.After, 0)/d.Total; d.Incoming > 0 || before != after {
			fmt.Fprintf(w, "Broker %d needs %s for new replicas; its disk of %s goes from %d%% to about %d%% full.\n",
				d.Broker, humanize.Bytes(d.Incoming), humanize.Bytes(d.Total), before, after)
		}
	}
}
