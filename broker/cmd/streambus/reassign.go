package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

func balanceCommand(r *remote) *cobra.Command {
	var how admin.ReassignOptions
	c := &cobra.Command{
		Use: "balance [TOPIC...]", Short: "Spread replicas and leaders evenly over the brokers",
		Long: `Spread the replicas and leaders of the named topics, or of all topics, evenly over the brokers. Rack awareness comes first:
a partition's replicas go to different racks where possible. The plan moves as few replicas as it can, and clients keep
working meanwhile.

Run it after adding a broker. The controller restores preferred leaders automatically, but never moves replicas.`,
		Example: "  streambus cluster balance --dry-run\n  streambus cluster balance orders payments --throttle 50MB",
	}
	throttle := reassignFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Assignment, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		return a.Balance(ctx, how, args...)
	})
	return c
}

func reassignCommand(r *remote) *cobra.Command {
	var how admin.ReassignOptions
	var to string
	c := &cobra.Command{
		Use: "reassign TOPIC[:PARTITION,...] --to ID,...", Aliases: []string{"move"},
		Short: "Reassign partitions to the given brokers", Args: cobra.ExactArgs(1),
		Long: `Reassign partitions: each gets a replica on every broker that --to names, and on no other. The first broker is the preferred
leader; with several partitions the brokers take turns. Clients keep working meanwhile.

The former name of this command, move, still works.`,
		Example: "  streambus cluster reassign orders:0 --to 2,3,1\n  streambus cluster reassign orders --to 1,2,4 --throttle 50MB",
	}
	throttle := reassignFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Assignment, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		topic, partitions, err := admin.ParseTopicPartitions(args[0])
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		if to == "" {
			return nil, fmt.Errorf("%w: specify the target brokers, as in --to 1,2,3", errUsage)
		}
		var brokers []int32
		for one := range strings.SplitSeq(to, ",") {
			id, err := brokerID(strings.TrimSpace(one))
			if err != nil {
				return nil, err
			}
			brokers = append(brokers, id)
		}
		return a.Reassign(ctx, how, topic, partitions, brokers)
	})
	c.Flags().StringVar(&to, "to", "", "`ID,...` of the target brokers, as in 2,3,1")
	return c
}

func drainCommand(r *remote) *cobra.Command {
	var how admin.ReassignOptions
	c := &cobra.Command{
		Use: "drain ID", Short: "Reassign all of a broker's replicas to the other brokers", Args: cobra.ExactArgs(1),
		Long: `Reassign all of a broker's replicas to the other brokers, and wait until the new replicas are in sync. Clients keep working
meanwhile. The broker may be down; the new replicas then fetch from the remaining ones. If a broker that keeps a replica is
down, the command waits for it.

Then stop the broker and remove it with ` + "`streambus cluster unregister ID`" + `. Until it stops, it may still get
replicas of new topics. If it is the only quorum voter, as in a cluster of two, another broker takes its vote.`,
		Example: "  streambus cluster drain 3 --throttle 50MB\n  streambus cluster drain 3 --dry-run",
	}
	throttle := reassignFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Assignment, error) {
		id, err := brokerID(args[0])
		if err != nil {
			return nil, err
		}
		if err := throttle(); err != nil {
			return nil, err
		}
		return a.Drain(ctx, id, how)
	})
	return c
}

// reassignFlags adds the flags shared by the commands that reassign partitions. The command calls throttle to parse
// --throttle into how.
func reassignFlags(c *cobra.Command, how *admin.ReassignOptions) (throttle func() error) {
	var rate string
	c.Flags().StringVar(&rate, "throttle", "",
		"limit replication to `BYTES` per second per broker, as in 50MB; applies only to the replicas being added")
	c.Flags().BoolVar(&how.NoWait, "no-wait", false, "do not wait for the new replicas to join the ISR")
	c.Flags().BoolVar(&how.DryRun, "dry-run", false, "print the plan without applying it")
	how.Progress = func(left, all int) {
		fmt.Fprintf(c.ErrOrStderr(), "%d of %d partitions are in sync\n", max(all-left, 0), all)
	}
	how.Held = func(why string) { fmt.Fprintln(c.ErrOrStderr(), why) }
	return func() error {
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
