package main

import (
	"context"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"
	"github.com/streambus/streambus/broker/admin"
)

// onBrokers returns the body of a command whose arguments are broker IDs.
func onBrokers[T any](r *remote, f func(context.Context, *admin.Client, []int32) ([]T, error)) func(*cobra.Command, []string) error {
	return listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]T, error) {
		ids, err := brokerIDs(args)
		if err != nil {
			return nil, err
		}
		return f(ctx, a, slices.Compact(slices.Sorted(slices.Values(ids))))
	})
}

func drainCommand(r *remote) *cobra.Command {
	var how admin.ReassignOptions
	c := &cobra.Command{
		Use: "drain ID...", Short: "Cordon brokers, and reassign all their replicas to the others", Args: cobra.MinimumNArgs(1),
		Long: `Cordon brokers, reassign all their replicas to the other brokers, and wait until the new replicas are in sync. Their quorum
votes move too, if other brokers can take them. Clients keep working meanwhile. Name all brokers that will leave, so that
no replica is copied twice. A broker may be down; the new replicas then fetch from the remaining ones. If a broker that
keeps a replica is down, the command waits for it.

Every partition keeps its replication factor. If too few brokers or too little disk space would remain, the command
changes nothing, and says what is missing.

Then stop the brokers and remove them with ` + "`streambus cluster unregister ID...`" + `, or put them back into service with
` + "`streambus cluster uncordon ID...`" + ` and balance.`,
		Example: "  streambus cluster drain 4 5 --throttle 50MB\n  streambus cluster drain 3 --dry-run\n" +
			"  streambus cluster drain 3 --replication-factor 2",
	}
	throttle := reassignFlags(c, &how)
	c.RunE = onBrokers(r, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.Assignment, error) {
		if err := throttle(); err != nil {
			return nil, err
		}
		if c.Flags().Changed("replication-factor") && how.MinReplicationFactor < 1 {
			return nil, fmt.Errorf("%w: --replication-factor must be at least 1", errUsage)
		}
		return a.DrainBrokers(ctx, how, ids...)
	})
	c.Flags().IntVar(&how.MinReplicationFactor, "replication-factor", 0,
		"where too few brokers remain, lower the replication factor, but not below `N`")
	return c
}

func cordonCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "cordon ID...", Short: "Keep new replicas off brokers", Args: cobra.MinimumNArgs(1),
		Long: `Keep new replicas off brokers, by setting cordoned.log.dirs=* for each. A cordoned broker keeps its replicas and serves
them, but gets none of new topics, new partitions or reassignments. Its quorum vote moves if another broker can take it.`,
		Example: "  streambus cluster cordon 4",
		RunE: onBrokers(r, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.Result, error) {
			return a.Cordon(ctx, true, ids...)
		}),
	}
}

func uncordonCommand(r *remote) *cobra.Command {
	return &cobra.Command{
		Use: "uncordon ID...", Short: "Let cordoned or drained brokers take replicas again", Args: cobra.MinimumNArgs(1),
		Long: `Let cordoned or drained brokers take replicas again. They get replicas of new topics automatically, and their share of
existing ones with ` + "`streambus cluster balance`.",
		Example: "  streambus cluster uncordon 4",
		RunE: onBrokers(r, func(ctx context.Context, a *admin.Client, ids []int32) ([]admin.Result, error) {
			return a.Cordon(ctx, false, ids...)
		}),
	}
}

