package main

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

// The commands that move partitions between brokers.

func balanceCommand(r *remote) *cobra.Command {
	var how admin.Moving
	c := &cobra.Command{
		Use: "balance [TOPIC...]", Short: "Give each broker its share of the partitions",
		Long: `Give each broker its share of the partitions of the named topics, or of all: of the copies, and of those that it leads. Racks count first: copies
of a partition go to different ones, if there are so many. As few copies move as that takes. Clients go on meanwhile.

It is for after a broker has joined. Otherwise the cluster sees to it by itself that each broker leads what it should.`,
		Example: "  streambus cluster balance --dry-run\n  streambus cluster balance orders payments --throttle 50MB",
	}
	throttle := movingFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Placed, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		return a.Balance(ctx, how, args...)
	})
	return c
}

func reassignCommand(r *remote) *cobra.Command {
	var how admin.Moving
	var to string
	c := &cobra.Command{
		Use: "reassign TOPIC[:PARTITION,...] --to ID,...", Aliases: []string{"move"}, Short: "Reassign partitions to the given brokers", Args: cobra.ExactArgs(1),
		Long: `Reassign partitions: each gets a replica on every broker that --to names, and on no other. The first broker is the preferred
leader; with several partitions the brokers take turns. Clients keep working meanwhile.

The former name of this command, move, still works.`,
		Example: "  streambus cluster reassign orders:0 --to 2,3,1\n  streambus cluster reassign orders --to 1,2,4 --throttle 50MB",
	}
	throttle := movingFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Placed, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		topic, partitions, err := admin.ParseTopicPartitions(args[0])
		if err != nil {
			return nil, fmt.Errorf("%w: %w", errUsage, err)
		}
		if to == "" {
			return nil, fmt.Errorf("%w: say which brokers are to have it, as in --to 1,2,3", errUsage)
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
	c.Flags().StringVar(&to, "to", "", "`ID,...` of the brokers that are to have it, as in 2,3,1")
	return c
}

func drainCommand(r *remote) *cobra.Command {
	var how admin.Moving
	c := &cobra.Command{
		Use: "drain ID", Short: "Move all that a broker has to the others", Args: cobra.ExactArgs(1),
		Long: `Move all that a broker has to the others, and wait until it has arrived. Clients go on meanwhile. The broker may be away: then the others
copy from each other. If another one is away that is to keep copies, it waits for that one.

Stop the broker afterwards, and ` + "`streambus cluster unregister ID`" + ` removes it from the cluster. New topics may still come to it until it is stopped.
If it is the only one that votes, as one of two is, another one does so from then on.`,
		Example: "  streambus cluster drain 3 --throttle 50MB\n  streambus cluster drain 3 --dry-run",
	}
	throttle := movingFlags(c, &how)
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Placed, error) {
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

// movingFlags gives a command the flags of one that moves partitions. throttle takes in the flag that is text.
func movingFlags(c *cobra.Command, how *admin.Moving) (throttle func() error) {
	var rate string
	c.Flags().StringVar(&rate, "throttle", "", "replicate at most so many `BYTES` per second to each broker, as in 50MB; applies only to the replicas being added")
	c.Flags().BoolVar(&how.NoWait, "no-wait", false, "do not wait until the copies are in sync")
	c.Flags().BoolVar(&how.DryRun, "dry-run", false, "only say what would be where")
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
			return fmt.Errorf("%w: --throttle %s: it must be bytes a second, as in 50MB", errUsage, rate)
		}
		if how.NoWait {
			return fmt.Errorf("%w: --throttle needs somebody to take it away in the end: leave out --no-wait", errUsage)
		}
		how.Throttle = int64(n)
		return nil
	}
}