func unregisterCommand(r *remote) *cobra.Command {
	var wait bool
	c := &cobra.Command{
		Use: "unregister ID...", Short: "Remove decommissioned brokers from the cluster",
		Args: cobra.MinimumNArgs(1),
		Long: `Remove decommissioned brokers from the cluster. They must be stopped and hold no replicas: ` + "`streambus cluster drain ID...`" + `
reassigns them, whether the brokers are running or not. If one is a quorum voter, another broker takes its vote.`,
		Example: "  streambus cluster unregister 3\n  streambus cluster unregister 4 5 --wait",
		RunE: onBrokers(r, func(ctx context.Context, a *admin.Client, ids []int32) (rows []admin.Result, err error) {
			stopped := func(all []admin.Node) bool {
				ids = slices.DeleteFunc(ids, func(id int32) bool {
					return !slices.ContainsFunc(all, func(n admin.Node) bool { return n.ID == id })
				})
				return !slices.ContainsFunc(liveBrokers(all), func(id int32) bool { return slices.Contains(ids, id) })
			}
			if wait {
				err = a.AwaitBrokers(ctx, stopped)
			}
			for i := 0; err == nil && i < len(ids); i++ {
				var done []admin.Result
				done, err = a.Unregister(ctx, ids[i])
				rows = append(rows, done...)
			}
			return rows, err
		}),
	}
	c.Flags().BoolVar(&wait, "wait", false, "wait until the brokers have stopped, and skip those that are not registered")
	return c
}

// nodeIDVariable sets node.id. Commands in a broker's container use it to name that broker.
const nodeIDVariable = variablePrefix + "NODE_ID"

func canStopCommand(r *remote) *cobra.Command {
	var o admin.StopOptions
	var waive []string
	c := &cobra.Command{
		Use: "can-stop [ID]", Short: "Check that a broker can be stopped without making anything unavailable", Args: cobra.MaximumNArgs(1),
		Long: `Check that a broker can be stopped now: no partition would fall below min.insync.replicas, the other quorum voters are a
majority, and no other broker would reject it or its clients because of an expired certificate or missing OAuth signing
keys. The exit code is 0 if so, and otherwise 1, with the reasons. Without ID, the broker is $` + nodeIDVariable + `.

A topic whose replication factor is not above min.insync.replicas rejects writes during any restart. Waiting cannot help
it, so it only causes a warning.

The check fails if ACLs hide anything from it. It needs DESCRIBE and DESCRIBE_CONFIGS on the cluster and on every topic, or
--data-dir. DESCRIBE is enough on the cluster while every broker reports that it has no problem that affects the check.

The answer reserves nothing, so stop one broker at a time. With --wait, the command gives up early if the cluster has no
controller or does not respond for --timeout.`,
		Example: "  streambus cluster can-stop 2 --wait 10m && sudo systemctl restart streambus\n  streambus cluster can-stop 5 --leaving",
	}
	o.Notify = func(text string) { fmt.Fprintln(messages(c), text) }
	c.RunE = listing(r, func(ctx context.Context, a *admin.Client, args []string) ([]admin.Result, error) {
		if args = append(args, os.Getenv(nodeIDVariable)); args[0] == "" {
			return nil, fmt.Errorf("%w: name the broker, as in `streambus cluster can-stop 2`", errUsage)
		}
		for _, check := range waive {
			switch check {
			case "topics":
				o.WaiveTopics = true
			case "health":
				o.WaiveHealth = true
			default:
				return nil, fmt.Errorf("%w: --waive %s: must be topics or health", errUsage, check)
			}
		}
		id, err := brokerID(args[0])
		if err == nil {
			err = a.CanStop(ctx, id, o)
		}
		if err != nil {
			return nil, err
		}
		return []admin.Result{{Kind: "broker", Name: fmt.Sprint(id), Done: "can_stop"}}, nil
	})
	c.Flags().DurationVar(&o.Wait, "wait", 0, "wait up to this long until the broker can be stopped")
	c.Flags().BoolVar(&o.Leaving, "leaving", false, "the broker will not come back: also require that it has no replica and no vote")
	c.Flags().StringSliceVar(&waive, "waive", nil,
		"pass although ACLs hide something from a `check`: topics, or health (the brokers' certificates and signing keys)")
	c.Flags().BoolVar(&o.PreStop, "pre-stop", false,
		"for a pod's preStop hook: pause so that pods deleted together all stop, and pods that had to wait stop in turn")
	return c
}
